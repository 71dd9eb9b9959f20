"""The CPU time and memory of a cluster's processes, read from /proc."""

import os
from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path

_TICK, _PAGE = os.sysconf("SC_CLK_TCK"), os.sysconf("SC_PAGE_SIZE")
# Part of the command line of each kind of process.
_KINDS = {
    "server web": "web",
    "celery": "worker",
    "manage.py listen": "listen",
    "server relay": "relay",
    "postgres": "postgres",
    "redis": "redis",
    "valkey": "redis",
}


@dataclass(frozen=True)
class Process:
    """A running process."""

    pid: int
    parent: int
    kind: str
    cpu: float  # seconds, including those of its children that have ended
    memory: int  # resident bytes


def descendants(roots: Collection[int] | None = None) -> list[Process]:
    """Return all processes that this process or its children have started, or only `roots` and theirs."""
    processes = []
    for path in Path("/proc").glob("[0-9]*"):
        try:
            fields = (path / "stat").read_text().rpartition(")")[2].split()
            command = (path / "cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace")
        except OSError:  # the process has ended
            continue
        kind = next((kind for part, kind in _KINDS.items() if part in command), "other")
        cpu, memory = sum(map(int, fields[11:15])) / _TICK, int(fields[21]) * _PAGE
        processes.append(Process(int(path.name), int(fields[1]), kind, cpu, memory))
    found = {os.getpid()} if roots is None else set(roots)
    while more := {process.pid for process in processes if process.parent in found} - found:
        found |= more
    return [process for process in processes if process.pid in found - {os.getpid()}]


def children() -> set[int]:
    """Return the ids of the processes that this process has started itself."""
    return {process.pid for process in descendants() if process.parent == os.getpid()}


def cpu_seconds(pid: int) -> float:
    """Return the CPU time of all threads of one process."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return sum(map(int, fields[11:13])) / _TICK
