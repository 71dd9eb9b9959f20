"""`python -m tests.stages [test|check|long|NAME…]`: runs the tests of a make target, or single stages such as `unit`.
Without arguments, it runs all stages.

Every test belongs to exactly one stage. Each stage prints the time that it took, which never fails it. With VERTEX_CI=1
a stage fails if a test is skipped (tests/skips.py).
"""

import os
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from cluster.process import StartError
from cluster.programs import SERVERS, VAULT
from cluster.rundir import RunDir
from tests import packages, vectors
from tests.chains import programs as chain_programs
from tests.ethereum import programs as ethereum_programs

CHECKOUT = Path(__file__).resolve().parent.parent
BOTH_CORES = ("-n", "2", "--dist=worksteal")


@dataclass(frozen=True, slots=True)
class Stage:
    """Tests that one call of pytest runs: those in `path` (below tests/).

    With `in_memory`, their temporary files are on a tmpfs, because keystores flush each file to the disk. A stage with
    `only_computes` waits for nothing, so it can run beside other stages, in the time that they leave idle.
    """

    target: str
    name: str
    path: str
    arguments: tuple[str, ...] = ()
    in_memory: bool = False
    only_computes: bool = False

    def run(self, *, in_background: bool = False) -> bool:
        """Run the tests below `path`, except those that have a stage of their own. Return whether they passed.

        In the background, the output is printed at the end.
        """
        within = [stage.path for stage in STAGES if stage.path.startswith(f"{self.path}/".lstrip("/"))]
        ignored = [f"--ignore=tests/{path}" for path in within if path]
        command = [sys.executable, "-m", "pytest", "-q", *self.arguments, *ignored, f"tests/{self.path}"]
        # Without cached bytecode, each process of each stage would compile the tests and pytest's plugins again.
        environment = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
        output = {}
        if in_background:
            command = ["nice", "-n", "19", *command, "--timeout=3000"]
            output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        begun = time.monotonic()
        with ExitStack() as stack:
            if self.in_memory:
                run_dir = RunDir(tmpfs=True)
                stack.callback(run_dir.remove)
                command.append(f"--basetemp={run_dir.path / 'tests'}")
            done = subprocess.run(command, cwd=CHECKOUT, env=environment, check=False, **output)
        verdict = f"stage {self.name}: {'failed' if done.returncode else 'ok'} in {time.monotonic() - begun:.0f} s"
        print(f"\n{done.stdout}{verdict}, beside other stages" if in_background else verdict, flush=True)
        return not done.returncode


STAGES = (
    Stage("test", "unit", "", BOTH_CORES, in_memory=True),
    Stage("test", "end-to-end", "end_to_end", ("--timeout=300",)),
    Stage("check", "life cycle", "reshare", BOTH_CORES, in_memory=True),
    Stage("check", "plans", "peers/plans", BOTH_CORES, in_memory=True),
    Stage("check", "package", "package", ("-n", "2")),
    Stage("check", "attacks", "mpc/attacks/test_table.py", ("-n", "2"), only_computes=True),
    Stage("check", "model", "reshare/model", ("-n", "2", "--timeout=600"), only_computes=True),
    Stage("check", "companies", "end_to_end/test_companies.py", ("--timeout=600",)),
    Stage("check", "cluster", "cluster", ("--timeout=600",)),
    Stage("check", "ethereum", "ethereum", ("--timeout=600",)),
    Stage("check", "chains", "chains", ("--timeout=600",)),
    Stage("check", "monitoring", "monitoring", ("--timeout=900",)),
    Stage("check", "alert rules", "monitoring/test_rules.py", only_computes=True),
    Stage("check", "charts", "charts", only_computes=True),
    Stage("check", "faults", "faults", ("--timeout=900",)),
    Stage("long", "image", "image", ("--timeout=900",)),
    Stage("long", "demo", "cluster/test_demo.py", ("--timeout=1200",)),
    Stage("long", "launcher", "cluster/test_launcher.py", ("--timeout=600",)),
    Stage("long", "attacked", "cluster/test_attacks.py", ("--timeout=600",)),
    Stage("long", "bench", "bench", ("--timeout=600",)),
    Stage("long", "fuzz", "fuzz", ("--timeout=300",)),
    Stage("long", "drill", "drill", ("--timeout=900",)),
)


def main(names: list[str]) -> int:
    chosen = [stage for stage in STAGES if not names or {stage.target, stage.name} & set(names)]
    unknown = set(names) - {word for stage in chosen for word in (stage.target, stage.name)}
    if unknown:
        print(f"no such stage: {', '.join(sorted(unknown))}", file=sys.stderr)
        return 2
    stages = {stage.name for stage in chosen}
    packages.install(stages)
    if not (os.environ.get("DATABASE_URL") or os.environ.get("REDIS_URL")):
        try:
            SERVERS.folder()  # pytest would hide the progress
        except StartError as error:
            print(error, file=sys.stderr)
            return 1
    if stages & {"unit", "life cycle", "cluster"}:
        try:
            VAULT.folder()
        except StartError as error:
            print(f"{error} These tests are skipped.", file=sys.stderr)
    for name, programs in (("ethereum", ethereum_programs), ("chains", chain_programs)):
        try:
            if name in stages:
                programs.install()
        except StartError as error:
            print(f"{error} These tests are skipped.", file=sys.stderr)
    front = [stage for stage in chosen if not stage.only_computes] or chosen
    with ThreadPoolExecutor(1) as background:
        beside = [background.submit(stage.run, in_background=True) for stage in chosen if stage not in front]
        passed = [stage.run() for stage in front] + [each.result() for each in beside]
    if left_out := [line for line in (packages.left_out(stages), "unit" in stages and vectors.left_out()) if line]:
        print(*left_out, sep="\n")
    return int(not all(passed))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
