"""The calls that fail while the schedules of all three vertices refresh many guarded 2-of-3 ECDSA keys."""

import time
from collections.abc import Iterator
from contextlib import closing
from itertools import count

import psycopg

from cluster.bench import queries
from cluster.bench.figures import Figure, quantile, say
from cluster.bench.payments import RULES, check_signature, payment
from cluster.caller import Caller
from cluster.cluster import Cluster
from cluster.peers import allow, call, introduce, make_key, new_user, wait_for_names, wait_until
from cluster.steady import steadily

PARTIES = 3
KEYS, LONE = 100, 20
_DAYS = 30


def measure(cluster: Cluster) -> Iterator[Figure]:
    """Yield the failed calls of a steady caller that prefers keys in a refresh. All keys become due at once."""
    vertices = cluster.vertices[:PARTIES]
    introduce(cluster, vertices)
    say(f"{KEYS} keys are made")
    tokens = [new_user(vertex) for vertex in vertices]
    keys = [make_key(vertices, api_keys=tokens) for _ in range(KEYS)]
    for share in (share for key in keys for share in key):
        wait_for_names(share)
        schedule = {"refresh_every_days": _DAYS, "confirms_refresh": True}
        policy = {"policy_id": allow(share, [vertices[0].name], RULES)}
        call(share.vertex, "POST /admin/policies/set-refresh-schedule", policy | schedule)
    public_keys, nonces = [bytes.fromhex(key[0].public_key) for key in keys], count()
    times: dict[bool, list[float]] = {False: [], True: []}  # by whether the key was in a refresh
    with (
        closing(Caller(vertices[0].url, tokens[0])) as user,
        psycopg.connect(vertices[0].database_url, autocommit=True) as database,
    ):

        def reshared(*states: str) -> list[bytes]:
            return queries.reshared_keys(database, public_keys, states)

        def sign() -> None:
            changing, nonce = reshared("running", "voting", "committed"), next(nonces)
            key = (changing[0] if changing else public_keys[nonce % KEYS]).hex()
            fields, begun = payment(nonce), time.monotonic()
            check_signature(key, fields, user.post("/ecdsa/sign", {"key_id": key, **fields}))
            times[bool(changing)].append(time.monotonic() - begun)

        for _ in range(LONE):
            sign()
        lone, begun = quantile(times[False], 0.5), time.monotonic()
        say("they are refreshed on schedule, while a caller signs")
        with steadily(sign) as calls:
            for vertex in vertices:
                with psycopg.connect(vertex.database_url) as each:
                    queries.age_shares(each, public_keys, _DAYS)
            while (done := len(set(reshared("clean")))) < KEYS:
                wait_until(lambda: len(set(reshared("clean"))) > done, "the next refresh", every=0.5, patience=300)
            calls.wait_for_next()
        seconds, refreshes = time.monotonic() - begun, len(reshared("clean", "complete", "aborted", "superseded"))
    for error in calls.errors[:5]:
        say(f"a call has failed: {error}")
    during = times[False][LONE:] + times[True]
    more = {"calls": len(calls.ends), "with a key in a refresh": len(times[True]), "seconds": seconds}
    more |= {"p50 in lone signatures": quantile(during, 0.5) / lone, "longest": max(during) / lone}
    yield Figure(f"failed calls while {KEYS} keys refresh", len(calls.errors), "", 0, more)
    yield Figure("refreshes of a key with three schedules", refreshes / KEYS, "", 1)
