"""Tests of how the client fits a move into requests."""

import json
from typing import Any

import httpx
import pytest
from vertex_client import AsyncQuorum, Key, Share
from vertex_client.answers import NewKey
from vertex_client.quorum.moving import MoveProgress, _Plan

from tests.client.vertices import Cluster, Memory, ok, refusal
from tests.keys.policies.written import paying

LINE = {"state": "waiting", "decision_id": "d", "vertices": {}, "approved_at": None}
SHARED = [{"name": "shared", "kind": "ethereum", "parameters": paying(1000)}]


def ask(count: int, rules: list[Any], *, limit: int = 2_097_152) -> tuple[list[Any], list[str]]:
    """Ask for a move from `a` to `d`. Return the requests that `d` has accepted, and the keys that have failed."""
    accepted: list[Any] = []

    def answer(request: httpx.Request) -> httpx.Response:
        if request.url.path == "/party-list":
            return ok({"party_list": "signed"})
        if request.method == "GET":
            return ok({"results": [], "next": None})
        keys = json.loads(request.content)["keys"]
        if "policies" in keys[0]:
            if len(request.content) > limit:
                return refusal(413, "bad_request_params")
            accepted.append(keys)
        moved = {"keygen_ids": [], "stage": "waiting", "rid": None, "waits_for": [], "reason": None}
        facts = {"policies": [{"name": "p", "rules": rules}]}
        listed = [moved | {"key_id": key["key_id"], "public_key": key["key_id"], "facts": facts} for key in keys]
        return ok(LINE | {"move_id": "m", "created_at": "2026-11-25T12:00:00Z", "stages": {}, "keys": listed})

    def plan(name: str) -> _Plan:
        key = Key("ecdsa", name, 2, (Share("a", name, "id-a", "active"),), ("id-a", "id-c"))
        return _Plan(key, "ad", {"d": NewKey(name, "id-d")}, {"a": name, "d": name}, {"a": "id-a", "d": "id-d"})

    async def work(quorum: AsyncQuorum) -> None:
        await quorum._ask([plan(str(number)) for number in range(count)], "d", (), failures)

    failures: dict[str, str] = {}
    cluster = Cluster()
    cluster.memories = {name: Memory(answer) for name in "ad"}
    cluster.run(work)
    return accepted, sorted(failures)


def rules_in(keys: list[Any]) -> list[Any]:
    return [rule for key in keys for policy in key["policies"] for rule in policy["rules"]]


def test_keys_that_share_a_large_rule_need_one_request() -> None:
    [keys], failed = ask(50, SHARED)
    first, *others = rules_in(keys)
    assert ([first], len(others), len({rule["same_as"] for rule in others}), failed) == (SHARED, 49, 1, [])


def test_key_whose_request_is_too_large_alone_is_a_failure() -> None:
    assert ask(2, SHARED, limit=10_000) == ([], ["0", "1"])


def test_policy_of_more_than_100_rules_is_sent_in_parts() -> None:
    rules = [{"name": str(number), "kind": "operator_approval", "parameters": {}} for number in range(101)]
    [keys], _ = ask(1, rules)
    assert ([len(policy["rules"]) for policy in keys[0]["policies"]], rules_in(keys)) == ([100, 1], rules)


def test_key_that_the_joining_vertex_refuses_to_create_is_a_failure() -> None:
    async def move(quorum: AsyncQuorum) -> list[MoveProgress]:
        shares = tuple(Share(name, "k", f"id-{name}", "active") for name in "ac")
        return [each async for each in quorum.move([Key("ed25519", "11", 2, shares, ("id-a", "id-c"))], "c", "d")]

    joining = {"/moves": {"results": [], "next": None}, "/ed25519/create": refusal(400, "bad_request_params")}
    last = Cluster(a={}, c={}, d=joining).run(move)[-1]
    assert (last.stages, "d: bad_request_params" in last.failures["11"]) == ({"failed": 1}, True)


def test_grants_as_a_mapping_are_refused_before_they_are_sent() -> None:
    vertex = Memory([ok({"policy_id": "p"})])
    with pytest.raises(TypeError, match="allows must be a list"):
        vertex.client().create_policy("p", allows={"export": False})  # type: ignore[arg-type]
    assert not vertex.requests
