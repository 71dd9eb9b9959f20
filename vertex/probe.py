"""`python -m vertex.probe web|relay|worker|listen [--started]`: exit with 0 if this container's process works.

A worker and `listen` answer no calls. They update a file every few seconds instead, even if Redis is down.

With `--started`, the process must also have reached its servers once (`node.startup`).
"""

import math
import os
import sys
import time
from http.client import HTTPConnection
from pathlib import Path
from tempfile import gettempdir

PORTS = {"web": 8000, "relay": 8900}
TIMEOUT = 5.0  # seconds in which `web` or the relay must answer
FILE = Path(gettempdir()) / "vertex-alive"
STARTED = Path(gettempdir()) / "vertex-started"
STARTED_PATHS = {"web": "/health/started", "relay": "/health/ready"}
INIT_STAT = Path("/proc/1/stat")
LONGEST_SILENCE = 30.0  # seconds without an update after which a process counts as hanging


def touch() -> None:
    """Update the file that shows that this process works."""
    FILE.touch()


def mark_started() -> None:
    """Record that this worker or `listen` has reached its servers."""
    STARTED.write_text(str(_boot_clock()))  # not the file's time, which a step of the wall clock would age


def works(process: str) -> bool:
    """Return whether this container's process answers, or has updated its file within `LONGEST_SILENCE` seconds."""
    return _answers(process, "/health/live") if process in PORTS else _is_updated()


def has_started(process: str) -> bool:
    """Return whether this container's process works, and has reached its servers."""
    if process in PORTS:
        return _answers(process, STARTED_PATHS[process])
    try:
        return works(process) and 0 <= _boot_clock() - float(STARTED.read_text()) < _container_age()
    except (OSError, ValueError):
        return False


def _is_updated() -> bool:
    try:
        # Kubernetes keeps /tmp when it restarts a container, so the file may be from a process that has crashed.
        return time.time() - FILE.stat().st_mtime < min(LONGEST_SILENCE, _container_age())
    except OSError:
        return False


def _answers(process: str, path: str) -> bool:
    try:
        connection = HTTPConnection("127.0.0.1", PORTS[process], timeout=TIMEOUT)
        connection.request("GET", path)
        return connection.getresponse().status == 200
    except OSError:
        return False


def _container_age() -> float:
    """Return the seconds since process 1 started, or infinity if that process is hidden."""
    try:
        ticks = int(INIT_STAT.read_bytes().rpartition(b")")[2].split()[19])  # `starttime` in proc_pid_stat(5)
    except OSError:
        return math.inf
    return _boot_clock() - ticks / os.sysconf("SC_CLK_TCK")


def _boot_clock() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


if __name__ == "__main__":
    check = has_started if "--started" in sys.argv[2:] else works
    sys.exit(0 if check(sys.argv[1]) else 1)
