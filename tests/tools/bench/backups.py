"""The CPU time of refreshes with and without automatic backups, alternating between two quorums of one cluster.

A turn counts all processes and servers, minus what the cluster uses when it is idle. Both quorums' turns have the same
tail, in which the files are replaced, because a refresh has late work of its own.
"""

import time
from collections.abc import Iterator, Sequence
from functools import partial

from cluster.cluster import Cluster
from cluster.peers import VertexShare, call, introduce, listed, make_key, new_user, wait_for_names, wait_until
from cluster.vertex import Vertex
from tests.tools.bench import processes
from tests.tools.bench.figures import Figure, say

PARTIES = 6
WITH_FILES, PLAIN = "abc", "def"
# The scheme, the keys that are refreshed one after the other in a turn, and the turns of each quorum.
CASES = (("ecdsa", 8, 2), ("ecdsa", 1, 4))
BAR = 1.1
# Seconds after a turn's last refresh. The reports about cleared memory follow after half a minute, so they fall well
# inside the next turn.
_TAIL = 22.0
_IDLE = 20.0  # seconds


class HalfWithBackups(Cluster):
    """A cluster in which the vertices `WITH_FILES` have a backup directory."""

    def settings_of(self, name: str) -> dict[str, str]:
        if name not in WITH_FILES:
            return {}
        (directory := self.run_dir / f"{name}-backups").mkdir(exist_ok=True)
        key = "09" + "00" * 31  # the base point of X25519, because nobody opens these files
        return {
            "VERTEX_BACKUP": "encrypted",
            "VERTEX_BACKUP_PUBLIC_KEY": key,
            "VERTEX_BACKUP_DIRECTORY": str(directory),
        }


CLUSTER = HalfWithBackups


def measure(cluster: Cluster) -> Iterator[Figure]:
    """Yield the ratio for each case."""
    quorums = {names: [cluster.vertex(name) for name in names] for names in (WITH_FILES, PLAIN)}
    for vertices in quorums.values():
        introduce(cluster, vertices)
    for vertex in quorums[WITH_FILES]:
        wait_until(partial(_approve_backups, vertex), "the decision about backups", every=0.5)
    for scheme, count, turns in CASES:
        keys = {names: _new_keys(vertices, scheme, count) for names, vertices in quorums.items()}
        for names in quorums:
            _turn(cluster, names, scheme, keys[names][:1])  # the first refresh loads code
        idle = _idle_rate()
        spent = dict.fromkeys(quorums, 0.0)
        for number in range(turns):
            for names in (WITH_FILES, PLAIN) if number % 2 else (PLAIN, WITH_FILES):
                cpu, seconds = _turn(cluster, names, scheme, keys[names])
                spent[names] += cpu - idle * seconds
                say(f"{scheme}, {count} at {names}: {cpu:.2f} s of CPU in {seconds:.1f} s, idle {idle * seconds:.2f} s")
        each = {names: 1000 * cpu / (count * turns) for names, cpu in spent.items()}
        more = {"with_ms": each[WITH_FILES], "without_ms": each[PLAIN], "n": count * turns}
        name = f"CPU of an {scheme} refresh with backups, {count} in a row"
        yield Figure(name, spent[WITH_FILES] / spent[PLAIN], "times", BAR, more)


def _approve_backups(vertex: Vertex) -> bool:
    for decision in listed(vertex, "/decisions?kind=automatic_backups"):
        return bool(call(vertex, f"POST /decisions/{decision['decision_id']}/approve", {}))
    return False


def _new_keys(vertices: Sequence[Vertex], scheme: str, count: int) -> list[VertexShare]:
    owners = [new_user(vertex) for vertex in vertices]
    keys = [make_key(vertices, scheme, api_keys=owners) for _ in range(count)]
    for share in (share for shares in keys for share in shares):
        wait_for_names(share)
    return [shares[0] for shares in keys]


def _turn(cluster: Cluster, names: str, scheme: str, keys: Sequence[VertexShare]) -> tuple[float, float]:
    """Refresh keys. Return the cluster's CPU time, and the seconds that this took."""
    directories = [cluster.run_dir / f"{name}-backups" for name in names if name in WITH_FILES]
    prefixes = [key.public_key[:16] for key in keys]
    wait_until(lambda: all(list(path.glob(f"{x}-*")) for path in directories for x in prefixes), "the first files")
    old = [file for path in directories for prefix in prefixes for file in path.glob(f"{prefix}-*")]
    before, begun = _cpu(), time.monotonic()
    for key in keys:
        call(key.vertex, f"POST /{scheme}/refresh", {"key_id": key.public_key}, token=key.api_key)
    time.sleep(_TAIL)
    wait_until(lambda: not any(file.exists() for file in old), "the deletion of the old files")
    return _cpu() - before, time.monotonic() - begun


def _idle_rate() -> float:
    before = _cpu()
    time.sleep(_IDLE)
    return (_cpu() - before) / _IDLE


def _cpu() -> float:
    return sum(process.cpu for process in processes.descendants())
