"""The demo's opening: the REST calls of a reshare, the decisions in the Django admin, and the audit trail.

It follows docs/start/reshare.md.
"""

import json
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import Any

from cluster.caller import Refused, new_room
from cluster.cluster import Cluster
from cluster.demo.account import Account
from cluster.demo.client import names_text, until
from cluster.demo.console import Operator, confirm
from cluster.demo.story import Story, check
from cluster.peers import VertexShare, call, introduce, make_key, new_user

OLD, NEW = ["a", "b", "c"], ["a", "b", "d"]
ROUTES = {
    "a": "POST /ecdsa/reshare/existing-party",
    "b": "POST /ecdsa/reshare/existing-party",
    "c": "POST /ecdsa/reshare/departing-party",
    "d": "POST /ecdsa/reshare/new-party",
}
Shares = Mapping[str, VertexShare]  # by the name of their vertex


def reshare_and_confirm(story: Story, cluster: Cluster) -> None:
    """Make the first four vertices peers, generate a 2-of-3 key, and replace C with D."""
    with story.step("A, B and C generate a 2-of-3 ECDSA key") as show:
        introduce(cluster, [cluster.vertex(name) for name in ROUTES])
        old = dict(zip(OLD, make_key([cluster.vertex(name) for name in OLD], name="Reserve"), strict=True))
        account = Account(old["a"].public_key)
        show(f"public key {account.public_key}")

    with story.step("An API key alone can't reshare: the old holders' operators approve the new quorum") as show:
        d = cluster.vertex("d")
        api_key = new_user(d)
        created = call(d, "GET /ecdsa/create?name=Reserve", token=api_key)
        callers = old | {"d": VertexShare(d, created["key_id"], account.public_key, api_key)}
        body = {"new_threshold": 2, "keygen_ids": [_key(callers[name])["keygen_id"] for name in NEW]}
        for name in OLD:
            refusal = _refusal(old[name], ROUTES[name], body | new_room(len(ROUTES)), "policy_validation_failed")
            Operator(cluster.vertex(name)).approve_next(reason="D replaces C")
            show(f"{refusal}, until its operator approves")

    with story.step("C leaves and D joins: each company calls its own vertex") as show:
        responses = _call_together(callers, ROUTES, body)
        for name, response in responses.items():
            show(f"{name.upper()}: {ROUTES[name]} → {json.dumps(response)}")
        new = {name: replace(callers[name], key_id=responses[name]["key_id"]) for name in NEW}

    with story.step("The new shares can't sign while the deletions are pending") as show:
        show(_refused_signature(account, new["d"], "reshare_not_complete"))

    with story.step("Two of the three old holders confirm the deletion in the Django admin") as show:
        operator = confirm(cluster.vertex("a"), _reshare(old["a"])["reshare_id"])
        until(lambda: all(_reshare(share)["confirmed"] == 1 for share in old.values()), "all have A's vote")
        check(_states(old) == {"retiring"}, "an old share is gone after one confirmation")
        show("A's operator confirms: nothing is erased yet")
        confirm(cluster.vertex("c"), _reshare(old["c"])["reshare_id"])
        until(lambda: _states(old) == {"erased"}, "the old shares are erased")
        show("C's operator confirms: all three old shares are erased")

    with story.step("The audit trail, from A's admin") as show:
        for line in _timeline(operator, old["a"]):
            show(line)

    with story.step("The new quorum signs an Ethereum transaction under the same public key") as show:
        until(lambda: _states(new) == {"active"}, "the new shares are active")
        show(_refused_signature(account, old["c"], "share_erased"))
        signers = dict.fromkeys("ad", "POST /ecdsa/sign")
        signatures = _call_together(new, signers, _payment(account))
        show(f"{names_text(signers)} signed: {account.accept(signatures['d'])}")
        show(f"the public key is still {_key(new['d'])['public_key']}")


def _call_together(shares: Shares, routes: Mapping[str, str], body: dict[str, Any]) -> dict[str, Any]:
    """Call each vertex in `routes` at once, in a new room. Return the responses by vertex."""
    common = body | new_room(len(routes))

    def send(name: str) -> Any:
        share = shares[name]
        return call(share.vertex, routes[name], common | {"key_id": share.key_id}, token=share.api_key)

    with ThreadPoolExecutor(len(routes)) as pool:
        return dict(zip(routes, pool.map(send, routes), strict=True))


def _payment(account: Account) -> dict[str, Any]:
    return {"msg": account.next().encode().hex(), "hash_algo": "keccak256"}


def _refused_signature(account: Account, share: VertexShare, err_type: str) -> str:
    return _refusal(share, "POST /ecdsa/sign", _payment(account) | new_room(2), err_type)


def _refusal(share: VertexShare, route: str, body: dict[str, Any], err_type: str) -> str:
    """Check that a vertex refuses a request about this share, and return a line about it."""
    try:
        call(share.vertex, route, body | {"key_id": share.key_id}, token=share.api_key)
    except Refused as error:
        check(error.err_type == err_type, f"expected {err_type}, got {error}")
        return f"{share.vertex.name.upper()}: {route} → {error.err_type}"
    raise RuntimeError(f"expected {err_type}, but the request succeeded")


def _timeline(operator: Operator, share: VertexShare) -> list[str]:
    def is_finished() -> bool:
        reshare = _reshare(share)
        return reshare["state"] == "clean" and len(reshare["party_names"]) == len(ROUTES)

    until(is_finished, "the vertex has every holder's receipt and name")
    return operator.timeline(_reshare(share)["reshare_id"])


def _key(share: VertexShare) -> Any:
    return call(share.vertex, f"GET /keys/{share.key_id}", token=share.api_key)


def _states(shares: Shares) -> set[str]:
    return {_key(share)["state"] for share in shares.values()}


def _reshare(share: VertexShare) -> Any:
    """Return the only reshare of the share's API user."""
    [listed] = call(share.vertex, "GET /reshares", token=share.api_key)["results"]
    return call(share.vertex, f"GET /reshares/{listed['reshare_id']}", token=share.api_key)
