"""Response times of a running cluster that is otherwise idle, from the first request to the last answer.

Connections are made beforehand.
"""

import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from statistics import median
from typing import Any, NamedTuple

from cluster.caller import Party, Refused, User, all_at_once, new_room
from cluster.cluster import Cluster
from tests.tools.bench.figures import Figure, of_times, say

PARTIES = 6  # vertices a, b, c hold the old shares of a key; a, b, d, e, f the new ones
BATCH, BATCHES = 100, 7  # measure BATCHES batches of BATCH signatures each
GAIN = 5  # a batch must have this many times the throughput of single calls
DIGEST = {"msg": "00" * 32, "hash_algo": "none"}
POLL = 0.01  # seconds between two requests for a state
PATIENCE = 60.0  # seconds to wait for an expected state
BARS = {"keygen": 16.0, "reshare": 33.0, "pause": 25.0}  # upper limits of their times, in lone signatures
LISTED, READERS, READS = 100, 4, 100  # each of READERS clients requests a list of LISTED keys READS times


def measure(cluster: Cluster, *, runs: int, warm_ups: int) -> Iterator[Figure]:
    """Yield all figures of a cluster of six vertices. The first `warm_ups` runs of each kind don't count."""
    with ThreadPoolExecutor(PARTIES) as pool:
        bench = Bench([User.at(vertex) for vertex in cluster.vertices], pool)
        count = warm_ups + runs
        say(f"over REST: {count} times keygen 2-of-3")
        made = [bench.keygen() for _ in range(count)]
        making, keys = [seconds for seconds, _ in made], [key for _, key in made]
        yield of_times("keygen rest p50 2-of-3", making[warm_ups:])
        say(f"over REST: {count} times sign 2-of-3")
        times = [bench.sign(keys[0][:2]) for _ in range(count)]
        yield of_times("sign rest p50 2-of-3", times[warm_ups:])
        yield of_times("sign rest p95 2-of-3", times[warm_ups:], share=0.95)
        say(f"over REST: {BATCHES} batches of {BATCH} signatures, in turns with single calls")
        yield bench.batches(keys[0][:2])
        say(f"over REST: {count} times reshare 2-of-3 to 3-of-5, confirmed")
        resharing: list[float] = []
        pauses: list[float] = []
        for key in keys:
            seconds, new = bench.reshare(key, bench.prepare_reshare(key))
            resharing.append(seconds)
            pauses.append(bench.pause(key, new))
        yield of_times("reshare rest p50 2-of-3 to 3-of-5", resharing[warm_ups:])
        yield of_times("reshare pause 2-of-3", pauses[warm_ups:])
        for (name, bar), each in zip(BARS.items(), (making, resharing, pauses), strict=True):
            yield Figure(f"{name} in lone signatures", median(each[warm_ups:]) / median(times[warm_ups:]), "", bar)
        say(f"over REST: {READERS * READS} times GET /keys, {LISTED} keys each")
        yield bench.keys()


class NewQuorum(NamedTuple):
    """The parties that stay in a reshare, followed by those that join."""

    parties: list[Party]
    threshold: int

    @property
    def fields(self) -> dict[str, Any]:
        return {"keygen_ids": _ids(self.parties), "new_threshold": self.threshold}


