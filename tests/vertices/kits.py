"""Custodians and recovery kits of a running cluster, made over REST. `cluster.peers` has the conditions."""

from collections.abc import Sequence
from contextlib import closing
from functools import partial
from typing import Any

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey

from cluster.caller import Caller
from cluster.peers import PATIENCE, VertexShare, approve_plan, call, wait_for_names, wait_until
from cluster.vertex import Vertex
from vertex.kits import custodians
from vertex.kits.files import CHALLENGE, blocks_in


def enrol(
    vertices: Sequence[Vertex], name: str, owner: str | None, key: X25519PrivateKey | None = None
) -> X25519PrivateKey:
    """Enrol a custodian at these vertices, and return its key, by default a new one. `owner` None is outside."""
    key = key or X25519PrivateKey.generate()
    public = key.public_key().public_bytes_raw()
    body = {"public_key": custodians.public_text(public)}
    for vertex in vertices:
        [sealed] = blocks_in(call(vertex, "POST /custodian-challenges", body)["challenge"], CHALLENGE, "the challenge")
        proof = {"fingerprint": custodians.fingerprint(public), "code": custodians.answer(key, sealed)}
        call(vertex, "POST /custodians", {"name": name, "owner": owner, **body, **proof})
    return key


def enrol_one_each(vertices: Sequence[Vertex]) -> dict[str, X25519PrivateKey]:
    """Enrol the custodian `safe-<name>` for each of these peers, at all of them. Return the keys by vertex."""
    return {vertex.name: enrol(vertices, f"safe-{vertex.name}", vertex.name) for vertex in vertices}


def make_kits(shares: Sequence[VertexShare], deciding: Sequence[Vertex], **fields: Any) -> str:
    """Ask for kits of one user's shares, approve them at these vertices, and return the downloaded file's text.

    `fields` are those of `POST /kits`. Raise RuntimeError unless each key gets its kit.
    """
    for share in shares:
        wait_for_names(share)
    terms = {"accept_kit_risk": fields.get("accept_kit_risk", False)}
    with closing(Caller(shares[0].vertex.url, shares[0].api_key)) as user:
        begun = user.call("POST", "/kits", {"key_ids": [each.public_key for each in shares], **fields}, expected=202)
        operation = partial(user.get, f"/operations/{begun['operation_id']}")

        def is_decided(vertex: Vertex, plan_id: str) -> bool:
            return approve_plan(vertex, plan_id, **terms) or operation()["state"] != "pending"

        for plan_id in begun["plan_ids"]:
            for vertex in deciding:
                wait_until(partial(is_decided, vertex, plan_id), f"the decision at {vertex.name}", every=0.2)
        wait_until(
            lambda: operation()["state"] != "pending", "the kits", every=0.2, patience=PATIENCE * (1 + len(shares))
        )
        if fault := operation()["error"] or operation()["result"]["failed"]:
            raise RuntimeError(f"a kit has failed: {fault}")
        return "".join(user.get(f"/kit-files/download?plan_id={plan_id}") for plan_id in begun["plan_ids"])
