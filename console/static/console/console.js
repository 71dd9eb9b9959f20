// Colours: the choice is kept in this browser. "auto" follows the system.
const dark = window.matchMedia("(prefers-color-scheme: dark)");
function showTheme() {
    const chosen = localStorage.getItem("theme") || "auto";
    document.documentElement.classList.toggle("dark", chosen === "dark" || (chosen === "auto" && dark.matches));
    for (const button of document.querySelectorAll("[data-theme]")) {
        button.setAttribute("aria-pressed", String(button.dataset.theme === chosen));
    }
}
showTheme();
dark.addEventListener("change", showTheme);
document.addEventListener("DOMContentLoaded", showTheme);

document.addEventListener("click", async (event) => {
    const theme = event.target.closest("[data-theme]");
    if (theme) {
        localStorage.setItem("theme", theme.dataset.theme);
        showTheme();
    }
    // Identifiers copy their full value. A whole one that is part of a link opens the link.
    const id = event.target.closest("[data-copy]");
    if (!id || id.matches("a .vx-whole") || !navigator.clipboard) return;
    event.preventDefault();
    await navigator.clipboard.writeText(id.dataset.copy);
    id.classList.add("vx-copied");
    setTimeout(() => id.classList.remove("vx-copied"), 1200);
});

// A double click sends a form only once. The second request would replace the first one's page with an error, such as
// "this request has already ended". This listens on the window, so that it comes after the form's other listeners.
const sentAt = new WeakMap();
window.addEventListener("submit", (event) => {
    const form = event.target;
    if (event.defaultPrevented || form.getAttribute("method")?.toLowerCase() !== "post") return;
    if (event.timeStamp - (sentAt.get(form) ?? -Infinity) < 1500) event.preventDefault();
    else sentAt.set(form, event.timeStamp);
});

// Each element with data-refresh="<seconds>" is fetched again while the page is visible. The header tells the server
// that no person asked for it. If the page's data-phase has changed, the element that has it is replaced as a whole.
async function refresh() {
    if (document.hidden) return;
    const answer = await fetch(location.href, { headers: { "X-Vertex-Refresh": "1" }, redirect: "error" });
    if (!answer.ok) throw new Error(answer.statusText);
    document.getElementById("stale")?.remove();
    const page = new DOMParser().parseFromString(await answer.text(), "text/html");
    const whole = document.querySelector("[data-phase]");
    if (whole && whole.dataset.phase !== page.getElementById(whole.id)?.dataset.phase) return replacePart(whole, page);
    for (const part of document.querySelectorAll("[data-refresh]")) {
        if (!part.contains(document.activeElement)) replacePart(part, page);
    }
}
// The element with role="status" speaks the new text of [data-status].
function replacePart(part, page) {
    const fetched = page.getElementById(part.id);
    if (!fetched || fetched.outerHTML === part.outerHTML) return;
    const spoken = document.getElementById("spoken");
    const before = part.querySelector("[data-status]")?.textContent;
    const now = fetched.querySelector("[data-status]")?.textContent;
    if (spoken && now && now !== before) spoken.textContent = now;
    part.replaceWith(fetched);
}
function refreshLater() {
    const part = document.querySelector("[data-refresh]");
    if (!part) return;
    setTimeout(async () => {
        await refresh().catch(() => {
            if (document.getElementById("stale")) return;
            const note = Object.assign(document.createElement("p"), { id: "stale", className: "vx-note vx-warn" });
            note.textContent = `Not updated since ${new Date().toLocaleTimeString()}. Reload the page, or sign in again.`;
            part.before(note);
        });
        refreshLater();
    }, part.dataset.refresh * 1000);
}
document.addEventListener("DOMContentLoaded", refreshLater);

// The style sheet shows one panel of a page with tabs. This marks its tab.
function markTab() {
    const panel = document.getElementById(location.hash.slice(1))?.closest(".vx-panels > *") ?? document.querySelector(".vx-panels > *");
    for (const tab of document.querySelectorAll(".vx-panel-tabs a")) {
        tab.ariaCurrent = tab.hash === `#${panel.id}` ? "true" : null;
    }
}
document.addEventListener("DOMContentLoaded", markTab);
window.addEventListener("hashchange", markTab);
