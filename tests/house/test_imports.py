"""Tests that shared fixtures and helpers come from helper modules, and not from `test_*` modules."""

import ast
import re
from importlib.util import resolve_name

import pytest

from tests.house.checkout import CHECKOUT

EXCEPTIONS = "tests/house/import_exceptions.txt"
MENTIONS_TEST_MODULE = re.compile(r"\btest_(?<!def test_)")  # only these files are parsed, to save time
IMPORTS = {
    "name from the module": "from tests.house.test_sql import SERVICE",
    "module from its package": "from tests.house import (\n    sql,\n    test_sql as other,\n)",
    "module by its full name": "import tests.house.test_sql",
    "relative import": "from .test_sql import SERVICE",
    "import in a function": "def test_it():\n    from tests.house.test_sql import SERVICE",
}


def imported_test_modules(source: str, package: str) -> set[str]:
    """Return the names of the `test_*` modules that a file in this package imports."""
    if not MENTIONS_TEST_MODULE.search(source):
        return set()
    names = set()
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            names |= {alias.name for alias in node.names}
        elif isinstance(node, ast.ImportFrom):
            module = resolve_name("." * node.level + (node.module or ""), package)
            names |= {module, *(f"{module}.{alias.name}" for alias in node.names)}
    return {name for name in names if re.fullmatch(r"tests\.(\w+\.)*test_\w+", name)}


def test_only_the_listed_exceptions_import_test_modules() -> None:
    found = set()
    for file in CHECKOUT.glob("tests/**/*.py"):
        package = ".".join(file.parent.relative_to(CHECKOUT).parts)
        found |= {f"{package}.{file.stem} -> {name}" for name in imported_test_modules(file.read_text(), package)}
    listed = {line for line in (CHECKOUT / EXCEPTIONS).read_text().splitlines() if not line.startswith("#")}

    assert sorted(found - listed) == [], "Don't import a test module. Move the shared code into a helper module."
    assert sorted(listed - found) == [], f"These imports no longer exist. Delete their lines from {EXCEPTIONS}."


@pytest.mark.parametrize("source", IMPORTS.values(), ids=IMPORTS)
def test_each_form_of_import_is_found(source: str) -> None:
    assert imported_test_modules(source, "tests.house") == {"tests.house.test_sql"}
