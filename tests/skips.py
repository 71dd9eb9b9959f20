"""Hooks for skipped tests. In CI a skip fails the run, unless the test needs the standards' vectors."""

import os

import pytest

from tests import vectors

SKIPPED: list[str] = []
WITHOUT_VECTORS: list[str] = []


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    if report.skipped:
        (WITHOUT_VECTORS if vectors.NOT_SET in str(report.longrepr) else SKIPPED).append(report.nodeid)


def pytest_collectreport(report: pytest.CollectReport) -> None:
    if report.skipped:
        SKIPPED.append(report.nodeid)


def pytest_sessionfinish(session: pytest.Session, exitstatus: int) -> None:
    """Make a run in CI fail if a test was skipped, because everything else that tests need can be installed there."""
    if SKIPPED and exitstatus != pytest.ExitCode.INTERRUPTED and os.environ.get("VERTEX_CI") == "1":
        print("\nskipped in CI:", *SKIPPED, sep="\n  ")
        session.exitstatus = pytest.ExitCode.TESTS_FAILED


def pytest_unconfigure(config: pytest.Config) -> None:
    """Print what was left out. This hook runs after pytest's summary, so that the line is the last one."""
    if WITHOUT_VECTORS and not hasattr(config, "workerinput"):
        print(vectors.left_out())
