"""The pytest plugin for `--resume`. Unlike `--last-failed`, it also runs the tests that an interrupted run missed."""

from hashlib import sha256

import pytest

from tests.suites.selection import keep_only


def pytest_addoption(parser):
    parser.addoption("--resume", action="store_true", help="leave out tests that passed in this command's last run")


def pytest_sessionstart(session):
    if hasattr(session.config, "cache"):
        session.config.pluginmanager.register(Progress(session.config))


class Progress:
    """The tests that have passed, in one file of pytest's cache for each selection of tests."""

    def __init__(self, config):
        selection = repr([config.args, *map(config.getoption, ("suite", "keyword", "markexpr"))])
        self.file = config.cache.mkdir("passed") / sha256(selection.encode()).hexdigest()
        self.is_writer = not hasattr(config, "workerinput")  # xdist's workers report to the main process
        self.called = set()
        if self.is_writer and not any(map(config.getoption, ("resume", "lf", "collectonly"))):
            self.file.unlink(missing_ok=True)
        is_resumed = config.getoption("resume") and self.file.exists()
        self.passed_before = set(self.file.read_text().splitlines() if is_resumed else ())

    def pytest_collection_modifyitems(self, config, items):
        keep_only(config, items, lambda item: item.nodeid not in self.passed_before)

    def pytest_runtest_logreport(self, report):
        if not (self.is_writer and report.passed):
            return
        if report.when == "call":
            self.called.add(report.nodeid)
        elif report.when == "teardown" and report.nodeid in self.called:
            with self.file.open("a") as file:
                print(report.nodeid, file=file)

    def pytest_sessionfinish(self, session, exitstatus):
        if self.passed_before and exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED:
            session.exitstatus = pytest.ExitCode.OK