class Bench:
    """The users of six vertices, with the calls that they make together. Measured times are in seconds."""

    def __init__(self, users: list[User], pool: ThreadPoolExecutor, scheme: str = "ecdsa") -> None:
        self._users, self._pool, self._scheme = users, pool, scheme

    def keygen(self) -> tuple[float, list[Party]]:
        """Generate a 2-of-3 key at the first three vertices."""
        parties = [user.create(self._scheme) for user in self._users[:3]]
        body = {"num_parties": 3, "threshold": 2, "others_keygen_ids": _ids(parties), **new_room(3)}
        seconds, _ = self._together([party.calls(f"/{self._scheme}/keygen", body) for party in parties])
        return seconds, parties

    def sign(self, signers: Sequence[Party], signed: Mapping[str, str] = DIGEST) -> float:
        """Make a signature and return how many seconds it took. `signed` are the fields of the signed message.

        Raise RuntimeError if the signers return different signatures.
        """
        body = {**signed, **new_room(len(signers))}
        seconds, answers = self._together([party.calls("/ecdsa/sign", body) for party in signers])
        if any(answer != answers[0] for answer in answers):
            raise RuntimeError("the signers returned different signatures")
        return seconds

    def batches(self, signers: Sequence[Party]) -> Figure:
        """Return how many times as fast a batch is as single calls in a row. Both take turns."""
        turns = [(sum(self.sign(signers) for _ in range(BATCH)), self.batch(signers)) for _ in range(BATCHES)]
        singles, batches = zip(*turns, strict=True)
        gains = [single / batch for single, batch in turns]
        more = {"single s": median(singles), "batch s": median(batches), "min": min(gains), "max": max(gains)}
        return Figure(f"batch rest {BATCH} 2-of-3", median(gains), "", GAIN, more, at_least=True)

    def batch(self, signers: Sequence[Party]) -> float:
        """Make a batch of signatures and return how many seconds it took.

        Raise RuntimeError if a signature fails, or if the signers return different signatures.
        """
        requests = [{"msg": f"{number:064x}", "hash_algo": "sha256"} for number in range(BATCH)]
        body = {"sign_requests": requests, **new_room(len(signers))}
        seconds, answers = self._together([party.calls("/ecdsa/batch-sign", body) for party in signers])
        if any(answer != answers[0] for answer in answers) or not all("Signature" in each for each in answers[0]):
            raise RuntimeError("a request of the batch failed, or the signers returned different signatures")
        return seconds

    def prepare_reshare(self, old: list[Party], threshold: int = 3) -> NewQuorum:
        """Create the joiners' key ids, and let operators approve the new quorum of a key of the first three vertices.

        Two of these stay, one leaves, and all others join.
        """
        new = NewQuorum([*old[:2], *(user.create(self._scheme) for user in self._users[3:])], threshold)
        self._together([partial(_approve, party, new.fields) for party in old])
        return new

    def reshare(self, old: list[Party], new: NewQuorum) -> tuple[float, list[Party]]:
        """Reshare a key. The new shares can't sign yet."""
        roles = {"existing-party": old[:2], "new-party": new.parties[2:], "departing-party": old[2:]}
        body = new.fields | new_room(len(new.parties) + 1)
        seconds, answers = self._together(
            [party.calls(f"/{self._scheme}/reshare/{role}", body) for role, some in roles.items() for party in some]
        )
        answers.pop()  # drop the answer of the leaving party, which has no new share
        pairs = zip(new.parties, answers, strict=True)
        return seconds, [replace(party, key_id=answer["key_id"]) for party, answer in pairs]

    def pause(self, old: list[Party], new: list[Party]) -> float:
        """Confirm a reshare, and return the seconds in which neither the old nor the new quorum could sign.

        The pause begins when the second of three old parties confirms the deletion of its share. It ends with the new
        quorum's first signature.
        """
        signers = new[:3]
        routes = [(party, reshare_of(party)) for party in old]
        for party, route in routes[:2]:
            begun = confirm(party, route)
        for party in signers:
            until(partial(party.is_in, "active"))
        self.sign(signers)
        seconds = time.perf_counter() - begun
        # Wait until the third old share is erased too, so that the cluster is idle again.
        for party, route in routes:
            until(partial(_is_clean, party, route))
        return seconds

    def keys(self) -> Figure:
        """Measure `GET /keys` with several parallel clients: the elapsed time divided by the number of requests.

        The answers are not parsed, because the client's own work would slow the vertex down.
        """
        user = self._users[0]
        while len(user.user.get(f"/keys?limit={LISTED}")["results"]) < LISTED:
            user.create()
        callers = [user.user.on_new_connection() for _ in range(READERS)]
        seconds, _ = self._together([partial(caller.repeat, f"/keys?limit={LISTED}", READS) for caller in callers])
        each = seconds / (READERS * READS)
        return Figure("keys rest per request", 1000 * each, "ms", more={"rps": 1 / each, "keys": LISTED})

    def _together(self, calls: Sequence[Callable[[], Any]]) -> tuple[float, list[Any]]:
        begun = time.perf_counter()
        answers = all_at_once(self._pool, calls)
        return time.perf_counter() - begun, answers


def _ids(parties: Sequence[Party]) -> list[str]:
    return [party.keygen_id for party in parties]


def _approve(party: Party, quorum: Mapping[str, Any]) -> None:
    """Approve a party's new quorum, unless its vertex runs a release that needs no approval and lacks the route."""
    try:
        party.at.admin.post(f"/keys/{party.key_id}/approve-reshare", quorum)
    except Refused as refused:
        if refused.err_type != "not_found":
            raise


def reshare_of(party: Party) -> str:
    """Return the path of the only reshare of a party's key."""
    lines = party.at.user.get("/reshares?limit=1000")["results"]
    [found] = [line["reshare_id"] for line in lines if line["old_key_id"] == party.key_id]
    return f"/reshares/{found}"


def _is_clean(party: Party, route: str) -> bool:
    return bool(party.at.user.get(route)["clean"])


def confirm(party: Party, route: str) -> float:
    """Confirm an old share's deletion as soon as all new shares are stored. Return the time of the request."""
    sent = 0.0

    def confirmed() -> bool:
        nonlocal sent
        sent = time.perf_counter()
        try:
            party.at.admin.post(f"{route}/confirm-deletion", {})
        except Refused as refused:
            if refused.err_type != "deletion_not_ready":
                raise
            return False
        return True

    until(confirmed)
    return sent


def until(holds: Callable[[], bool], *, poll: float = POLL) -> None:
    """Wait until a condition holds, and check it every `poll` seconds. Raise RuntimeError after `PATIENCE` seconds."""
    deadline = time.monotonic() + PATIENCE
    while not holds():
        if time.monotonic() > deadline:
            raise RuntimeError(f"the cluster did not reach the expected state within {PATIENCE:.0f} s")
        time.sleep(poll)
