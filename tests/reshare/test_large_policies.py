"""Tests of reshares and moves of keys whose policies are large, or would not be accepted as new ones."""

import hashlib
import json
from typing import Any

import pytest

from keys import vertex_identity
from keys.models import KeyShare, Policy, Rule
from keys.policies import received_rules
from keys.policies.content import content_of, decode_rules, encode_rules
from reshare.models import Move
from reshare.orders.move_decision import statement_of
from reshare.serializers.moves import MoveSerializer
from reshare.services.move_keys import move_detail, move_request
from tests.keys.policies.written import paying, stored_policy
from tests.life import Party, Vertex
from tests.reshare.moves import approve, ask, stages, wanted
from tests.reshare.requests import reshare
from vertex.errors import ApiError

pytestmark = pytest.mark.check

TOO_LARGE = "too large to"


@pytest.fixture
def key(vertex: Vertex) -> KeyShare:
    return vertex.party("d").share


def give(party: Party, policy: Policy) -> None:
    KeyShare.objects.filter(id=party.key_id).update(policy=policy)


def parameters_of(party: Party) -> list[dict[str, Any]]:
    assert party.share.policy is not None
    return [rule.parameters for rule in party.share.policy.rules.order_by("name")]


def receive(key: KeyShare, *policies: Policy) -> None:
    """Give a key what it receives from old parties that have these policies."""
    sent = [(each.name, encode_rules(KeyShare(user=key.user, policy=each))) for each in policies]
    KeyShare.objects.filter(id=key.id).update(received_policies=decode_rules(sent, key))


def test_different_large_policies_of_two_old_vertices_are_both_attached(vertex: Vertex) -> None:
    old, joining = vertex.keygen("ab", 2, "ed25519"), vertex.party("d", "ed25519")
    for number, party in enumerate(old):  # no key could sign under them, and still none may be dropped
        give(party, stored_policy(party.name, paying(800, 800 * number)))
    reshare(vertex, old, [joining], 2)
    received_rules.received_rules_attach(key_id=joining.key_id, actor="admin")
    assert sorted(parameters_of(joining), key=str) == sorted([paying(800), paying(800, 800)], key=str)


def test_one_person_cannot_attach_received_rules_of_which_some_were_too_large(key: KeyShare) -> None:
    receive(key, stored_policy("small", paying(1)), stored_policy("large", paying(800), paying(800, 1)))
    with pytest.raises(ApiError, match=f'"large".*{TOO_LARGE}.*65,536 bytes'):
        received_rules.received_rules_attach(key_id=key.id, actor="admin")
    key.refresh_from_db()
    assert (key.policy, TOO_LARGE in key.received_policies[1]["missing"]) == (None, True)


def test_stored_rule_that_would_be_refused_as_a_new_one_travels(key: KeyShare) -> None:
    receive(key, stored_policy("\\u0000 is printable", paying(0)))
    attached = received_rules.received_rules_attach(key_id=key.id, actor="admin")
    assert [rule.parameters for rule in attached.rules.all()] == [paying(0)]


def test_policy_that_cannot_be_stored_is_shown_as_unreadable(key: KeyShare) -> None:
    for value in ('"\\u0000"', "1.5", "[" * 20 + "]" * 20):
        sent = f'[{{"name": "p", "rules": [{{"name": "r", "kind": "rate", "parameters": {{"calls": {value}}}}}]}}]'
        assert [policy["name"] for policy in decode_rules([("a", sent.encode())], key)] == [
            "a policy that can't be read"
        ]


def test_move_leaves_out_only_the_key_whose_rules_are_too_large(vertex: Vertex) -> None:
    keys = [vertex.keygen("ab", 2, "ed25519") for _ in range(2)]
    joining = [vertex.party("d", "ed25519") for _ in keys]
    give(keys[0][0], stored_policy("large", paying(800), paying(800, 1)))
    for asking in ([old[0] for old in keys], joining):
        request = [wanted(at, old, [*old, new]) for at, old, new in zip(asking, keys, joining, strict=True)]
        move = approve(ask(asking[0], *request))
        assert stages(move) == ["refused", "waiting"]
        assert TOO_LARGE in move_detail(move)["keys"][0]["reason"]
    assert stages(ask(keys[0][0], wanted(keys[0][0], keys[0], keys[0]))) == ["waiting"], "no rules travel in a refresh"


def test_rule_that_keys_share_is_sent_shown_and_stored_once(vertex: Vertex) -> None:
    old, joining = vertex.keygen("ab", 2, "ed25519"), [vertex.party("d", "ed25519") for _ in range(3)]
    [whole] = content_of(stored_policy("shared", paying(1000)))["rules"]
    digest = hashlib.sha256(json.dumps(paying(1000), sort_keys=True, separators=(",", ":")).encode()).hexdigest()
    repeated = {"name": "again", "kind": "ethereum", "same_as": digest}
    keys: list[dict[str, Any]] = [
        {**wanted(party, old, [*old, party]), "key_id": str(party.key_id), "public_key": "11" * 32}
        | {"policies": [{"name": f"of {party.key_id}", "rules": [rule]}]}
        for party, rule in zip(joining, [whole, repeated, repeated], strict=True)
    ]
    keys[0]["old_threshold"] = 3  # the key that has the rule's text is left out

    def request(some: list[dict[str, Any]]) -> Move:
        return move_request(user=joining[0].user, **MoveSerializer().run_validation({"keys": some}))

    vertex_identity.ensure_node()
    with pytest.raises(ApiError, match="same_as: no rule"):
        request(keys[1:])
    move = request(keys)
    shown = [policy["rules"][0] for policy in statement_of(move, list(move.keys.all()))["policies"]]
    assert [rule.get("parameters") or rule["same_as"] for rule in shown] == [paying(1000), digest]
    assert stages(approve(move)) == ["refused", "waiting", "waiting"]
    assert [parameters_of(party) for party in joining[1:]] == [[paying(1000)]] * 2
    assert Rule.objects.filter(name__startswith="move").count() == 1
