"""The installed Chromium, headless."""

import shutil
from collections.abc import Iterator
from contextlib import closing, contextmanager

from playwright.sync_api import Browser, Playwright, expect, sync_playwright

from tests import packages

expect.set_options(timeout=60_000)  # only a hang should fail an expectation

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


@contextmanager
def running_chromium() -> Iterator[Browser]:
    """Run a browser for a test. Skip the test if Chromium is not installed."""
    packages.need("chromium", "libatomic1")
    with sync_playwright() as playwright, closing(launch(playwright)) as browser:
        yield browser
