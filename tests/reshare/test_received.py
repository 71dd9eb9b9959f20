"""Tests of the policy rules that a joining party receives with its share.

The party can't sign until operators attach a policy to the share. In an earlier version, two new vertices could sign
100 ETH, although the old ones had a limit of 1 ETH a day.
"""

from typing import Any

import pytest

from audit.models import Decision, Event
from keys.models import KeyShare, Policy
from keys.policies import attaching, editing, received_rules
from tests.decided import confirm
from tests.life import Party, Vertex
from tests.reshare.requests import new_parties, reshare
from tests.reshare.test_policies import bind
from vertex.errors import ApiError

pytestmark = pytest.mark.long


def move_key(vertex: Vertex, *, rules: bool, prepared: list[str] | None = None) -> list[Party]:
    """Reshare a key from A, B and C to A, B and D. Return A, B and D with their new shares.

    `rules` gives the key a policy. `prepared` gives D's user a default policy that allows these message prefixes.
    """
    old = vertex.keygen("abc", 2)
    if rules:
        bind(old[0], "message_prefix", prefixes=["00"])
        Policy.objects.update(allows=["reshare"])
    parties = [*old[:2], vertex.party("d")]
    if prepared is not None:
        wanted = {"name": "own", "kind": "message_prefix", "parameters": {"prefixes": prepared}}
        own = [editing.built_in_rule_add(**wanted, actor="admin").id] if prepared else []  # type: ignore[arg-type]
        default = editing.policy_create(name="default", rules=own, actor="admin")
        attaching.user_policy_set(user_id=parties[2].user.id, policy_id=default.id, actor="admin")
    rows = reshare(vertex, parties[:2], parties[2:], 2)
    for row in rows[:2]:
        confirm(row)
    vertex.run()
    made = new_parties(parties, rows)
    assert [party.state for party in made] == ["active"] * 3
    return made


def can_sign(vertex: Vertex, parties: list[Party], message: bytes) -> bool:
    try:
        return [each.state for each in vertex.sign(parties, message, hash_algo="sha256")] == ["done"] * len(parties)
    except ApiError:
        return False


def test_joining_share_can_sign_if_the_key_had_no_rules(vertex: Vertex) -> None:
    _, b, d = move_key(vertex, rules=False)
    assert d.share.received_policies == []
    assert can_sign(vertex, [b, d], b"\1 anything")


def test_joining_share_can_sign_once_its_operators_have_attached_the_rules(vertex: Vertex) -> None:
    _, b, d = move_key(vertex, rules=True)
    assert b.share.received_policies == [], "a party that stays has its own policies"
    [policy] = d.share.received_policies
    assert (policy["name"], [rule["kind"] for rule in policy["rules"]]) == ("message_prefix", ["message_prefix"])
    assert not can_sign(vertex, [b, d], b"\0 allowed by the rules")
    attached = received_rules.received_rules_attach(key_id=d.key_id, actor="admin")
    assert (attached.allows, attached.confirms_deletion) == ([], False), "grants are not received"
    assert can_sign(vertex, [b, d], b"\0 allowed by the rules")
    assert not can_sign(vertex, [b, d], b"\1 refused by the rules")


def test_one_person_cannot_remove_the_received_rules(vertex: Vertex, settings: Any) -> None:
    _, b, d = move_key(vertex, rules=True)
    settings.VERTEX_TWO_PERSON = True
    for policy_id in (None, editing.policy_create(name="empty", rules=[], actor="admin").id):
        with pytest.raises(ApiError, match="two operators must"):
            attaching.key_policy_set(key_id=d.key_id, policy_id=policy_id, actor="admin")
    assert not Decision.objects.filter(kind="policy_of_key").exists()
    assert not can_sign(vertex, [b, d], b"\1 anything")
    settings.VERTEX_TWO_PERSON = False
    attaching.key_policy_set(key_id=d.key_id, policy_id=None, actor="admin")
    assert can_sign(vertex, [b, d], b"\1 anything")
    assert Event.objects.filter(action="policy.detached", subject=str(d.key_id)).exists()
    assert KeyShare.objects.get(id=d.key_id).policy is None


def test_attaching_received_rules_keeps_the_rules_of_the_share(vertex: Vertex) -> None:
    _, _, d = move_key(vertex, rules=True)
    [rule] = Policy.objects.get().rules.all()
    own = editing.built_in_rule_add(name="own", kind="message_prefix", parameters={"prefixes": ["0001"]}, actor="admin")
    before = editing.policy_create(name="before", rules=[own.id], actor="admin")
    KeyShare.objects.filter(id=d.key_id).update(policy=before)
    attached = received_rules.received_rules_attach(key_id=d.key_id, actor="admin")
    prefixes = {tuple(each.parameters["prefixes"]) for each in attached.rules.all()}
    assert prefixes == {("0001",), tuple(rule.parameters["prefixes"])}


@pytest.mark.parametrize(("prepared", "waits"), [([], True), (["01"], True), (["00"], False)])
def test_received_rules_wait_unless_the_share_has_the_same_rules(
    vertex: Vertex, prepared: list[str], waits: bool
) -> None:
    # One person can set an empty default policy. It must not replace the old quorum's rules.
    d = move_key(vertex, rules=True, prepared=prepared)[2]
    assert [policy["name"] for policy in d.share.received_policies] == (["message_prefix"] if waits else [])
