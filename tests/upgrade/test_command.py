"""Tests of the upgrade test's own parts that need no vertices: errors about commits, and the counting of checks."""

import pytest

from tests.upgrade.checkout import Unavailable, git, resolve
from tests.upgrade.checks import Checks, same


@pytest.fixture
def repository(tmp_path):
    """A repository with two commits."""
    path = tmp_path / "whole"
    git("init", path, repository=tmp_path).check_returncode()
    author = ["-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false"]
    for subject in ("first", "second"):
        git(*author, "commit", "--allow-empty", "-m", subject, repository=path).check_returncode()
    return path


@pytest.mark.parametrize("commit", ["0123abc", "", "--all"])
def test_unknown_commit_is_refused(repository, commit):
    with pytest.raises(Unavailable, match="there is no commit"):
        resolve(commit, repository)


def test_shallow_clone_is_told_how_to_get_the_commit(repository, tmp_path):
    git("clone", "--depth=1", repository.as_uri(), "shallow", repository=tmp_path).check_returncode()
    with pytest.raises(Unavailable, match="git fetch --unshallow"):
        resolve(resolve("HEAD~", repository), tmp_path / "shallow")


def test_failed_check_is_counted_by_other_processes_and_does_not_end_the_run(tmp_path, capsys):
    check = Checks(tmp_path)
    with check("first"):
        same(1, 2)
    with check("second"):
        same(2, 2)
    assert capsys.readouterr().out == "FAIL  first: AssertionError: expected 2, found 1\nok    second\n"
    assert (Checks(tmp_path).count("ok"), Checks(tmp_path).count("FAIL")) == (1, 1)
    assert "Traceback" in (tmp_path / "failures.log").read_text()
