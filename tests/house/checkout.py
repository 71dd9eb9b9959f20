"""The packages and the manual's pages in this checkout, for tests that read them."""

import re
from pathlib import Path

CHECKOUT = Path(__file__).resolve().parents[2]
MANUAL = sorted([*CHECKOUT.glob("*.md"), *CHECKOUT.glob("docs/**/*.md"), CHECKOUT / "client/README.md"])
PACKAGES = sorted(path.parent for path in CHECKOUT.glob("*/__init__.py"))


def prose(document):
    return re.sub(r"^ *```.*?^ *```", "", document.read_text(), flags=re.MULTILINE | re.DOTALL)
