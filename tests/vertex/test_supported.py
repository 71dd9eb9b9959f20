"""Tests that an unsupported system or Python is named before anything is installed."""

import shutil
import subprocess
import sys
import tomllib

import pytest
from packaging.specifiers import SpecifierSet

from cluster.cluster import CHECKOUT
from vertex import command, supported

# A Python that claims another version. It only prints the command that would make the virtual environment.
PYTHON = """#!/bin/sh
if [ "$1" != -I ]; then echo "venv of 3.{minor}"; exit 1; fi
if [ "$2" = -c ]; then exit 0; fi
exec {real} -S -c "import sys; sys.version_info = (3, {minor}); exec(open('$2').read())"
"""


@pytest.mark.parametrize("minor", range(10, 16))
def test_pip_accepts_the_same_versions(minor):
    required = tomllib.loads((CHECKOUT / "pyproject.toml").read_text())["project"]["requires-python"]
    assert (f"3.{minor}" in SpecifierSet(required)) == (supported.problem("linux", (3, minor)) == "")


@pytest.mark.parametrize("name", ["demo", "cluster"])
def test_command_names_another_system(monkeypatch, name):
    monkeypatch.setattr(supported.problem, "__defaults__", ("darwin", (3, 12)))
    monkeypatch.setattr(sys, "argv", ["vertex", name, "--never-parsed"])
    with pytest.raises(SystemExit, match="needs Linux, and this system is darwin"):
        command.main()


@pytest.mark.parametrize(
    ("pythons", "printed"),
    [
        ({"python3": 11, "python3.13": 13}, "venv of 3.11"),
        ({"python3": 14, "python3.12": 12}, "venv of 3.12"),
        ({"python3": 14}, "needs Python 3.11 to 3.13, and this is 3.14"),
        ({}, "'python3' is not an installed Python 3"),
    ],
)
def test_make_picks_a_supported_python_or_names_the_problem(tmp_path, pythons, printed):
    for name, minor in pythons.items():
        (tmp_path / name).write_text(PYTHON.format(minor=minor, real=sys.executable))
        (tmp_path / name).chmod(0o755)
    make = [shutil.which("make"), "install", f"VENV={tmp_path}/venv"]
    done = subprocess.run(make, cwd=CHECKOUT, env={"PATH": str(tmp_path)}, capture_output=True, text=True, check=False)
    assert printed in done.stdout + done.stderr
    assert ("venv of" in done.stdout) == ("venv of" in printed)
