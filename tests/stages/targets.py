"""The pytest plugin with the option `--target`, which selects the tests of make targets."""

from collections.abc import Generator

import pytest

from tests.stages.table import TARGETS, stage_of

NEED_PROGRAMS = {"tokens", "vault"}  # the fixtures with SoftHSM and Vault
_current: list[str] = []  # the target of the running test


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--target", action="append", choices=TARGETS, help="run only the tests of this make target")


def target_of(item: pytest.Function) -> str:
    """Return the target that runs a test. A test's own mark counts before that of its file."""
    for node in reversed(item.listchain()):
        if marked := {mark.name for mark in node.own_markers} & set(TARGETS):
            return max(*marked, stage_of(item.path).target, key=TARGETS.index)
    needed = "check" if NEED_PROGRAMS & set(item.fixturenames) else "test"
    return max(stage_of(item.path).target, needed, key=TARGETS.index)


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Function]) -> Generator[None, None, None]:
    if targets := config.getoption("target"):
        chosen = [item for item in items if target_of(item) in targets]
        if not any("whole_stage" in item.fixturenames for item in chosen):  # such a test needs all others before it
            items[:] = chosen
    yield
    items.sort(key=lambda item: item.get_closest_marker("last") is not None)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Function) -> None:
    _current[:] = [target_of(item)]


def not_in_make_test(needed: str) -> None:
    """Fail the running test if it belongs to `make test`, which must pass on a machine that lacks what it needs."""
    if _current == ["test"]:
        pytest.fail(f"`make test` can't use {needed}: give this test the mark `check`")
