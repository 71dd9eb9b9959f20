"""`python -m tests.mutants [module…]`: changes the checks in `mpc/` one by one, and lists changes that no test notices.

The exit code is 0 only if survivors.toml explains exactly these changes.
"""

import argparse
import os
import sys
import time
import tomllib
from pathlib import Path

import pytest

from tests.mutants.modules import MODULES
from tests.mutants.runner import KILLED, UNTESTED, Runner

HERE = Path(__file__).resolve().parent
LIMIT = 3.0  # seconds of CPU that the tests of one mutant may take


def explained_survivors() -> dict[str, str]:
    """Return the reasons in survivors.toml why no test can notice a mutant, by the mutant's name."""
    entries = tomllib.loads((HERE / "survivors.toml").read_text()).get("survivor", [])
    names = {entry["mutant"]: entry["why"] for entry in entries}
    if len(names) != len(entries):
        raise ValueError("survivors.toml explains a mutant twice: delete one of the entries")
    return names


def run(modules: dict[str, tuple[str, ...]], workers: int) -> Runner:
    known = explained_survivors()

    def report(name: str, verdict: int) -> None:
        if verdict != KILLED and name not in known:
            what = "no test runs the function of" if verdict == UNTESTED else "no test notices"
            print(f"{what}: {name}", flush=True)

    runner = Runner(modules, workers, report)
    files = sorted({f"tests/mpc/{name}" for names in modules.values() for name in names})
    quiet = ["-q", "-s", "-pno:django", "-pno:cacheprovider", "-pno:timeout", "-oaddopts=", "-Wignore"]
    code = pytest.main([*quiet, "--noconftest", *files], plugins=[runner])  # the common fixtures need Django
    if code not in (pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED):
        sys.exit(int(code))
    return runner


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.mutants", description=__doc__)
    parser.add_argument("modules", nargs="*", choices=[*MODULES, []], metavar="module")
    parser.add_argument("--workers", type=int, default=os.cpu_count() or 1)
    arguments = parser.parse_args()
    modules = {name: MODULES[name] for name in arguments.modules or MODULES}
    begun = time.monotonic()
    runner = run(modules, arguments.workers)
    reasons = {name: why for name, why in explained_survivors().items() if name.partition(":")[0] in modules}
    survivors = {name for name, verdict in runner.verdicts.items() if verdict != KILLED}
    for name in sorted(set(reasons) - survivors):
        print(f"{'noticed, though explained' if name in runner.verdicts else 'explained, but not a mutant'}: {name}")
    for module, function, seconds in runner.slowest():
        if seconds > LIMIT:
            print(f"note: the tests of {module}:{function} take {seconds:.1f} s, more than {LIMIT:.0f} s")
    print(
        f"{len(runner.verdicts)} mutants, {len(runner.verdicts) - len(survivors)} noticed, "
        f"{len(survivors & set(reasons))} explained, in {time.monotonic() - begun:.0f} s"
    )
    return int(survivors != set(reasons))


if __name__ == "__main__":
    sys.exit(main())
