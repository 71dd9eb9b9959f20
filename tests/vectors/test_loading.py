"""Tests of runs with and without the folder of test vectors."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests import vectors

pytestmark = pytest.mark.check

CHECKOUT = Path(__file__).resolve().parent.parent.parent
NEEDS_A_FILE = "from tests import vectors\ndef test_file(): assert vectors.load('some') == [1]\n"
SKIPS = "import pytest\ndef test_other(): pytest.skip('another reason')\n"


def run_in_ci(folder: Path, source: str, *options: str, variable: str = "") -> tuple[int, str]:
    """Run these tests with the project's hooks and VERTEX_CI=1. Return the exit code and the last line."""
    (folder / "test_it.py").write_text(source)
    plugins = ("-p", "xdist.plugin", "-p", "tests.skips")
    command = (sys.executable, "-m", "pytest", "-q", *plugins, *options)
    settings = {"VERTEX_CI": "1", "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTHONPATH": str(CHECKOUT)}
    environment = os.environ | settings | {vectors.VARIABLE: variable}
    done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)
    return done.returncode, done.stdout.splitlines()[-1]


@pytest.mark.parametrize("options", [(), ("-n", "1")], ids=["one process", "with a worker"])
def test_run_without_the_variable_passes_and_names_what_is_left_out(tmp_path: Path, options: tuple[str, ...]) -> None:
    code, line = run_in_ci(tmp_path, NEEDS_A_FILE, *options)
    assert code == 0
    assert line.startswith("Left out: the standards' test vectors")


def test_run_with_the_variable_leaves_nothing_out(tmp_path: Path) -> None:
    (tmp_path / "some.json").write_text("[1]")
    code, line = run_in_ci(tmp_path, NEEDS_A_FILE, variable=str(tmp_path))
    assert code == 0
    assert line.startswith("1 passed in")


def test_any_other_skip_fails_in_ci(tmp_path: Path) -> None:
    assert run_in_ci(tmp_path, NEEDS_A_FILE + SKIPS)[0] == pytest.ExitCode.TESTS_FAILED


@pytest.mark.parametrize(
    ("folder", "name", "error"),
    [
        ("nowhere", "broken", "nowhere, which is not a folder"),
        ("broken.json", "broken", r"broken\.json, which is not a folder"),
        (".", "missing", r"missing\.json can't be read \(No such file"),
        (".", "broken", r"broken\.json can't be read \(not JSON"),
    ],
)
def test_missing_or_broken_file_is_an_error(tmp_path: Path, monkeypatch, folder: str, name: str, error: str) -> None:
    (tmp_path / "broken.json").write_text("[1")
    monkeypatch.setenv(vectors.VARIABLE, str(tmp_path / folder))
    assert vectors.left_out() == ""
    with pytest.raises(pytest.fail.Exception, match=error):
        vectors.load(name)
