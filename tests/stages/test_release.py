"""Tests of which steps `make release-check` runs again."""

import pytest

from tests.stages.release import Check, Step
from tests.stages.table import CHECKOUT
from tests.upgrade.checkout import Unavailable, git

STEPS = [Step("docs", ["true"]), Step("image", ["true"], ["image"], heavy=True), Step("mpc", ["true"], ["mpc"])]


def commit(repository, name, text="text"):
    (repository / name).parent.mkdir(parents=True, exist_ok=True)
    (repository / name).write_text(text)
    author = "-c user.name=test -c user.email=test@example.org -c commit.gpgsign=false"
    for line in ("init", "add .", f"{author} commit -m change"):
        git(*line.split(), repository=repository).check_returncode()
    return Check(repository)


@pytest.fixture
def check(tmp_path):
    return commit(tmp_path, ".gitignore", (CHECKOUT / ".gitignore").read_text())


def test_second_run_repeats_only_what_has_not_passed(check):
    steps = [*STEPS, Step("flaky", ["sh", "-c", "! mkdir .release/once"])]
    check.run_all(steps[1:], 2)
    assert [check.result(step)["result"] for step in steps] == ["not run", "ok", "ok", "FAILED"]
    assert not check.report(steps)
    (again := Check(check.repository)).run_all(steps, 2)
    assert ([again.result(step)["runs"] for step in steps], again.report(steps)) == ([1, 1, 1, 2], True)


def test_step_whose_result_expires_runs_each_time(check):
    step = Step("advisories", ["mkdir", ".release/once"], expires=True)
    for result in ("ok", "FAILED"):
        check.run_all([step], 1)
        assert check.result(step)["result"] == result


@pytest.mark.parametrize(
    ("file", "kept"),
    [
        ("docs/internals/design.md", ["image", "mpc"]),
        ("docs/run/install.md", ["mpc"]),
        ("keys/new.py", ["image", "mpc"]),
        ("mpc/new.py", ["image"]),
        ("tests/mpc/test_new.py", ["image"]),
        ("requirements.lock", []),
    ],
)
def test_result_outlasts_only_changes_that_do_not_concern_it(check, file, kept):
    check.run_all(STEPS, 1)
    later = commit(check.repository, file)
    assert [step.name for step in STEPS if later.result(step)["result"] == "ok"] == kept


def test_committed_results_hold_in_a_clone_without_their_logs(check, tmp_path_factory):
    steps, clone = [*STEPS, Step("rest", ["true"], ["rest"])], tmp_path_factory.mktemp("clone")
    check.run_all(steps, 1)
    commit(check.repository, ".gitignore", (check.repository / ".gitignore").read_text())  # only the results are new
    git("clone", ".", str(clone), repository=check.repository).check_returncode()
    assert Check(clone).report(steps)
    assert {file.suffix for file in (clone / ".release").iterdir()} == {".json"}


def test_step_during_which_a_file_changes_has_no_result(check):
    step = Step("lint", ["touch", "edited"])
    with pytest.raises(Unavailable, match="edited differs"):
        check.run_all([step], 1)
    assert check.result(step)["result"] == "not run"
