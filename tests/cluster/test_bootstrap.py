"""Tests of how `make` finds or downloads a supported Python."""

import json
import os
import re
import shutil
import subprocess
import sys

import pytest

from cluster import bootstrap, programs
from cluster.cluster import CHECKOUT

# A Python without packages that claims another version. `{setup}` can hide a module.
PYTHON = """#!{real} -S
import runpy, sys
sys.version_info, sys.executable = (3, {minor}), sys.argv[0]
{setup}
match sys.argv[1:]:
    case ["-I", "-c", code]: exec(code)
    case ["-I", script]: runpy.run_path(script, run_name="__main__")
    case ["-m", "venv", _]: sys.exit("venv of 3.{minor}")
    case ["-m", module]: runpy.run_module(module, run_name="__main__")
"""
NO_VENV = "sys.modules['ensurepip'] = None"
UV = "-m venv build/uv && build/uv/bin/pip install uv && build/uv/bin/uv python install 3.13"


def add_python(path, minor, setup=""):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(PYTHON.format(real=sys.executable, minor=minor, setup=setup))
    path.chmod(0o755)


def make_install(home):
    """Return the errors of `make install` on a machine that has only the programs in `home`."""
    (home / "rm").symlink_to(shutil.which("rm"))
    make = [shutil.which("make"), "install", f"VENV={home}/venv"]
    env = {"PATH": str(home), "HOME": str(home)}
    return subprocess.run(make, cwd=CHECKOUT, env=env, capture_output=True, text=True, check=False).stderr


MACHINES = {
    "the usual one": ({"python3": [11], "python3.13": [13]}, "venv of 3.11"),
    "beside a newer one": ({"python3": [14], "python3.12": [12]}, "venv of 3.12"),
    "beside one without venv": ({"python3": [13, NO_VENV], "python3.12": [12]}, "venv of 3.12"),
    "installed by uv": ({"python3": [14], ".local/bin/python3.13": [13]}, "venv of 3.13"),
    "too old for the download": ({"python3": [8]}, UV),
    "none": ({}, "'python3' is not an installed Python 3"),
}


@pytest.mark.parametrize(("pythons", "printed"), MACHINES.values(), ids=MACHINES)
def test_make_picks_a_supported_python_or_names_the_problem(tmp_path, pythons, printed):
    for name, description in pythons.items():
        add_python(tmp_path / name, *description)
    errors = make_install(tmp_path)
    assert printed in errors
    assert ("venv of" in errors) == ("venv of" in printed)


def test_make_renews_an_environment_whose_python_is_gone(tmp_path):
    add_python(tmp_path / "python3", 12)
    link = tmp_path / "venv/bin/python"
    link.parent.mkdir(parents=True)
    link.symlink_to(tmp_path / "deleted")
    (tmp_path / "venv/.installed").touch()
    assert "venv of 3.12" in make_install(tmp_path)
    assert not link.is_symlink()


@pytest.fixture
def machine(tmp_path, monkeypatch):
    """Return a function that runs the command as an ordinary user with an empty cache. pip finds no package."""
    monkeypatch.setattr(programs, "cache_folder", lambda: tmp_path)
    monkeypatch.setattr(programs, "platform", lambda: "linux-64")
    monkeypatch.setattr(programs, "_has_glibc", lambda: True)
    monkeypatch.setattr(bootstrap, "RATTLER", tmp_path / "missing")
    monkeypatch.setattr(os, "geteuid", lambda: 1000)

    def run(minor, installed):
        with monkeypatch.context() as patch:
            patch.setattr(sys, "version_info", (3, minor))
            patch.setattr(bootstrap, "find_spec", installed.split().__contains__)
            patch.setattr(shutil, "which", installed.split().__contains__)
            bootstrap.main()

    return run


@pytest.mark.parametrize(("minor", "installed"), [(9, "ensurepip"), (10, "pip"), (13, ""), (14, "ensurepip")])
def test_unfit_python_finds_the_downloaded_one_without_a_network(machine, monkeypatch, capsys, minor, installed):
    monkeypatch.setattr(os, "sync", lambda: None)
    prefix = programs.install_once("python", programs.PYTHON.lock.read_bytes(), lambda folder, _: folder.mkdir())
    machine(minor, installed)
    assert capsys.readouterr().out == f"{prefix}/bin/python3\n"


def test_locked_python_can_be_chosen_instead_of_one_that_fits(machine, monkeypatch, capsys):
    monkeypatch.setattr(os, "sync", lambda: None)
    monkeypatch.setattr(sys, "argv", ["bootstrap", "--locked"])
    prefix = programs.install_once("python", programs.PYTHON.lock.read_bytes(), lambda folder, _: folder.mkdir())
    machine(12, "ensurepip")
    assert capsys.readouterr().out == f"{prefix}/bin/python3\n"


@pytest.mark.parametrize(
    ("platform", "minor", "installed", "reason", "command"),
    [
        ("linux-64", 13, "", "needs pip", "sudo apt-get install python3.13-venv"),
        ("linux-64", 14, "pip uv", "not install py-rattler", " uv python install 3.13"),
        ("linux-64", 6, "ensurepip zypper", "Python 3.9 or newer", "sudo zypper install python313"),
        ("linux-s390x", 9, "ensurepip dnf", "lock file for linux-s390x", "sudo dnf install python3.12"),
        ("linux-s390x", 14, "ensurepip", "lock file for linux-s390x", UV),
    ],
)
def test_failed_download_names_its_cause_and_one_command(
    machine, monkeypatch, platform, minor, installed, reason, command
):
    monkeypatch.setattr(programs, "platform", lambda: platform)
    with pytest.raises(SystemExit, match=reason) as raised:
        machine(minor, installed)
    assert str(raised.value).endswith(command)


def test_download_needs_no_package_but_rattler():
    script = (
        "import sys, unittest.mock; sys.modules['rattler'] = unittest.mock.Mock(InstallerReporter=object);"
        "import cluster.conda"
    )
    assert subprocess.run([sys.executable, "-S", "-c", script], cwd=CHECKOUT, check=False).returncode == 0


def test_locks_have_the_python_of_the_images_and_the_tested_rattler():
    files = [each["file"] for each in json.loads((programs.LOCKS / "python-linux-64.json").read_text())]
    images = (CHECKOUT / "Dockerfile").read_text() + (CHECKOUT / ".devcontainer/Dockerfile").read_text()
    [version] = set(re.findall(r"(?:FROM |BASE_IMAGE=)python:([\d.]+)", images))
    assert any(file.startswith(f"python-{version}.") for file in files)
    [pin] = [word for word in (CHECKOUT / "requirements/demo.txt").read_text().split() if "rattler==" in word]
    assert pin in bootstrap.RATTLER.read_text().split()


@pytest.mark.long
def test_python_without_packages_downloads_one_that_makes_environments(tmp_path):
    script = (
        "from cluster import bootstrap, programs; programs.server_user = lambda: None;"
        "bootstrap.supported.NEWEST = 0; bootstrap.main()"
    )
    env = os.environ | {"XDG_CACHE_HOME": str(tmp_path)}
    python = subprocess.check_output([sys.executable, "-S", "-c", script], cwd=CHECKOUT, env=env, text=True).strip()
    assert python.startswith(str(tmp_path))
    subprocess.run([python, "-m", "venv", tmp_path / "venv"], check=True)
    assert "(python 3.12)" in subprocess.check_output([tmp_path / "venv/bin/pip", "--version"], text=True)
