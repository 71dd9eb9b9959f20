"""The suite that each test belongs to. All paths are relative to tests/.

An unmarked test is in the `fast` suite, and the `check` marker moves it to the `check` suite. CI runs both.
The `long` marker moves it to the slow suite that lists its path.
"""

from functools import cache
from pathlib import Path

CHECKOUT = Path(__file__).resolve().parents[2]
TESTS = CHECKOUT / "tests"
FAST, CHECK, LONG = LEVELS = ("fast", "check", "long")

# Tests in these folders have at least this marker, so a run that doesn't need them doesn't even import them.
FOLDER_MARKERS = {
    "bench": LONG,
    "browser": LONG,
    "chains": LONG,
    "cloud": LONG,
    "deploy/charts": CHECK,
    "drill": LONG,
    "erasure": LONG,
    "ethereum": LONG,
    "faults": CHECK,
    "fuzz": LONG,
    "image": LONG,
    "monitoring": LONG,
    "network": LONG,
    "outside_calls": CHECK,
    "package": CHECK,
    "reshare/induction": CHECK,
    "reshare/model": CHECK,
    "reshare/simulator": CHECK,
    "spreadsheet": LONG,
    "tpm": LONG,
    "upgrade": CHECK,
    "vertices": CHECK,
}

# The longest matching path wins. Keep each suite under 30 minutes on two cores.
SLOW_SUITES = {
    "api": ["vertices"],
    "apps": [""],
    "bench": ["bench"],
    "browser": ["browser", "spreadsheet"],
    "chains": ["chains"],
    "cloud": ["cloud"],
    "cluster": ["cluster"],
    "console": ["console", "audit", "node", "vertex", "keystore"],
    "drill": ["drill"],
    "drill-restore": ["drill/test_backup.py", "drill/test_first_release.py", "drill/test_restore.py"],
    "erasure": ["erasure"],
    "ethereum": ["ethereum"],
    "faults": ["faults"],
    "fuzz": ["fuzz"],
    "image": ["image", "package", "deploy"],
    "ledger": ["reshare/ledger"],
    "monitoring": ["monitoring"],
    "network": ["network"],
    "outside-calls": ["outside_calls"],
    "peers": ["vertices/peers"],
    "possession": ["reshare/possession", "reshare/history"],
    "recovery": ["vertices/recovery"],
    "reshare": ["reshare", "peers"],
    "simulator": ["reshare/simulator"],
    "steps-move": ["outside_calls/test_move_steps.py"],
    "steps-refresh": ["outside_calls/test_refresh_steps.py"],
    "tpm": ["tpm"],
    "upgrade": ["upgrade"],
    "whole-api": ["vertices/test_whole_contract.py"],  # checks the responses that the other suites have saved
}
SUITES = (FAST, CHECK, *SLOW_SUITES)
# These suites load all cores by themselves.
SERIAL_SUITES = {"bench", "drill", "drill-restore", "erasure", "ethereum", "image", "network"}

# Tests that start real vertices. They get a longer timeout, and start first, in this order, because they are slowest.
REAL_VERTICES = (
    "upgrade",
    "vertices",
    "vertices/peers",
    "vertices/recovery",
    "faults",
    "ethereum",
    "browser",
    "chains",
    "monitoring",
    "image",
    "drill",
    "erasure",
    "cloud",
    "network",
    "cluster",
    "bench",
    "fuzz",
)
# These have the slowest files without real vertices. They start next, so that no core is idle at the end of a run.
SLOW_FILES = ("reshare/model", "reshare/simulator", "reshare/possession", "mpc/attacks", "protected")
START_ORDER = (*REAL_VERTICES, *SLOW_FILES)
# xdist keeps each file in one process. It keeps these folders together too, because their files share a cluster.
SHARED_CLUSTERS = set(REAL_VERTICES) - {"upgrade", "faults", "cluster"}
# The tests in these paths take minutes each, so xdist distributes them one by one.
SPLIT_PATHS = {"outside_calls/test_move_steps.py", "outside_calls/test_refresh_steps.py", "upgrade"}

_SLOW_SUITE_BY_PATH = {path: suite for suite, paths in SLOW_SUITES.items() for path in paths}


def closest(path, listed):
    """Return the longest entry of `listed` that is this path or one of its folders, or None."""
    parts = path.relative_to(TESTS).parts if path.is_relative_to(TESTS) else ()
    candidates = ("/".join(parts[:length]) for length in range(len(parts), -1, -1))
    return next((candidate for candidate in candidates if candidate in listed), None)


@cache
def suites_by_level(file):
    """Return the suite of a file's tests for each of `LEVELS`."""
    suites = (FAST, CHECK, _SLOW_SUITE_BY_PATH[closest(file, _SLOW_SUITE_BY_PATH)])
    lowest = LEVELS.index(FOLDER_MARKERS.get(closest(file, FOLDER_MARKERS), FAST))
    return {level: suites[max(number, lowest)] for number, level in enumerate(LEVELS)}
