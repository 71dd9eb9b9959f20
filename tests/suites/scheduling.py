"""The pytest plugin that orders tests, groups them for pytest-xdist, and gives the run a temporary directory."""

import os
from functools import cache

import pytest

from cluster.rundir import RunDir
from tests.servers import EMBEDDED_FLAG
from tests.suites.selection import selected_suites
from tests.suites.table import FAST, REAL_VERTICES, SERIAL_SUITES, SHARED_CLUSTERS, SPLIT_PATHS, START_ORDER, closest

SHARED_FOLDER = "TESTS_SHARED_FOLDER"  # the variable that names a folder for all processes of one run


@pytest.hookimpl(optionalhook=True, tryfirst=True)
def pytest_xdist_auto_num_workers(config):
    """Start a worker for each core, and one more for the slower suites, whose tests often wait for other processes."""
    if EMBEDDED_FLAG not in os.environ or selected_suites(config) & SERIAL_SUITES:
        return 0  # the user's own servers can serve only one cluster
    cores = len(os.sched_getaffinity(0))
    return min(cores if selected_suites(config) == {FAST} else cores + 1, 6)


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config):
    """Keep temporary files in memory, because keystores flush each write, and delete their secrets after the run."""
    if hasattr(config, "workerinput"):
        return
    run_dir = RunDir(tmpfs=True)
    if os.statvfs(run_dir.path).f_flag & os.ST_NOEXEC:  # some tests write programs
        run_dir.remove()
        run_dir = RunDir(tmpfs=False)
    config.add_cleanup(run_dir.remove)
    config.option.basetemp = config.option.basetemp or run_dir.path / "tests"
    os.environ[SHARED_FOLDER] = str(run_dir.path)


@cache
def _place(file):
    """Return a file's position in the run, and the name of its xdist group."""
    folder = closest(file, START_ORDER)
    position = START_ORDER.index(folder) if folder else len(START_ORDER)
    return position, closest(file, SHARED_CLUSTERS) or str(file)


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(config, items):
    yield
    for item in items:
        position, group = _place(item.path)
        if not closest(item.path, SPLIT_PATHS):
            item.add_marker(pytest.mark.xdist_group(group))
        if (
            position < len(REAL_VERTICES)
            and config.getoption("timeout") is None
            and not item.get_closest_marker("timeout")
        ):
            item.add_marker(pytest.mark.timeout(1800))
    items.sort(key=lambda item: (item.get_closest_marker("last") is not None, _place(item.path)[0]))
