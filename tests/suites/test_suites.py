"""Tests that every test belongs to exactly one suite, and that a run can be resumed."""

import os
import re
import shutil
import subprocess
import sys

import pytest

from tests import packages
from tests.house.checkout import PACKAGES
from tests.suites import table
from tests.suites.selection import MARKED_FILE
from tests.suites.table import CHECKOUT, FAST, SLOW_SUITES, SUITES, TESTS, suites_by_level

SAMPLE = """
import pytest
def test_plain(): pass
@pytest.mark.check
def test_check(): pass
@pytest.mark.long
def test_long(): pass
"""
FILES = {
    "keys/test_a.py": SAMPLE,
    "keys/test_b.py": f"{SAMPLE}pytestmark = pytest.mark.long\n",
    "faults/test_c.py": SAMPLE,
    "drill/test_d.py": SAMPLE,
}
EVERY_TEST = " ".join(f"{file}.{test}" for file in "abcd" for test in ("plain", "check", "long"))


def test_table_names_only_what_exists():
    listed = [table.FOLDER_MARKERS, table.START_ORDER, table.SPLIT_PATHS, *SLOW_SUITES.values()]
    assert [path for paths in listed for path in paths if not (TESTS / path).exists()] == []
    assert table.SERIAL_SUITES | {package.only_suite for package in packages.PACKAGES} <= {"", *SUITES}


def test_every_file_maps_to_known_suites_and_every_suite_has_files():
    assert {suite for file in TESTS.rglob("test_*.py") for suite in suites_by_level(file).values()} == set(SUITES)


@pytest.mark.parametrize("package", sorted({"client", *(each.name for each in PACKAGES)} - {"tests"}))
def test_each_package_has_fast_tests(package):
    files = (TESTS / package).glob("test_*.py")
    assert any(suites_by_level(file)[FAST] == FAST and not MARKED_FILE.search(file.read_text()) for file in files)


def test_fast_test_fails_if_it_needs_a_system_package():
    with pytest.raises(pytest.fail.Exception, match="`check` marker"):
        packages.need("chromium")


@pytest.fixture
def passed(tmp_path):
    """A function that runs pytest with our plugins on `FILES`, and returns the tests that passed."""
    shutil.copytree(CHECKOUT / "tests/suites", tmp_path / "tests/suites", ignore=shutil.ignore_patterns("test_*"))
    (tmp_path / "tests/__init__.py").touch()
    for name, source in FILES.items():
        (tmp_path / "tests" / name).parent.mkdir(exist_ok=True)
        (tmp_path / "tests" / name).write_text(source)

    def run(arguments, code=0, **variables):
        plugins = "-p tests.suites.selection -p tests.suites.resume -p xdist.plugin"
        command = [sys.executable, "-m", "pytest", "-q", "-rp", *plugins.split(), *arguments.split()]
        env = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"} | variables
        done = subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, text=True)
        assert done.returncode == code, done.stdout + done.stderr
        return {".".join(found) for found in re.findall(r"PASSED .*test_(\w).py::test_(\w+)", done.stdout)}

    return run


SELECTIONS = {
    "": "a.plain",
    "tests/keys": "a.plain",
    "tests/drill/test_d.py::test_long tests/keys": "a.plain d.long",
    "tests/keys/test_b.py": "b.plain b.check b.long",
    "--suite check": "a.check b.check c.plain c.check",
    "--suite apps --suite faults": "a.long b.plain b.long c.long",
    "--suite drill": "d.plain d.check d.long",
    "--suite all": EVERY_TEST,
}


@pytest.mark.long
@pytest.mark.parametrize(("arguments", "expected"), SELECTIONS.items(), ids=SELECTIONS)
def test_arguments_select_these_tests(passed, arguments, expected):
    assert passed(arguments) == set(expected.split())


@pytest.mark.long
@pytest.mark.parametrize(
    ("end", "code", "options"),
    [("os.kill(os.getpid(), 9)", -9, ""), ("assert False", 2, "-x -n 1")],
    ids=["kill", "fail"],
)
def test_resumed_run_has_only_the_tests_that_have_not_passed(passed, tmp_path, end, code, options):
    source = SAMPLE.replace("test_check(): pass", f"test_check():\n    if 'END' in os.environ: {end}")
    (tmp_path / "tests/drill/test_d.py").write_text(f"import os{source}")
    command = f"--suite drill {options}"
    assert len(passed(command)) == 3
    passed(command, code, END="1")
    assert passed(f"{command} --resume") == {"d.check", "d.long"}
    assert passed(f"{command} --resume") == set()
