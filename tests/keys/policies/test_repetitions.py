"""Tests that equal signing requests count once for limits, rates and approvals, and that nothing else does."""

import threading
from functools import partial
from typing import Any

import pytest
from Crypto.Hash import keccak
from django.db import transaction
from django.db.models import F

from audit.models import Decision, Event
from keys import retention
from keys.models import ApiUser, CountedRequest, KeyShare, PartyIdentity, Rule, RuleCount
from keys.policies import attaching, editing
from keys.policies.check import Denied, policy_check, use_permits
from keys.policies.dry_runs import explain
from keys.safeguards.stopping import stop
from keys.sessions import worker
from tests.keys.policed import SIGN, Fields, bind, decide_waiting_call, passes, policy_of, rule
from tests.keys.signing.test_batch_signing import request_batch
from tests.life import Vertex, in_parallel
from tests.reshare.requests import new_parties, refresh
from tests.transactions.ethereum_encoding import dynamic
from vertex.errors import ApiError

pytestmark = pytest.mark.check

DAY, YEAR = 86_400, 366 * 86_400
PAYMENT: Fields = {"msg": dynamic(value=6 * 10**17), "hash_algo": "keccak256"}
OTHER_PAYMENT: Fields = {"msg": dynamic(value=6 * 10**17 + 1), "hash_algo": "keccak256"}
BARE: Fields = {"msg": keccak.new(digest_bits=256, data=PAYMENT["msg"]).digest(), "hash_algo": "none"}
RULES: dict[str, Fields] = {
    "ethereum": {"chain_ids": [1], "max_value_per_day": str(10**18)},
    "rate": {"calls": 1, "seconds": YEAR},
    "operator_approval": {},
}
each_kind = pytest.mark.parametrize("kind", RULES)


@pytest.fixture(autouse=True)
def one_operator(settings: Any) -> None:
    settings.VERTEX_TWO_PERSON = False


def pay(key: KeyShare, **changed: Any) -> None:
    """Sign the payment, after an approval if it needs one."""
    if not passes(key, **PAYMENT | changed):
        decide_waiting_call(approve=True)
        assert passes(key, **PAYMENT | changed)


def sibling(key: KeyShare, **changed: Any) -> KeyShare:
    """Return another share with the same public key and policy."""
    same = {name: getattr(key, name) for name in ("user", "identity", "scheme", "public_key", "chain_code", "policy")}
    return KeyShare.objects.create(**same | changed)


def counted() -> int:
    return sum(int(row.amount) for row in RuleCount.objects.all())


def let_pass(seconds: int) -> None:
    CountedRequest.objects.update(ends=F("ends") - seconds)


@each_kind
def test_repetition_passes_and_uses_up_nothing(key: KeyShare, kind: str) -> None:
    bind(key, rule(kind, **RULES[kind]))
    pay(key)
    before = counted(), Decision.objects.count()
    for changed in ({}, {"room_uuid": "another"}, {"derivation_path": ()}, {"extra_data": b"\1"}):
        assert passes(key, **PAYMENT | changed), changed
    assert passes(sibling(key), **PAYMENT), "under the id that a reshare gave the key"
    assert passes(sibling(key, chain_code=b"\1" * 32), **PAYMENT), "without a path, the chain code changes nothing"
    assert [reason for *_, reason in explain(share=key, action="sign", fields=PAYMENT)] == [None]
    assert (counted(), Decision.objects.count()) == before
    assert not passes(key, **OTHER_PAYMENT)


@each_kind
def test_request_for_another_signature_is_no_repetition(key: KeyShare, kind: str) -> None:
    bind(key, rule(kind, **RULES[kind]))
    first = PAYMENT | {"derivation_path": (0, 1)}
    pay(key, **first)
    others = {
        "path": (key, {"derivation_path": (0, 2)}),
        "no path": (key, {"derivation_path": None}),
        "empty tweak": (key, {"tweak": b""}),
        "hash": (key, {"hash_algo": "sha256"}),
        "chain code": (sibling(key, chain_code=b"\1" * 32), {}),
        "scheme": (sibling(key, scheme="bip340"), {}),
    }
    assert [name for name, (share, changed) in others.items() if passes(share, **first | changed)] == []
    assert passes(key, **first)


