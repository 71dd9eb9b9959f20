"""Run the tests of make targets, of whole stages, or of all stages that the changes since a commit concern.

Each stage prints the time that it took, which never fails it. Options after `--` go to pytest.
"""

import argparse
import os
import sys
import time
from collections.abc import Collection

from cluster.process import StartError
from cluster.server_programs import server_programs
from tests import packages, vectors
from tests.stages import changes, running
from tests.stages.table import STAGES, TARGETS, Stage
from tests.upgrade.checkout import Unavailable


def choose(names: list[str]) -> dict[Stage, Collection[str]]:
    """Return the stages for these words of the command line, each with its targets. Raises ValueError."""
    if names[:1] == ["changed"]:
        if len(names) != 2:
            raise ValueError("`changed` needs one commit to compare with, such as `changed main`")
        reasons = changes.concerned(changes.changed_files(names[1]))
        for stage, file in reasons.items():
            print(f"{file} concerns the stage {stage.name}")
        return dict.fromkeys(reasons, TARGETS)
    known = [*TARGETS, *sorted(stage.name for stage in STAGES)]
    if unknown := [name for name in names if name not in known]:
        raise ValueError(
            f"no such target or stage: {', '.join(unknown)}. Choose `changed BASE`, or from {', '.join(known)}"
        )
    chosen = {}
    for stage in STAGES:
        own = TARGETS[TARGETS.index(stage.target) :]
        if targets := [target for target in own if not names or stage.name in names or target in names]:
            chosen[stage] = targets
    return chosen


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.stages", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="test|check|long|STAGE|changed BASE", help="default: all tests")
    parser.add_argument("--jobs", type=int, default=running.usual_jobs(), help="stages that run at a time")
    parser.add_argument("--list", action="store_true", help="only print the stages")
    split = [*arguments, "--"].index("--")
    given = parser.parse_intermixed_args(arguments[:split])
    if given.jobs < 1:
        parser.error("--jobs must be 1 or more")
    try:
        chosen = choose(given.names)
    except (ValueError, Unavailable) as error:
        parser.error(str(error))
    print(f"stages, {given.jobs} at a time: {', '.join(stage.name for stage in chosen) or 'none'}", flush=True)
    if given.list or not chosen:
        return 0
    begun = time.monotonic()
    if not (os.environ.get("DATABASE_URL") or os.environ.get("REDIS_URL")):
        server_programs()  # pytest would hide the download's progress
    beyond_make_test = {stage.name for stage, targets in chosen.items() if set(targets) != {"test"}}
    packages.install(beyond_make_test)
    failed = running.run_all(chosen, given.jobs, arguments[split + 1 :])
    for left_out in filter(None, (packages.left_out(beyond_make_test), beyond_make_test and vectors.left_out())):
        print(left_out)
    print(f"FAILED: {', '.join(failed)}" if failed else f"all stages passed in {time.monotonic() - begun:.0f} s")
    return int(bool(failed))


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except StartError as error:
        sys.exit(str(error))
    except KeyboardInterrupt:
        sys.exit(130)
