"""The pytest plugin for `--suite`. Without that option, pytest runs the fast tests and any file that you name."""

import re

import pytest

from tests.suites.table import CHECK, FAST, LONG, SUITES, suites_by_level

MARKED_FILE = re.compile(r"^pytestmark = .*pytest\.mark\.(check|long)\b", re.MULTILINE)
NEED_PROGRAMS = {"tokens", "vault"}  # the fixtures with SoftHSM and Vault
_running = []  # the suite of the running test


def pytest_addoption(parser):
    parser.addoption(
        "--suite",
        action="append",
        choices=(*SUITES, "all"),
        help="run this suite; can be repeated (default: fast, and all tests of the files that you name)",
    )


def selected_suites(config):
    given = config.getoption("suite") or (SUITES if config.getoption("markexpr") else [FAST])
    return set(SUITES if "all" in given else given)


def suite_of(item):
    """Return the suite of a test. Its own marker overrides its file's marker."""
    suites = suites_by_level(item.path)
    for node in reversed(item.listchain()):
        markers = {marker.name for marker in node.own_markers}
        for level in (LONG, CHECK):
            if level in markers:
                return suites[level]
    return suites[CHECK if NEED_PROGRAMS & set(item.fixturenames) else FAST]


def pytest_ignore_collect(collection_path, config):
    """Skip the import of a file that can't have a selected test, because each xdist worker would repeat it."""
    if not collection_path.match("test_*.py"):
        return None
    possible = set(suites_by_level(collection_path).values())
    if MARKED_FILE.search(collection_path.read_text()):
        possible.discard(FAST)
    return possible.isdisjoint(selected_suites(config)) or None


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(session, config, items):
    suites = selected_suites(config)
    named = set() if config.getoption("suite") else set(filter(session.isinitpath, {item.path for item in items}))
    keep_only(config, items, lambda item: item.path in named or suite_of(item) in suites)
    yield


def keep_only(config, items, is_wanted):
    wanted = list(filter(is_wanted, items))
    config.hook.pytest_deselected(items=list(set(items) - set(wanted)))
    items[:] = wanted


def pytest_terminal_summary(terminalreporter, exitstatus, config):
    if exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and not config.getoption("suite"):
        terminalreporter.line("No fast test matches. Add `--suite all` to include the slower ones.")


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    _running[:] = [suite_of(item)]


def not_in_make_test(needed):
    """Fail the running test if it belongs to `make test`, which must pass on a machine that lacks what it needs."""
    if _running == [FAST]:
        pytest.fail(f"`make test` can't use {needed}: give this test the `check` marker")
