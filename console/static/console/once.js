// Sends a form with `data-once` only once. A double click would cancel a download that can't be repeated.
"use strict";
document.addEventListener("submit", (event) => {
    if (event.target.matches("[data-once]")) event.submitter.disabled = true;
});
