// A form with `data-passkey` gets the passkey's answer in its field `passkey` before it is sent. `data-passkey` is JSON:
// the options of a new passkey, the question to an existing one, or a question for each submit button by its value.
document.addEventListener("submit", async (event) => {
    const form = event.target;
    if (!form.dataset.passkey || form.elements.passkey.value) return;
    event.preventDefault();
    const all = JSON.parse(form.dataset.passkey);
    const options = all[event.submitter?.value] ?? all;
    try {
        if (!window.isSecureContext) throw new Error("passkeys need https. Open the console at its https address.");
        const answer = "rp" in options
            ? navigator.credentials.create({ publicKey: PublicKeyCredential.parseCreationOptionsFromJSON(options) })
            : navigator.credentials.get({ publicKey: PublicKeyCredential.parseRequestOptionsFromJSON(options) });
        form.elements.passkey.value = JSON.stringify((await answer).toJSON());
    } catch (error) {
        form.querySelector("[data-passkey-error]").textContent = `The passkey was not used: ${error.message}`;
        return;
    }
    form.requestSubmit(event.submitter);
    form.elements.passkey.value = "";  // each answer is valid once
});
