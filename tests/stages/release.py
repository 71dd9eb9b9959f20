"""Run all checks of a release for the present commit, and print one table.

Results and logs stay in .release/, so a further run does only the steps that have not passed. A result also holds for
later commits, until a change concerns its step. Commit the results to continue in another checkout.
"""

import argparse
import fcntl
import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Collection, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from cluster.process import die_with_parent
from tests import packages, vectors
from tests.stages import changes, running
from tests.stages.table import CHECKOUT, STAGES
from tests.upgrade.checkout import Unavailable, resolve
from tests.upgrade.releases import RELEASES


@dataclass(frozen=True)
class Step:
    """One row of the table. No other step runs beside a `heavy` one. One that `expires` runs even if it has passed.

    A change concerns the step if it concerns one of its `stages`. Without any, every change does.
    """

    name: str
    command: Sequence[str]
    stages: Collection[str] = ()
    heavy: bool = False
    expires: bool = False


def all_steps() -> list[Step]:
    python = (sys.executable, "-m")
    options = {"upgrade": ("--", "-k", "not test_programs_and_data")}  # each release has a step of its own
    return [
        Step("lint", ("make", "lint")),
        Step("docs", ("make", "docs")),
        Step("advisories", ("make", "advisories"), expires=True),
        *(Step(x.name, (*python, "tests.stages", x.name, *options.get(x.name, ())), [x.name], x.heavy) for x in STAGES),
        *(Step(f"upgrade-from-{x.commit}", (*python, "tests.upgrade", x.commit), ["upgrade"]) for x in RELEASES),
        Step("package-test", (*python, "tests.package"), ["package", "cluster"], heavy=True),
    ]


class Check:
    """The steps' results for a repository's commit. Raises Unavailable if its work tree differs from the commit."""

    def __init__(self, repository: Path) -> None:
        self.repository, self.commit = repository, resolve("HEAD", repository)
        self.folder = repository / changes.RESULTS
        self._require_unchanged()
        self.folder.mkdir(exist_ok=True)

    def _require_unchanged(self) -> None:
        committed = changes.between(self.commit, "HEAD", self.repository)
        if changed := committed + changes.changed_files("HEAD", self.repository):
            raise Unavailable(f"{changed[0]} differs from {self.commit[:8]}: commit it, and run this again")

    def result(self, step: Step) -> dict:
        """Return a step's stored result if it holds for this commit."""
        try:
            stored = json.loads((self.folder / f"{step.name}.json").read_text())
            changed = changes.between(stored["commit"], self.commit, self.repository)
        except (OSError, ValueError, Unavailable):
            stored, changed = None, []
        is_stale = any(stage.name in step.stages for stage in changes.concerned(changed)) if step.stages else changed
        return stored if stored and not is_stale else {"result": "not run", "commit": "", "seconds": 0, "runs": 0}

    def run(self, step: Step) -> None:
        """Run a step unless it has passed. A skipped test fails it."""
        if (before := self.result(step))["result"] == "ok" and not step.expires:
            return
        begun, log = time.monotonic(), self.folder / f"{step.name}.log"
        print(f"{step.name} begins\n", end="", flush=True)
        with log.open("w") as output:
            options = {"env": os.environ | {"VERTEX_CI": "1"}, "preexec_fn": die_with_parent(signal.SIGTERM)}
            code = subprocess.call(step.command, cwd=self.repository, stdout=output, stderr=output, **options)
        self._require_unchanged()
        result = {"result": "FAILED" if code else "ok", "commit": self.commit, "runs": before["runs"] + 1}
        log.with_suffix(".json").write_text(json.dumps(result | {"seconds": round(time.monotonic() - begun)}) + "\n")
        print(f"{step.name}: {f'FAILED, see {log}' if code else 'ok'}\n", end="", flush=True)

    def run_all(self, steps: Sequence[Step], jobs: int) -> None:
        with (self.folder / "lock").open("w") as lock, ThreadPoolExecutor(jobs) as threads:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                raise Unavailable("another check of this checkout runs: wait for it, or stop it") from None
            list(threads.map(self.run, (step for step in steps if not step.heavy)))
            for step in steps:
                if step.heavy:
                    self.run(step)

    def report(self, steps: Sequence[Step]) -> bool:
        """Print the table, and return whether all steps have passed."""
        results = {step.name: self.result(step) for step in steps}
        print(f"\n{'step':24}{'result':9}{'commit':10}{'minutes':>7}{'runs':>6}")
        for name, each in results.items():
            print(f"{name:24}{each['result']:9}{each['commit'][:8]:10}{each['seconds'] / 60:7.1f}{each['runs']:6}")
        passed = sum(each["result"] == "ok" for each in results.values())
        print(f"{passed} of {len(steps)} steps have passed for {self.commit[:8]}")
        return passed == len(steps)


def main(arguments: list[str]) -> int:
    steps = {step.name: step for step in all_steps()}
    parser = argparse.ArgumentParser(prog="python -m tests.stages.release", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="STEP", help="run only these now")
    parser.add_argument("--jobs", type=int, default=running.usual_jobs(), help="steps that run at a time")
    parser.add_argument("--table", action="store_true", help="only print the table")
    given = parser.parse_intermixed_args(arguments)
    if given.jobs < 1:
        parser.error("--jobs must be 1 or more")
    if unknown := [name for name in given.names if name not in steps]:
        parser.error(f"no such step: {', '.join(unknown)}. Choose from {', '.join(steps)}")
    check = Check(CHECKOUT)
    if not given.table:
        if missing := vectors.left_out():
            raise Unavailable(f"a release needs all tests. {missing}")
        packages.install(set(steps))  # now, because two steps can't install at the same time
        try:
            check.run_all([steps[name] for name in dict.fromkeys(given.names or steps)], given.jobs)
        except KeyboardInterrupt:
            print("Stopped. The same command goes on from here.")
    return int(not check.report(list(steps.values())))


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except Unavailable as error:
        sys.exit(str(error))
