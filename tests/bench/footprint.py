"""`python -m tests.bench.footprint`: the memory and the CPU time of each process, for docs/reference/performance.md.

Memory is the resident size before the load, and its peak after it. CPU time is that of one signer, or of the relay, for
one 2-of-3 ECDSA signature. The figures of a vertex's processes are means over the three vertices.
"""

import os
import re
import statistics
import tempfile
from collections.abc import Iterator
from pathlib import Path

import uvloop

from cluster.cluster import UNLIMITED, Cluster
from tests.tools.bench.figures import Figure, say
from tests.tools.bench.sustained import LoadTimes, Signers

CLIENTS, SECONDS, SIGNERS = 32, 20.0, 2


def megabytes(pids: list[int], field: str) -> float:
    """Return the mean of a field of /proc/PID/status, such as VmRSS."""
    found = [re.findall(rf"{field}:\s*(\d+) kB", Path(f"/proc/{pid}/status").read_text())[0] for pid in pids]
    return statistics.mean(map(int, found)) * 1024 / 1e6


def cpu_seconds(pids: list[int]) -> float:
    """Return the sum of the processes' user and system time."""
    fields = [Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split() for pid in pids]
    return sum(int(each[11]) + int(each[12]) for each in fields) / os.sysconf("SC_CLK_TCK")


def measure(cluster: Cluster) -> Iterator[Figure]:
    """Yield the CPU time of each process for a signature, with its memory."""
    signers = Signers(cluster.write_description().parent)
    processes = {name: [vertex.pids[name] for vertex in cluster.vertices] for name in ("web", "worker", "listen")}
    assert cluster.relay.child is not None
    processes["relay"] = [cluster.relay.child.pid]
    idle = {name: megabytes(pids, "VmRSS") for name, pids in processes.items()}
    uvloop.run(signers.sign(LoadTimes(), clients=CLIENTS, seconds=SECONDS / 4))
    before, turns = {name: cpu_seconds(pids) for name, pids in processes.items()}, LoadTimes()
    uvloop.run(signers.sign(turns, clients=CLIENTS, seconds=SECONDS))
    for name, pids in processes.items():
        each = (cpu_seconds(pids) - before[name]) / len(turns.signed) / (1 if name == "relay" else SIGNERS)
        more = {"idle MB": idle[name], "peak MB": megabytes(pids, "VmHWM"), "signatures": len(turns.signed)}
        yield Figure(f"CPU of {name} for a signature", 1000 * each, "ms", more=more | {"failed": turns.failed})


if __name__ == "__main__":
    with (
        tempfile.TemporaryDirectory(prefix="vertex-bench-") as folder,
        Cluster(3, Path(folder), settings={"VERTEX_RATE": UNLIMITED}, worker_mode="overwriting", say=say) as running,
    ):
        for figure in measure(running):
            figure.show()
