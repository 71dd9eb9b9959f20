"""The memory and the threads that an initiator needs for asynchronous calls that wait for its operators."""

import os
from collections.abc import Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import psycopg

from cluster.bench import queries
from cluster.bench.figures import Figure, say
from cluster.bench.payments import RULES, check_signature, payment
from cluster.bench.rest import until
from cluster.caller import Caller
from cluster.cluster import Cluster
from cluster.peers import VertexShare, allow, call, introduce, make_key
from cluster.vertex import Vertex

USERS, EACH = 10, 100  # a user can have at most 100 calls that wait
MEMORY_BAR = 20.0  # MB
THREADS_BAR = 100  # pools of threads may fill up, but no call may keep one


@dataclass(frozen=True)
class Call:
    """An asynchronous call that has been accepted. `operation` is the path of its outcome."""

    share: VertexShare
    fields: dict[str, str]
    operation: str

    @property
    def state(self) -> str:
        return str(call(self.share.vertex, f"GET {self.operation}", token=self.share.api_key)["state"])


def measure(cluster: Cluster) -> Iterator[Figure]:
    """Yield the growth of the resident memory (RSS) and of the threads of all three processes of an initiator.

    The initiator is a new vertex, because one that has been busy would reuse memory that it has freed.
    Raise RuntimeError if a call doesn't wait, or is not signed after its approval.
    """
    others, initiator = cluster.vertices[:2], cluster.add_vertex()
    for other in others:
        introduce(cluster, [initiator, other])
    shares = [_new_key(initiator, others) for _ in range(USERS)]
    for share in shares:  # let the processes load their code
        _approve(_waiting_calls([share], range(1))[0])
    say(f"{USERS * EACH} calls wait for an approval")
    before = usage_of(initiator)
    calls = _waiting_calls(shares, range(1, EACH + 1))
    after = usage_of(initiator)
    if ended := sum(each.state != "pending" for each in calls):
        raise RuntimeError(f"{ended} calls have ended without an approval")
    _approve(calls[-1])
    for other in others:
        call(other, f"DELETE /peers/{initiator.name}")
    cluster.destroy_vertex(initiator.name)
    for what, unit, bar in (("rss", "MB", MEMORY_BAR), ("threads", "", THREADS_BAR)):
        grown = {process: after[what][process] - was for process, was in before[what].items()}
        more = grown | {"before": sum(before[what].values())}
        yield Figure(f"peers {what} growth, {len(calls)} waiting calls", sum(grown.values()), unit, bar, more)


def _new_key(initiator: Vertex, others: Sequence[Vertex]) -> VertexShare:
    """Make a key of new users, whose signatures need an approval at the initiator. Return the initiator's share."""
    own, *shares = make_key([initiator, *others])
    allow(own, [], RULES | {"operator_approval": {"actions": ["sign"]}})
    for share in shares:
        allow(share, [initiator.name], RULES)
    return own


def _waiting_calls(shares: Sequence[VertexShare], nonces: range) -> list[Call]:
    """Ask for each payment with each key. Return when the peers have answered, and only the approvals are missing."""
    calls = []
    for share in shares:
        with closing(Caller(share.vertex.url, share.api_key)) as user:
            for fields in map(payment, nonces):
                calls.append(Call(share, fields, user.start("/ecdsa/sign", fields | {"key_id": share.key_id})))
    with psycopg.connect(shares[0].vertex.database_url, autocommit=True) as database:
        until(partial(queries.all_requests_wait, database), poll=0.1)
    return calls


def _approve(waiting: Call) -> None:
    """Approve a call, wait for its signature, and verify it."""
    vertex, token = waiting.share.vertex, waiting.share.api_key
    decisions = call(vertex, "GET /decisions?limit=1000", token=token)["results"]
    [found] = [each for each in decisions if each["statement"]["request"]["msg"] == waiting.fields["msg"]]
    call(vertex, f"POST /decisions/{found['decision_id']}/approve", {})
    until(lambda: waiting.state != "pending")
    operation = call(vertex, f"GET {waiting.operation}", token=token)
    if operation["error"] is not None:
        raise RuntimeError(f"an approved call has failed: {operation['error']}")
    check_signature(waiting.share.public_key, waiting.fields, operation["result"])


def usage_of(vertex: Vertex) -> dict[str, dict[str, float]]:
    """Return `rss`, its `peak` (MB) and `threads`, for each of a vertex's processes with the rest of its group."""
    names = {pid: name for name, pid in vertex.pids.items()}
    usage: dict[str, dict[str, float]] = {what: dict.fromkeys(vertex.pids, 0) for what in ("rss", "peak", "threads")}
    for path in Path("/proc").glob("[0-9]*/status"):
        with suppress(ProcessLookupError, FileNotFoundError):  # the process has ended
            if (name := names.get(os.getpgid(int(path.parent.name)))) is None:
                continue
            status = {words[0]: words[1] for words in map(str.split, path.read_text().splitlines()) if len(words) > 1}
            usage["rss"][name] += int(status["VmRSS:"]) * 1024 / 1e6
            usage["peak"][name] += int(status["VmHWM:"]) * 1024 / 1e6
            usage["threads"][name] += int(status["Threads:"])
    return usage
