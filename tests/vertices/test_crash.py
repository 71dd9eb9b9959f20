"""Tests of workers that are killed during a reshare. A new worker must replay the protocol and continue the deletion of
old shares.
"""

import time

from cluster.cluster import Cluster
from tests.vertices.outside import (
    Party,
    approve_reshare,
    key_state,
    keygen,
    parallel_map,
    renewed,
    reshare_body,
    reshare_of,
    room,
    sign,
    states,
    until,
    vote,
)


def operation(party: Party, path: str) -> str:
    state: str = party.user.ok(f"GET {path}")["state"]
    return state


def test_reshare_completes_although_workers_are_killed(cluster: Cluster, parties: list[Party]) -> None:
    public = keygen(parties, 2)
    approve_reshare(parties, parties, 3)
    name = room(parties[0], 3)
    begun = parallel_map(
        parties,
        lambda party: party.user.call(
            "POST /ecdsa/reshare/existing-party", reshare_body(party, parties, 3, name), prefer="respond-async"
        ),
    )
    paths = [answer.headers["location"] for answer in begun]
    victim = cluster.vertices[1]
    until(lambda: reshare_of(parties[0])["rid"] is not None, True)
    victim.kill("worker")
    victim.restart("worker")
    until(lambda: [operation(*each) for each in zip(parties, paths, strict=True)], ["done"] * 3)
    keys = [party.user.ok(f"GET {path}")["result"]["key_id"] for party, path in zip(parties, paths, strict=True)]
    new = renewed(parties, keys)
    assert [key_state(party, party.key_id) for party in new] == ["quarantined"] * 3

    vote(parties[0], "confirm-deletion")
    vote(parties[1], "confirm-deletion")
    victim.kill("worker")
    time.sleep(0.2)
    victim.restart("worker")
    until(lambda: states(parties), ["clean"] * 3)
    assert [key_state(party, party.key_id) for party in parties] == ["erased"] * 3
    sign(new)
    assert {party.key["public_key"] for party in new} == {public}
