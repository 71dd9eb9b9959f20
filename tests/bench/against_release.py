"""The CPU time of all processes, and the elapsed time, of signatures and reshares, compared with an earlier commit."""

import argparse
import signal
import statistics
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from itertools import count
from pathlib import Path
from typing import NamedTuple

import psycopg

from cluster import peers
from cluster.caller import User, new_room
from cluster.cluster import UNLIMITED
from tests.tools.bench import bulk_moves, reshare, service
from tests.tools.bench.figures import Figure, say
from tests.tools.bench.payments import RULES, check_signature, payment
from tests.tools.bench.rest import Bench
from tests.upgrade.checkout import export, resolve
from tests.upgrade.installation import Installation
from tests.upgrade.releases import RELEASES, release_of

ROUNDS, TURNS = 5, 2
MANY_KEYS = 100
# Each way to sign: its rules, the vertices that are called, its callers, and the signatures of a turn.
WAYS = {
    "a lone signature through one vertex": (RULES, 1, 1, 25),
    "a signature of 32 callers on one key": (RULES, 1, 32, 128),
    "a lone signature in a room": ({}, 2, 1, 25),
    "a lone signature in a room with three rules": (service.RULES, 2, 1, 25),
}
BAR = 1.1
TAIL = 2.0  # seconds after a turn in which `listen` still lists its payments, and the last letters arrive
_NONCES = count()


class Unthrottled(Installation):
    def __init__(self, release, old, folder):
        super().__init__(release, old, folder, parties=4, settings={"VERTEX_RATE": UNLIMITED})


class Turn(NamedTuple):
    """The seconds that one signature or key has cost."""

    cpu: float
    elapsed: float


def _turn(work, items, idle):
    """Measure work on several signatures or keys. The CPU time includes what follows within `TAIL`."""
    elapsed = []

    def work_and_tail():
        begun = time.monotonic()
        work()
        elapsed.append(time.monotonic() - begun)
        time.sleep(TAIL)

    return Turn(sum(reshare.cpu_of(work_and_tail, items, idle).values()), elapsed[0] / items)


def _sign(shares):
    """Sign a new payment. With two shares the calls name a room."""
    body = payment(next(_NONCES)) | {"key_id": shares[0].public_key} | (new_room(2) if len(shares) > 1 else {})
    with ThreadPoolExecutor(2) as threads:
        answers = threads.map(
            lambda share: peers.call(share.vertex, "POST /ecdsa/sign", body, token=share.api_key), shares
        )
        for answer in answers:
            check_signature(shares[0].public_key, body, answer)


def _signing(cluster, idle, rules, called, callers, signatures):
    """Return a function that takes a turn of signatures with a new 2-of-3 key."""
    shares = peers.make_key(cluster.vertices[:3])
    for share in shares if rules else ():
        peers.allow(share, [cluster.vertices[0].name], rules)

    def sign_all():
        with ThreadPoolExecutor(callers) as threads:
            list(threads.map(_sign, [shares[:called]] * signatures))

    _turn(sign_all, signatures, idle)
    return partial(_turn, sign_all, signatures, idle)


def _resharing(cluster, idle, stack):
    """Return a function that reshares a new key in a room, from `existing-party` to `clean`."""
    urls = [vertex.database_url for vertex in cluster.vertices]
    databases = [stack.enter_context(psycopg.connect(url, autocommit=True)) for url in urls]
    bench = Bench([User.at(vertex) for vertex in cluster.vertices], stack.enter_context(ThreadPoolExecutor(4)))

    def reshare_one():
        old = reshare.new_key(bench, databases)
        time.sleep(TAIL)
        return _turn(partial(reshare.replace_party, bench, databases, old), 1, idle)

    reshare_one()
    return reshare_one


def _moving(cluster, idle, number):
    """Return a function that moves this number of new keys there or back, through one vertex."""
    vertices = list(cluster.vertices)
    bulk_moves.move(vertices, bulk_moves.generate(vertices[:3], "ecdsa", 1))
    keys = bulk_moves.generate(vertices[:3], "ecdsa", number)
    time.sleep(TAIL)

    def move_all():
        bulk_moves.move(vertices, keys, poll=reshare.POLL if number == 1 else 1.0)
        vertices[2], vertices[3] = vertices[3], vertices[2]

    return partial(_turn, move_all, number, idle)


def _compare(name, today, release, *, rounds, turns):
    """Show the median ratios of the rounds. The two change places after each turn."""
    say(name)
    order, results = [today, release], []
    for _ in range(rounds):
        results.append({today: [], release: []})
        for _ in range(turns):
            for measure in order:
                results[-1][measure].append(measure())
            order.reverse()
    for field in Turn._fields:
        ours, theirs = (
            [statistics.mean(getattr(turn, field) for turn in result[measure]) for result in results]
            for measure in (today, release)
        )
        ratios = [our / their for our, their in zip(ours, theirs, strict=True)]
        more = {"min": min(ratios), "max": max(ratios), "today ms": 1000 * statistics.median(ours)}
        Figure(f"{field} ratio of {name}", statistics.median(ratios), "", BAR, more).show()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parts = ("reshares", "signatures", "one-key", "moves")
    parser.add_argument("--only", choices=parts, nargs="+", default=parts)
    parser.add_argument("--commit", default=RELEASES[-1].commit, help="default: the last release")
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    arguments = parser.parse_args()
    only, release = arguments.only, release_of(arguments.commit)
    compare = partial(_compare, rounds=arguments.rounds, turns=TURNS)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with tempfile.TemporaryDirectory(prefix="vertex-bench-") as folder, ExitStack() as stack:
        old = export(resolve(arguments.commit), Path(folder, "source"))
        both = [stack.enter_context(Unthrottled(release, old, Path(folder, name))) for name in ("today", "release")]
        both[0].upgrade_relay()
        for name in "abcd":
            both[0].upgrade(name)
        for cluster in both:
            peers.introduce(cluster)
        idle = service.idle_load()
        if "reshares" in only:
            compare("existing-party between peers", *(_resharing(cluster, idle, stack) for cluster in both))
        for name, way in WAYS.items() if "signatures" in only else ():
            compare(name, *(_signing(cluster, idle, *way) for cluster in both))
        if "one-key" in only:
            compare("a move of one key", *(_moving(cluster, idle, 1) for cluster in both))
        if "moves" in only:
            compare(
                f"each of {MANY_KEYS} moved keys", *(_moving(cluster, idle, MANY_KEYS) for cluster in both), turns=1
            )


if __name__ == "__main__":
    main()
