"""`python -m tests.stages [test|check|drill|NAME…]`: runs the tests of a make target, or single stages such as `unit`.
Without arguments, it runs all stages.

Every test belongs to exactly one stage. Each stage prints the time that it took, and its budget: the expected time in
CI. With VERTEX_CI=1 a stage fails if it takes more than twice its budget, or if a test is skipped (tests/conftest.py).
"""

import os
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path

from tests import packages

CHECKOUT = Path(__file__).resolve().parent.parent


@dataclass(frozen=True, slots=True)
class Stage:
    """Tests that one call of pytest runs: those in `path` (below tests/). `budget` is the expected time in seconds."""

    target: str
    name: str
    budget: float
    path: str
    arguments: tuple[str, ...] = ()

    def run(self) -> int:
        """Run the tests below `path`, except those that have a stage of their own. Return pytest's exit code."""
        within = [stage.path for stage in STAGES if stage.path.startswith(f"{self.path}/".lstrip("/"))]
        ignored = [f"--ignore=tests/{path}" for path in within if path]
        command = [sys.executable, "-m", "pytest", "-q", *self.arguments, *ignored, f"tests/{self.path}"]
        return subprocess.run(command, cwd=CHECKOUT, check=False).returncode


STAGES = (
    Stage("test", "unit", 300, "", ("-n", "2", "--dist=worksteal")),
    Stage("test", "end-to-end", 100, "end_to_end", ("--timeout=300",)),
    Stage("check", "life cycle", 185, "reshare", ("-n", "2", "--dist=worksteal")),
    Stage("check", "attacks", 100, "mpc/attacks/test_table.py", ("-n", "2")),
    Stage("check", "model", 130, "reshare/model", ("-n", "2", "--timeout=300")),
    Stage("check", "cluster", 800, "cluster", ("--timeout=300",)),
    Stage("check", "faults", 190, "faults", ("--timeout=900",)),
    Stage("check", "fuzz", 160, "fuzz", ("--timeout=300",)),
    Stage("check", "image", 235, "image", ("--timeout=900",)),
    Stage("drill", "drill", 600, "drill", ("--timeout=900",)),
)


def main(names: list[str]) -> int:
    strict = os.environ.get("VERTEX_CI") == "1"
    chosen = [stage for stage in STAGES if not names or {stage.target, stage.name} & set(names)]
    unknown = set(names) - {word for stage in chosen for word in (stage.target, stage.name)}
    if unknown:
        print(f"no such stage: {', '.join(sorted(unknown))}", file=sys.stderr)
        return 2
    stages = {stage.name for stage in chosen}
    packages.install(stages)
    failed = False
    for stage in chosen:
        begun = time.monotonic()
        code = stage.run()
        taken = time.monotonic() - begun
        late = strict and taken > 2 * stage.budget
        verdict = "failed" if code else "too slow" if late else "ok"
        print(f"stage {stage.name}: {verdict} in {taken:.0f} s (budget {stage.budget:.0f} s)", flush=True)
        failed |= bool(code) or late
    if line := packages.left_out(stages):
        print(line)
    return int(failed)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
