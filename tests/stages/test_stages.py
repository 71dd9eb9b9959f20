"""Tests of the table of stages, of the choice among them, and of their exit codes."""

import re
import subprocess
import sys
from fnmatch import fnmatch
from unittest.mock import Mock

import pytest

from tests import packages
from tests.house.test_links import PACKAGES
from tests.stages import __main__ as command
from tests.stages import changes, running
from tests.stages.table import CHECKOUT, STAGES, files_of, stage_of
from tests.upgrade.checkout import git

ALL = {stage.name for stage in STAGES}


def test_table_names_only_what_exists():
    below = (path for folder in (*PACKAGES, CHECKOUT / "client", CHECKOUT / "docs") for path in folder.rglob("*"))
    names = [str(path.relative_to(CHECKOUT)) for path in (*CHECKOUT.iterdir(), *below)]
    patterns = {each for stage in STAGES for each in stage.concerns.split()}
    assert [each for each in patterns if not any(fnmatch(name, f"{each}*") for name in names)] == []
    assert [stage.name for stage in STAGES if not files_of(stage)] == []
    assert {name for package in packages.PACKAGES for name in package.stages} <= ALL


@pytest.mark.parametrize("package", sorted({"client", *(each.name for each in PACKAGES)} - {"tests"}))
def test_each_package_has_a_folder_in_make_test(package):
    files = (CHECKOUT / "tests" / package).glob("test_*.py")
    assert any(
        stage_of(file).target == "test" and not re.search("pytestmark = .*(check|long)", file.read_text())
        for file in files
    )


@pytest.mark.parametrize(
    ("file", "included", "excluded"),
    [
        ("docs/internals/design.md", {"rest"}, ALL - {"rest"}),
        ("docs/run/install.md", {"rest", "image"}, {"keys"}),
        ("reshare/rule/table.py", {"model", "reshare", "faults"}, {"image", "mpc"}),
        ("keys/migrations/0099_new.py", {"upgrade", "keys"}, {"browser"}),
        ("deploy/backup.sh", {"image", "drill"}, {"mpc"}),
        ("tests/mpc/test_bits.py", {"mpc"}, ALL - {"mpc"}),
        ("tests/image/engine.py", {"image", "drill"}, {"keys"}),
        ("tests/vertices/conftest.py", {"vertices", "bench"}, {"mpc"}),
        ("requirements/dev.lock", ALL, set()),
    ],
)
def test_change_concerns_its_stages(file, included, excluded):
    assert included <= {stage.name for stage in changes.concerned([file])} <= ALL - excluded


def test_changes_include_new_files_and_both_names_of_a_moved_one(tmp_path):
    for name in ("same", "old"):
        (tmp_path / name).write_text(name)
    author = "-c user.name=test -c user.email=test@example.org -c commit.gpgsign=false"
    for line in ("init", "add .", f"{author} commit -m first", "mv old moved"):
        git(*line.split(), repository=tmp_path).check_returncode()
    (tmp_path / "new ä").touch()
    assert changes.changed_files("HEAD", tmp_path) == ["moved", "old", "new ä"]


def test_named_stage_includes_its_long_tests():
    chosen = {stage.name: list(targets) for stage, targets in command.choose(["test", "faults"]).items()}
    assert (chosen["keys"], chosen["faults"], chosen.get("image")) == (["test"], ["check", "long"], None)


@pytest.mark.parametrize("line", ["kyes", "changed", "changed no-such-commit", "test --jobs 0"])
def test_wrong_command_line_is_refused(line):
    with pytest.raises(SystemExit, match="2"):
        command.main([*line.split(), "--list"])


@pytest.mark.parametrize(("of_pytest", "code"), [(0, 0), (1, 1), (2, 1), (5, 1), (-9, 1)])
def test_make_test_installs_no_package_and_fails_with_a_stage(monkeypatch, tmp_path, of_pytest, code):
    def call(words, stdout, **_):
        stdout.write("1 passed in 1s")
        return of_pytest if "/tests/mpc/" in words[-1] else 0

    monkeypatch.setattr(running.subprocess, "call", call)
    monkeypatch.setattr(running.tempfile, "tempdir", str(tmp_path))
    monkeypatch.setattr(packages, "install", Mock())
    assert command.main(["test"]) == code
    packages.install.assert_called_once_with(set())


def test_stage_is_interrupted_when_its_runner_is_killed():
    stage = "import os, time; os.kill(os.getppid(), 9); time.sleep(30)"
    runner = "import sys; from tests.stages.running import call; call(sys.argv[1:])"
    done = subprocess.run([sys.executable, "-c", runner, sys.executable, "-c", stage], capture_output=True, text=True)
    assert "KeyboardInterrupt" in done.stderr


def test_test_of_make_test_fails_if_it_needs_a_package():
    with pytest.raises(pytest.fail.Exception, match="give this test the mark `check`"):
        packages.need("chromium")