def test_same_message_under_another_public_key_needs_its_own_approval(key: KeyShare) -> None:
    bind(key, rule("operator_approval"))
    pay(key)
    assert not passes(sibling(key, public_key=b"\3" * 33), **PAYMENT)


@pytest.mark.parametrize(("kind", "shared"), [("rate", True), ("operator_approval", False)])
def test_users_of_one_public_key_share_counts_but_no_approvals(key: KeyShare, kind: str, shared: bool) -> None:
    bind(key, rule(kind, **RULES[kind]))
    pay(key)
    assert passes(sibling(key, user=ApiUser.objects.create(name="eve")), **PAYMENT) is shared


def test_repetition_leaves_the_next_day_its_whole_limit(key: KeyShare) -> None:
    bind(key, rule("ethereum", **RULES["ethereum"]))
    pay(key)
    RuleCount.objects.update(period=F("period") - DAY)
    let_pass(DAY)
    assert [passes(key, **each) for each in (PAYMENT, OTHER_PAYMENT, PAYMENT)] == [True] * 3


@each_kind
def test_repetitions_do_not_extend_the_seven_days(key: KeyShare, kind: str) -> None:
    bind(key, rule(kind, **RULES[kind]))
    pay(key)
    let_pass(7 * DAY - 3600)
    assert passes(key, **PAYMENT)
    assert retention.delete_expired()["counted_requests"] == 0
    let_pass(3600)
    assert not passes(key, **PAYMENT)
    let_pass(1)
    assert retention.delete_expired()["counted_requests"] == 1


def test_request_that_counts_again_begins_seven_new_days(key: KeyShare) -> None:
    bind(key, rule("rate", calls=9, seconds=YEAR))
    pay(key)
    let_pass(7 * DAY)
    assert (passes(key, **PAYMENT), passes(key, **PAYMENT), counted()) == (True, True, 2)


@each_kind
def test_rule_takes_a_request_as_new_that_only_another_rule_has_counted(key: KeyShare, kind: str) -> None:
    bind(key, rule("rate", "earlier", calls=9, seconds=YEAR))
    assert passes(key, **BARE)
    assert passes(key, **PAYMENT)
    assert counted() == 1, "a message and its digest are one request"
    RuleCount.objects.all().delete()  # as after the period, so that nothing is taken over
    editing.policy_rule_add(policy_id=key.policy_id, rule_id=rule(kind, **RULES[kind]).id, actor="admin")
    pay(key, **OTHER_PAYMENT)
    assert not passes(key, **PAYMENT)


@each_kind
def test_request_whose_share_was_never_released_is_not_remembered(key: KeyShare, kind: str) -> None:
    bind(key, rule(kind, **RULES[kind]))
    if kind == "operator_approval":
        passes(key, **PAYMENT)
        decide_waiting_call(approve=True)
    permit = policy_check(share=key, action="sign", fields=PAYMENT)
    with transaction.atomic():
        use_permits([permit])
        transaction.set_rollback(True)
    Decision.objects.update(state="used")
    pay(key, **OTHER_PAYMENT)
    with pytest.raises(Denied), transaction.atomic():
        use_permits([permit])
    assert not passes(key, **PAYMENT)


def test_rules_that_refuse_judge_every_repetition(key: KeyShare) -> None:
    bind(key, rule("rate", **RULES["rate"]))
    pay(key)
    permit = policy_check(share=key, action="sign", fields=PAYMENT)
    refusing = {
        "outside the allowed time": Rule(kind="time_window", parameters=rule("time_window").parameters),
        "allowed recipients": rule("ethereum", chain_ids=[1], recipients=["11" * 20]),
        "approval is missing": Rule(name="server", kind=Rule.EXTERNAL),
    }
    refusing["outside the allowed time"].parameters["weekdays"] = []
    for reason, added in refusing.items():
        added.save()
        key.policy.rules.add(added)
        with pytest.raises(Denied, match=reason), transaction.atomic():
            use_permits([permit])
        key.policy.rules.remove(added)
    assert passes(key, **PAYMENT)


