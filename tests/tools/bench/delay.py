"""The one-way trips between a vertex and a distant relay that 2-of-3 ECDSA requests take, at packet level.

Each request is timed without a delay and with one, in turns. The difference of the medians, divided by the delay, is
the number of trips. A reshare's number is too low if its parties lack a core each, because they then compute during
each other's waits. This needs root and the packages of `cluster.hosts`, and takes about 25 minutes.
"""

import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from itertools import count
from statistics import median
from typing import Any

from cluster.caller import Refused, all_at_once, new_room
from cluster.distant import DistantCluster
from cluster.peers import VertexShare, allow, call, introduce, listed, make_key, wait_for_names, wait_until
from tests.tools.bench.figures import Figure, say
from tests.tools.bench.payments import RULES, check_signature, payment

PARTIES, CLUSTER = 3, DistantCluster
DELAY = 120  # ms, one way, between each vertex and the relay
IDLE, LONG_IDLE = 11.0, 300.0  # seconds without a request
ROUNDS = 3
ROOM, THROUGH, RESHARE = "signature in a room", "signature through one vertex", "existing-party"
BARS = {ROOM: 9, THROUGH: 11, RESHARE: 17}
Request = Callable[[], object]
Preparation = Callable[[], AbstractContextManager[Request]]
Times = Mapping[str, list[float]]  # seconds, by the kind of request


def measure(cluster: DistantCluster) -> Iterator[Figure]:
    """Yield the trips after a short pause, after a long one, and without the shipped sysctl."""
    with ThreadPoolExecutor(PARTIES) as pool:
        requests = Requests(cluster, pool)
        near, far = _timed_in_turns(cluster, requests, (0, DELAY))
        yield from _trips(f"after {IDLE:.0f} s", near, far, BARS)
        later = {name: [_timed(prepare, LONG_IDLE)] for name, prepare in requests.kinds.items()}
        yield from _trips(f"after {LONG_IDLE:.0f} s", near, later, BARS)
        cluster.use_sysctl(False)
        [far] = _timed_in_turns(cluster, requests, [DELAY])
        yield from _trips(f"after {IDLE:.0f} s, without the sysctl", near, far, {})


def _timed_in_turns(cluster: DistantCluster, requests: "Requests", delays: Sequence[int]) -> list[Times]:
    """Return for each delay the seconds of each kind of request. The last delay stays."""
    times = {delay: {name: list[float]() for name in requests.kinds} for delay in delays}
    for _ in range(ROUNDS):
        for delay, by_name in times.items():
            say(f"{delay} ms to the relay")
            cluster.change_delay(delay)
            requests.warm_up()
            for name, prepare in requests.kinds.items():
                by_name[name].append(_timed(prepare, IDLE))
    return list(times.values())


def _timed(prepare: Preparation, idle: float) -> float:
    with prepare() as request:
        time.sleep(idle)
        begun = time.monotonic()
        request()
        seconds = time.monotonic() - begun
    say(f"{seconds:.2f} s after {idle:.0f} idle seconds")
    return seconds


def _trips(when: str, near: Times, far: Times, bars: Mapping[str, int]) -> Iterator[Figure]:
    for name, times in far.items():
        trips = [1000 * (seconds - median(near[name])) / DELAY for seconds in times]
        more = {"min": min(trips), "max": max(trips), "n": len(trips), "s": median(times), "near s": median(near[name])}
        yield Figure(f"{name}, {when}", median(trips), "trips", bars.get(name), more)


class Requests:
    """The requests of three vertices. Each of `kinds` prepares one, and yields the function that makes it."""

    def __init__(self, cluster: DistantCluster, pool: ThreadPoolExecutor) -> None:
        self._vertices, self._pool, self._nonces = cluster.vertices[:PARTIES], pool, count()
        introduce(cluster)
        self._shares = make_key(self._vertices)
        for share in self._shares:
            allow(share, [self._vertices[0].name], RULES)
            wait_for_names(share)
        self.kinds: dict[str, Preparation] = {ROOM: self._in_room, THROUGH: self._through_one, RESHARE: self._reshare}

    def warm_up(self) -> None:
        """Let each vertex sign once on its new connections, as it has in a deployment that is in use."""
        for shares in (self._shares[:2], self._shares[1:]):
            self._sign(shares, new_room(2))

    @contextmanager
    def _in_room(self) -> Iterator[Request]:
        yield partial(self._sign, self._shares[:2], new_room(2))

    @contextmanager
    def _through_one(self) -> Iterator[Request]:
        yield partial(self._sign, self._shares[:1], {"signers": [self._vertices[1].name]})

    def _sign(self, shares: list[VertexShare], more: Mapping[str, object]) -> None:
        fields = payment(next(self._nonces))
        for signature in self._post_all("/ecdsa/sign", shares, {**fields, **more}):
            check_signature(shares[0].public_key, fields, signature)

    @contextmanager
    def _reshare(self) -> Iterator[Request]:
        """Reshare a new key among its holders. Finish that afterwards, because open reshares poll the relay."""
        shares = make_key(self._vertices)
        ids = [call(each.vertex, f"GET /keys/{each.key_id}", token=each.api_key)["keygen_id"] for each in shares]
        quorum = {"keygen_ids": ids, "new_threshold": 2}
        for share in shares:
            call(share.vertex, f"POST /keys/{share.key_id}/approve-reshare", quorum)
        yield partial(self._post_all, "/ecdsa/reshare/existing-party", shares, quorum | new_room(PARTIES))
        for share in shares[:2]:
            wait_until(partial(_confirm, share), "a confirmation", every=0.2)
        wait_until(lambda: all(_reshare_of(share)["clean"] for share in shares), "the end of a reshare", every=0.2)

    def _post_all(self, path: str, shares: list[VertexShare], body: Mapping[str, object]) -> list[Any]:
        calls = [
            partial(call, each.vertex, f"POST {path}", {**body, "key_id": each.key_id}, token=each.api_key)
            for each in shares
        ]
        return all_at_once(self._pool, calls)


def _reshare_of(share: VertexShare) -> Any:
    [line] = [line for line in listed(share.vertex, "/reshares") if line["old_key_id"] == share.key_id]
    return call(share.vertex, f"GET /reshares/{line['reshare_id']}")


def _confirm(share: VertexShare) -> bool:
    """Confirm an old share's deletion. Return False if not all new shares are stored yet."""
    try:
        call(share.vertex, f"POST /reshares/{_reshare_of(share)['reshare_id']}/confirm-deletion", {})
    except Refused as refused:
        if refused.err_type != "deletion_not_ready":
            raise
        return False
    return True
