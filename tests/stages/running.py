"""Stages as processes, several at a time, because most tests also wait for servers."""

import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Collection, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from cluster.rundir import RunDir
from tests.stages.table import CHECKOUT, Stage, files_of


def usual_jobs() -> int:
    """Return how many stages run at a time. Servers that the user has named serve only one."""
    return 1 if os.environ.get("DATABASE_URL") else min(len(os.sched_getaffinity(0)) + 1, 6)


def run_all(chosen: dict[Stage, Collection[str]], jobs: int, options: Sequence[str]) -> list[str]:
    """Run the tests of each stage's targets. Return the names of the stages that failed. `options` are pytest's."""
    threads = ThreadPoolExecutor(jobs)
    try:
        passed = {stage.name: threads.submit(_run, stage, targets, options) for stage, targets in chosen.items()}
        return [name for name, future in passed.items() if not future.result()]
    finally:
        threads.shutdown(cancel_futures=True)


def _run(stage: Stage, targets: Collection[str], options: Sequence[str]) -> bool:
    """Run a stage, and print its result. Print pytest's whole output if that has more than a list of passed tests."""
    command = [sys.executable, "-m", "pytest", "-q", *(f"--target={target}" for target in targets)]
    # Without cached bytecode, each stage would compile the tests and pytest's plugins again.
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
    begun = time.monotonic()
    with ExitStack() as stack:
        if not stage.real:  # keystores flush each file, which is faster in memory
            run_dir = RunDir(tmpfs=True)
            stack.callback(run_dir.remove)
            if not os.statvfs(run_dir.path).f_flag & os.ST_NOEXEC:  # some tests write programs
                command.append(f"--basetemp={run_dir.path / 'tests'}")
        command += [f"--timeout={1800 if stage.real else 600}", *options, *map(str, files_of(stage))]
        log = stack.enter_context(tempfile.NamedTemporaryFile("a+", prefix=f"vertex-{stage.name}-", errors="replace"))
        code = subprocess.call(command, cwd=CHECKOUT, env=environment, stdout=log, stderr=subprocess.STDOUT)
        log.seek(0)
        output = log.read().strip()
    passed = code in (pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED)
    verdict = f"stage {stage.name}: {'ok' if passed else 'FAILED'} in {time.monotonic() - begun:.0f} s"
    if passed and "\n===" not in output:
        sys.stdout.write(f"{verdict}, {output.splitlines()[-1].partition(' in ')[0]}\n")
    else:
        sys.stdout.write(f"{output}\n{verdict}\n")
    sys.stdout.flush()
    return passed