def test_rejection_refuses_a_repetition(key: KeyShare) -> None:
    bind(key, rule("operator_approval"))
    other = sibling(key, identity=PartyIdentity.objects.create(public=bytes(32)))  # a second import
    assert not passes(key, **PAYMENT)
    decide_waiting_call(approve=True)
    assert not passes(other, **PAYMENT)
    assert passes(key, **PAYMENT)
    permit = policy_check(share=other, action="sign", fields=PAYMENT)
    decide_waiting_call(approve=False)
    assert not passes(other, **PAYMENT)
    with pytest.raises(Denied, match="rejected"), transaction.atomic():
        use_permits([permit])


@pytest.mark.parametrize("kind", ["rate", "operator_approval"])
def test_other_actions_count_each_time(key: KeyShare, kind: str) -> None:
    bind(key, rule(kind, **RULES[kind]))
    if not passes(key, "refresh"):
        decide_waiting_call(approve=True)
        assert passes(key, "refresh")
    assert not passes(key, "refresh")


def test_equal_requests_at_the_same_moment_count_once(vertex: Vertex) -> None:
    rate = rule("rate", calls=2, seconds=YEAR)
    # Two shares of one key with a policy each, so that the locks of the policies don't make the calls wait.
    shares = [vertex.party(name).share for name in "ab"]
    for name, share in zip("pq", shares, strict=True):
        KeyShare.objects.filter(id=share.id).update(public_key=b"\2" * 33, policy=policy_of(rate, name=name))
        share.refresh_from_db()
    all_checked, passed = threading.Barrier(4, timeout=60), []

    def call(share: KeyShare, order: int) -> None:
        permits = [policy_check(share=share, action="sign", fields=each) for each in (SIGN, PAYMENT)[::order]]
        all_checked.wait()
        with transaction.atomic():
            use_permits(permits)
        passed.append(share)

    in_parallel([partial(call, share, order) for share in shares for order in (1, -1)])
    assert (len(passed), counted()) == (4, 2)


def test_signature_is_repeated_in_a_batch_with_other_signers_and_after_a_refresh(vertex: Vertex) -> None:
    a, b, c = parties = vertex.keygen("abc", 2, "ed25519")
    only_sign = {"actions": ["sign"]}
    rules = rule("rate", **RULES["rate"], **only_sign), rule("operator_approval", **only_sign)
    policy = policy_of(*rules)
    attaching.key_policy_set(key_id=a.key_id, policy_id=policy.id, actor="admin")
    message = bytes(range(32))
    with pytest.raises(Denied, match="approval"):
        vertex.sign([a, b], message)
    decide_waiting_call(approve=True)

    room = vertex.room(2)
    requests = [{"room_uuid": room, "msg": each} for each in (message, message, b"another")]
    calls = [request_batch(vertex, party, requests) for party in (a, b)]
    in_parallel([lambda: worker.run_next_session("sign")] * 2)
    calls[0].refresh_from_db()
    assert [next(iter(answer)) for answer in calls[0].result] == ["Signature", "Signature", "Error"]
    assert "exceed the limit" in calls[0].result[2]["Error"]["err_msg"]

    assert [call.state for call in vertex.sign([a, c], message)] == ["done"] * 2
    type(policy).objects.update(confirms_deletion=True)
    fresh = new_parties(parties, refresh(vertex, parties))
    assert fresh[0].share.policy_id == policy.id
    assert [call.state for call in vertex.sign(fresh[:2], message)] == ["done"] * 2
    assert (counted(), Event.objects.filter(action="decision.used").count()) == (1, 1)
    stop(actor="admin", reason="test")
    with pytest.raises(ApiError, match="stopped"):
        vertex.sign(fresh[:2], message)
