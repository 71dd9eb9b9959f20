"""The standards' test vectors, read from the folder that VERTEX_VECTORS names. README.md lists the files."""

import json
import os
from pathlib import Path
from typing import Any

import pytest

from tests.suites.selection import not_in_make_test

VARIABLE = "VERTEX_VECTORS"
NOT_SET = f"{VARIABLE} is not set"
README = "tests/vectors/README.md"


def load(name: str) -> Any:
    """Return the content of the file `name`.json. Call it in a test or a fixture, not during import.

    Skips the test if the variable is not set. Fails it if the folder or the file is missing or can't be read.
    """
    not_in_make_test("the standards' vectors")
    if left_out():
        pytest.skip(NOT_SET)
    folder = Path(os.environ[VARIABLE])
    if not folder.is_dir():
        pytest.fail(f"{VARIABLE} names {folder}, which is not a folder. Correct it or unset it.", pytrace=False)
    path = folder / f"{name}.json"
    try:
        return json.loads(path.read_bytes())
    except (OSError, ValueError) as error:
        problem = error.strerror if isinstance(error, OSError) else f"not JSON, {error}"
    pytest.fail(f"{path} can't be read ({problem}). Write it as {README} describes, or unset {VARIABLE}.", False)


def left_out() -> str:
    """Return a line that names the tests that are left out, or "" if the variable is set."""
    if os.environ.get(VARIABLE):
        return ""
    return f"Left out: the standards' test vectors. To run these tests too, set {VARIABLE} (see {README})."
