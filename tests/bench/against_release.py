"""The CPU time of signatures and of moved keys in all processes, compared with that of an earlier commit."""

import argparse
import signal
import statistics
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from itertools import count, cycle
from pathlib import Path

import psycopg

from cluster import peers
from cluster.bench import move, reshare, service
from cluster.bench.figures import Figure, say
from cluster.bench.payments import RULES, check_signature, payment
from cluster.caller import new_room
from cluster.cluster import UNLIMITED
from tests.upgrade.checkout import export, resolve
from tests.upgrade.installation import FourCompanies
from tests.upgrade.releases import RELEASES, release_of

ROUNDS, TURNS = 5, 2
# Each way to sign: its rules, the vertices that are called, its callers, and the signatures of a turn.
WAYS = {
    "a lone signature through one vertex": (RULES, 1, 1, 25),
    "a signature of 32 callers on one key": (RULES, 1, 32, 128),
    "a lone signature in a room": ({}, 2, 1, 25),
    "a lone signature in a room with three rules": (service.RULES, 2, 1, 25),
}
BAR = 1.1
TAIL = 2.0  # seconds after a turn in which `listen` still lists its payments
_NONCES = count()


class Unthrottled(FourCompanies):
    def settings_of(self, name):
        return {"VERTEX_RATE": UNLIMITED}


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
    """Return a function that takes a turn with a new 2-of-3 key, and returns the CPU seconds of one signature."""
    shares = peers.make_key(cluster.vertices[:3])
    for share in shares if rules else ():
        peers.allow(share, [cluster.vertices[0].name], rules)

    def sign_all():
        with ThreadPoolExecutor(callers) as threads:
            list(threads.map(_sign, [shares[:called]] * signatures))
        time.sleep(TAIL)

    sign_all()
    return lambda: sum(reshare.cpu_of(sign_all, signatures, idle).values())


def _moving(cluster, idle, stack):
    """Return a function that moves new keys there or back through one vertex, and returns the CPU seconds of one."""
    urls = [vertex.database_url for vertex in cluster.vertices]
    databases = [stack.enter_context(psycopg.connect(url, autocommit=True)) for url in urls]
    keys, ways = move._generate(cluster, databases), cycle([False, True])
    for shares in keys:
        for share in shares:
            peers.wait_for_names(share)
    through = "--through", cluster.vertices[0].name
    return lambda: sum(move._move_many(cluster, databases, keys, idle, *through, back=next(ways)).values())


def _compare(name, today, release, *, turns):
    """Show the median ratio of the rounds. The two change places after each turn."""
    say(name)
    order, rounds = [today, release], []
    for _ in range(ROUNDS):
        used = dict.fromkeys(order, 0.0)
        for _ in range(turns):
            for measure in order:
                used[measure] += 1000 * measure() / turns
            order.reverse()
        rounds.append(used)
    ratios = [used[today] / used[release] for used in rounds]
    more = {"min": min(ratios), "max": max(ratios), "today ms": statistics.median(used[today] for used in rounds)}
    Figure(f"cpu ratio of {name}", statistics.median(ratios), "", BAR, more).show()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", choices=("signatures", "moves"))
    parser.add_argument("--commit", default=RELEASES[-1].commit, help="default: the last release")
    arguments = parser.parse_args()
    only, release = arguments.only, release_of(arguments.commit)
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
        for name, way in WAYS.items() if only != "moves" else ():
            _compare(name, *(_signing(cluster, idle, *way) for cluster in both), turns=TURNS)
        if only != "signatures":
            moves = (_moving(cluster, idle, stack) for cluster in both)
            _compare(f"each of {move.AT_ONCE} moved keys", *moves, turns=1)


if __name__ == "__main__":
    main()
