"""The pytest plugin that keeps the logs after a failure in a test, or in the setup or teardown of a fixture."""

import time
from collections.abc import Generator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.logs.collector import LOGS

SECTION = "Kept logs"
BEGUN = pytest.StashKey[float]()
COARSE = 0.02  # seconds by which the times of files can be behind the clock


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--kept-logs", type=Path, help="the folder for the logs of failed tests (default: a new one)")


def pytest_configure(config: pytest.Config) -> None:
    if folder := config.getoption("kept_logs"):
        LOGS.folder = folder.absolute()
    stack = ExitStack()
    stack.enter_context(LOGS.watching())
    config.add_cleanup(stack.close)


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup() -> Generator[None, object, object]:
    outer, LOGS.owner = LOGS.owner, object()
    try:
        return (yield)
    finally:
        LOGS.owner = outer


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    item.stash[BEGUN] = time.time()
    try:
        return (yield)
    finally:
        LOGS.forget_ended()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.failed:
        root, begun = item.config._tmp_path_factory.getbasetemp(), item.stash[BEGUN]
        ran = " to ".join(time.strftime("%H:%M:%S", time.gmtime(each)) for each in (begun, report.stop))
        try:
            LOGS.add_folder(root, since=begun - COARSE)
            folder = LOGS.keep(root)
        except OSError as error:  # a full disk must not hide the test's own failure
            report.sections.append((SECTION, f"The logs could not be kept: {error}"))
        else:
            if folder:
                report.sections.append((SECTION, f"The logs are kept in {folder}\nThis test ran from {ran} UTC."))
    return report


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node, error: object) -> None:
    """Keep the logs of an xdist worker that crashed, because it could not keep them itself."""
    if error:
        root = node.config._tmp_path_factory.getbasetemp() / f"popen-{node.gateway.id}"
        LOGS.add_folder(root)
        if folder := LOGS.keep(root):
            print(f"\nThe logs are kept in {folder}")


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Print the folders again at the end. They come from the reports, because each worker of xdist has its own."""
    reports = terminalreporter.getreports("failed") + terminalreporter.getreports("error")
    lines = {text.splitlines()[0] for report in reports for title, text in report.sections if title == SECTION}
    for line in sorted(lines):
        terminalreporter.write_line(line)
