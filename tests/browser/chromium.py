"""The installed Chromium, headless."""

import shutil

from playwright.sync_api import Browser, Playwright

HOST = "vertex.test"  # the browser resolves this name to 127.0.0.1
# These options prevent requests by the browser itself, so that only the tested pages send requests.
QUIET = (
    f"--host-resolver-rules=MAP {HOST} 127.0.0.1",
    "--no-sandbox",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
)


def launch(playwright: Playwright) -> Browser:
    return playwright.chromium.launch(executable_path=shutil.which("chromium"), args=list(QUIET))
