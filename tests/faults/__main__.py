"""`python -m tests.faults`: runs hundreds of scenarios with faults and prints a table of the results.

The exit code is 0 only if all scenarios succeeded and all audit logs are valid. All scenarios take some 100 minutes.

One run is too short for every cell of the table (kill point × role × shape), so it runs every row once before it runs
any row twice. With `--results` several runs fill one table. A failure stays in that table, so begin a new file after a
change of the code.

The seed determines the vertices and the times of the faults, but not how processes interleave. All time limits grow
with the time that a key takes on this machine, which is measured first. A recovery counts as late if it ends more than
20 s after the fault and 5 s after the killed process has returned. Clocks jump only if `faketime` is installed.
"""

import argparse
import re
import signal
import sys
import tempfile
import time
from pathlib import Path

from tests.faults import plan
from tests.faults.harness import Harness
from tests.faults.kept import BadResults, ResultFile
from tests.faults.scenario import Scenario
from tests.faults.table import late, line, summary, table
from tests.faults.vertices import faketime
from tests.logs.collector import keeping_logs

ALONE = 0.45  # fraction of the run's time for scenarios that can't run in parallel with others


def say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def chosen(scenarios: list[Scenario], only: re.Pattern[str]) -> list[Scenario]:
    """Return the scenarios whose description (name, role, path and shape) matches the regular expression."""
    return [each for each in scenarios if only.search(f"{each.name}, {each.role}, {each.path}, {each.shape.name}")]


def expression(text: str) -> re.Pattern[str]:
    try:
        return re.compile(text)
    except re.error as error:
        raise argparse.ArgumentTypeError(f"{text!r} is not a regular expression: {error}") from error


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.faults", description=__doc__)
    parser.add_argument("--minutes", type=float, default=100.0, help="no scenario starts after this time")
    parser.add_argument(
        "--only",
        type=expression,
        default="",
        help='run only scenarios whose text "name, role, path, shape" matches this',
    )
    parser.add_argument(
        "--seed", type=int, default=int(time.time()), help="selects the vertices and the times of the faults"
    )
    parser.add_argument("--lanes", type=int, default=3, help="number of keys with faults in parallel")
    parser.add_argument("--fixed", action="store_true", help="run the scenarios of test_faults.py instead")
    parser.add_argument("--strict", action="store_true", help="fail for late recoveries too (needs two idle cores)")
    parser.add_argument(
        "--run-dir", type=Path, help="directory of the cluster, kept with its logs (default: a temporary one)"
    )
    parser.add_argument(
        "--results", type=Path, help="file for results; scenarios that succeeded there are not repeated"
    )
    arguments = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    say(f"seed {arguments.seed}")
    if faketime() is None:
        say("left out: wrong clocks (faketime is not installed)")
    everything = plan.fixed() if arguments.fixed else [*plan.alone(arguments.seed), *plan.everything(arguments.seed)]
    wanted, result_file = chosen(everything, arguments.only), None
    if arguments.results is not None:
        try:
            result_file = ResultFile(arguments.results, everything)
        except BadResults as error:
            parser.error(str(error))
        wanted = result_file.remaining(wanted)
    alone = [scenario for scenario in wanted if scenario.alone]
    scenarios = [scenario for scenario in wanted if not scenario.alone]
    begun, seconds = time.monotonic(), 60 * arguments.minutes
    with (
        tempfile.TemporaryDirectory(prefix="vertex-faults-") as temporary,
        Harness(arguments.run_dir or Path(temporary), seed=arguments.seed, say=say, result_file=result_file) as harness,
    ):
        if harness.cluster.embedded is None:
            say("left out: faults of PostgreSQL and Redis (this run did not start them)")
            alone = [each for each in alone if not each.fault().exclusive]
        # Scenarios that can't run in parallel with others are slow, so they get only a part of the run's time.
        harness.play(alone, lanes=1, deadline=begun + (ALONE if scenarios else 1) * seconds)
        harness.play(scenarios, lanes=arguments.lanes, deadline=begun + seconds)
        results = result_file.results if result_file else harness.results
        print(table(results), flush=True)  # printed now, because the next step may fail and lose the table
        broken = harness.chains()
        for death in harness.supervisor.unexpected:
            say(f"{death.vertex} {death.process} ended by itself with {death.code}")
        failures = [*harness.errors, *broken]
        tardy = [result for result in results if late(result)]
        for result in tardy:
            say(f"late: {line(result)}")
        print(*failures, sep="\n", end="\n" if failures else "")
        print(summary(results, failures))
        failed = failures or any(not result.ok for result in results) or (arguments.strict and tardy)
        return int(bool(failed))


if __name__ == "__main__":
    sys.exit(keeping_logs(main))
