"""Stages as processes, several at a time, because most tests also wait for servers."""

import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Collection, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from cluster.process import die_with_parent
from cluster.rundir import RunDir
from tests.logs.collector import Collector
from tests.stages.table import CHECKOUT, Stage, files_of

OK, EMPTY = pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED
SHARED_FOLDER = "STAGES_SHARED_FOLDER"  # the variable with a folder that all stages of one run share


def usual_jobs() -> int:
    """Return how many stages run at a time. Servers that the user has named serve only one."""
    return 1 if os.environ.get("DATABASE_URL") else min(len(os.sched_getaffinity(0)) + 1, 6)


def call(command: Sequence[str], **options: object) -> int:
    """Run a command, and return its exit code. If this process is killed, the command stops as after Ctrl-C."""
    follow_parent = die_with_parent(signal.SIGINT)

    def prepare() -> None:
        signal.signal(signal.SIGINT, signal.SIG_DFL)  # a shell's background jobs ignore it
        follow_parent()

    return subprocess.call(command, preexec_fn=prepare, **options)


def run_all(chosen: dict[Stage, Collection[str]], jobs: int, options: Sequence[str]) -> list[str]:
    """Run the tests of each stage's targets. `options` are pytest's.

    Return the names of the stages that failed, each with the folder that has its output and logs.
    """
    folders = {}

    def run(stage: Stage) -> int:
        folders[stage] = Path(tempfile.mkdtemp(prefix=f"vertex-{stage.name}-"))
        return _run(stage, chosen[stage], options, shared, folders[stage])

    alone = [stage for stage in chosen if stage.heavy and "long" in chosen[stage]]
    together = [stage for stage in chosen if stage not in alone]
    with tempfile.TemporaryDirectory(prefix="vertex-stages-") as shared, ThreadPoolExecutor(jobs) as threads:
        codes = dict(zip(together + alone, [*threads.map(run, together), *map(run, alone)], strict=True))
    # A stage may lack tests only for a later target than its own, or because options have selected none.
    optional = {stage for stage in chosen if options or stage.target not in chosen[stage]}
    if OK not in codes.values():
        optional = set()
    failed = [stage for stage, code in codes.items() if code != OK and not (code == EMPTY and stage in optional)]
    return [stage.name + (f" (see {folders[stage]})" if folders[stage].exists() else "") for stage in failed]


def _run(stage: Stage, targets: Collection[str], options: Sequence[str], shared: str, on_disk: Path) -> int:
    """Run a stage, and return pytest's exit code. Print its whole output if that has failures, skips or warnings.

    The folder `on_disk` stays only after a failure, and then has nothing but the output and the logs.
    """
    command = [sys.executable, "-m", "pytest", "-q", *(f"--target={target}" for target in targets)]
    if stage.name != "fuzz":
        command += ["-p", "no:schemathesis"]  # its import is slow
    # Without cached bytecode, each stage would compile the tests and pytest's plugins again.
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
    environment[SHARED_FOLDER] = shared
    begun = time.monotonic()
    with ExitStack() as stack:
        folder = on_disk
        if not stage.real:  # keystores flush each file, which is faster in memory
            run_dir = RunDir(tmpfs=True)
            stack.callback(run_dir.remove)
            if not os.statvfs(run_dir.path).f_flag & os.ST_NOEXEC:  # some tests write programs
                folder = run_dir.path
        stack.callback(shutil.rmtree, folder / "tests", ignore_errors=True)  # it has keystores and other secrets
        command += [f"--basetemp={folder / 'tests'}", f"--kept-logs={on_disk / 'logs'}"]
        command += [f"--timeout={1800 if stage.real else 600}", *options, *map(str, files_of(stage))]
        log = stack.enter_context((on_disk / "output").open("a+", errors="replace"))
        sys.stdout.write(f"  {stage.name} begins; its output is in {log.name}\n")
        sys.stdout.flush()
        code = call(command, cwd=CHECKOUT, env=environment, stdout=log, stderr=subprocess.STDOUT)
        if code not in (OK, EMPTY, pytest.ExitCode.TESTS_FAILED):
            _keep_all_logs(folder / "tests", on_disk / "logs")
        log.seek(0)
        output = log.read().strip()
    result = {OK: "ok", EMPTY: "empty"}.get(code, "FAILED")
    summary = "".join(re.findall(r"^(.*) in \d+\.\d+s", output, re.MULTILINE)[-1:])
    if result == "FAILED":
        summary += f"; its output and logs stay in {on_disk}"
    else:
        shutil.rmtree(on_disk, ignore_errors=True)
    details = f"{output}\n" if result == "FAILED" or "\n===" in output else ""
    sys.stdout.write(f"{details}stage {stage.name}: {result} in {time.monotonic() - begun:.0f} s, {summary}\n")
    sys.stdout.flush()
    return code


def _keep_all_logs(source: Path, target: Path) -> None:
    """Keep the logs of a stage whose pytest has crashed or was interrupted, and so could not keep them itself."""
    with closing(Collector(target)) as logs:
        logs.add_folder(source)
        logs.keep(source)
