"""Tests of policy checks, of rules that count calls, and of trial checks, which count nothing."""

import json
import threading
from functools import partial
from typing import Any

import pytest
from django.db import transaction

from audit.models import Decision, Event
from keys.models import KeyShare, Rule, RuleCount
from keys.policies import approvals, attaching, counts, editing
from keys.policies.check import Denied, Permit, policy_check, use_permits
from keys.policies.claims import Count
from keys.policies.request import ACTIONS, GuardedCall
from tests.api import Api, error_of
from tests.keys.factories import new_active_key
from tests.keys.policed import SIGN, Fields, bind, decide_waiting_call, passes, policy_of, rule
from tests.life import Vertex, in_parallel, start_blocked


def test_call_must_pass_the_policies_of_both_key_and_user(key: KeyShare) -> None:
    only_sign, only_delete = (rule("allowed_actions", name, actions=[name]) for name in ("sign", "delete"))
    assert passes(key), "without a policy"
    bind(key, only_sign)
    assert (passes(key), passes(key, "delete")) == (True, False)
    default = policy_of(only_delete, name="default")
    attaching.user_policy_set(user_id=key.user_id, policy_id=default.id, actor="admin")
    assert [passes(key, action) for action in ACTIONS] == [False] * len(ACTIONS)
    attaching.key_policy_set(key_id=key.id, policy_id=None, actor="admin")
    key.refresh_from_db()
    assert (passes(key), passes(key, "delete")) == (False, True)


def test_policy_without_rules_allows_every_call(key: KeyShare) -> None:
    bind(key)
    assert passes(key)


def test_rule_in_both_policies_counts_a_call_once(key: KeyShare) -> None:
    rate = rule("rate", calls=2, seconds=86_400)
    bind(key, rate)
    attaching.user_policy_set(user_id=key.user_id, policy_id=policy_of(rate, name="q").id, actor="admin")
    assert [passes(key, msg=bytes([number])) for number in range(3)] == [True, True, False]
    assert RuleCount.objects.get().amount == 2


def test_refused_call_is_not_counted(key: KeyShare) -> None:
    bind(key, rule("rate", calls=2, seconds=86_400), rule("operator_approval"))
    assert not passes(key)
    assert not RuleCount.objects.exists()


def test_counts_are_taken_before_approvals(key: KeyShare, settings: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    # An approval locks the event log. If calls locked log and counters in different orders, they could deadlock.
    settings.VERTEX_TWO_PERSON = False
    first = Rule.objects.create(id="1" + "0" * 31, name="by hand", kind="operator_approval", parameters={})
    last = Rule.objects.create(id="f" + "0" * 31, name="rate", kind="rate", parameters={"calls": 9, "seconds": 86_400})
    bind(key, first, last)
    passes(key)
    decide_waiting_call(approve=True)
    order: list[str] = []
    count, use = counts.use_up, approvals.use_approval
    monkeypatch.setattr(counts, "use_up", lambda *args: order.append("count") or count(*args))
    monkeypatch.setattr(approvals, "use_approval", lambda *args: order.append("approval") or use(*args))
    assert passes(key)
    assert order == ["count", "approval"]


def test_count_continues_after_a_reshare_and_restarts_each_period(key: KeyShare) -> None:
    rate = rule("rate", calls=1, seconds=86_400)
    bind(key, rate)
    assert [passes(key, msg=b"first"), passes(key)] == [True, False]
    fields = {"user": key.user, "identity": key.identity, "scheme": "ecdsa", "public_key": key.public_key}
    successor = KeyShare.objects.create(**fields, policy=key.policy)
    assert not passes(successor), "a reshare must not reset the count"
    RuleCount.objects.update(period=0)
    assert passes(key)


def test_large_counts_are_exact(key: KeyShare) -> None:
    rate, limit = rule("rate", calls=1, seconds=60), 10**40

    def use(amount: int) -> None:
        call = GuardedCall.from_fields(key, "refresh", {})
        counts.use_up([counts.Usage(call, rate, Count(86_400, amount, limit), now=0)])

    use(limit - 1)
    use(1)
    for amount in (1, 2**512):
        with pytest.raises(counts.LimitExceeded, match="exceed the limit"):
            use(amount)


def test_refusal_by_a_limit_names_the_unit_and_the_next_period(key: KeyShare) -> None:
    call, rate = GuardedCall.from_fields(key, "refresh", {}), rule("rate", calls=1, seconds=60)
    for claim, limit, time in (
        (Count(86_400, 5, 5, "wei", subject="wei"), "5 wei a day", "1970-01-03 00:00:00"),
        (Count(60, 2, 2, subject="two"), "2 calls in 60 seconds", "1970-01-02 01:01:00"),
        (Count(60, 1, 1, subject="one"), "1 call in 60 seconds", "1970-01-02 01:01:00"),
    ):
        counts.use_up([counts.Usage(call, rate, claim, now=90_001)])
        with pytest.raises(counts.LimitExceeded) as refused:
            counts.use_up([counts.Usage(call, rate, claim, now=90_001)])
        refused.match(f"limit of {limit};.* {time} UTC$")
    with pytest.raises(counts.LimitExceeded, match=r"5 wei a day;.* UTC \(a note\)$"):
        counts.use_up([counts.Usage(call, rate, Count(86_400, 1, 5, "wei", subject="wei", note="a note"), 90_001)])


def test_call_above_a_whole_limit_is_not_told_to_wait(key: KeyShare) -> None:
    call, rate = GuardedCall.from_fields(key, "refresh", {}), rule("rate", calls=1, seconds=60)
    with pytest.raises(counts.LimitExceeded) as refused:
        counts.use_up([counts.Usage(call, rate, Count(86_400, 6, 5, "wei"), now=90_001)])
    refused.match("5 wei a day .* waiting won't help$")


def test_parallel_calls_do_not_exceed_a_limit(vertex: Vertex) -> None:
    rate = rule("rate", calls=3, seconds=366 * 86_400)
    # Two shares of one key with a policy each, so that the locks of the policies don't make the calls wait.
    shares = [vertex.party(name).share for name in "ab"]
    for name, share in zip("pq", shares, strict=True):
        KeyShare.objects.filter(id=share.id).update(public_key=b"\2" * 33, policy=policy_of(rate, name=name))
        share.refresh_from_db()
    passed: list[bool] = []
    all_checked = threading.Barrier(6, timeout=30)

    def call(number: int, share: KeyShare) -> None:
        permit = policy_check(share=share, action="sign", fields=SIGN | {"msg": bytes([number])})
        all_checked.wait()
        try:
            with transaction.atomic():
                use_permits([permit])
        except Denied:
            passed.append(False)
        else:
            passed.append(True)

    in_parallel([partial(call, *each) for each in enumerate(shares * 3)])
    assert sorted(passed) == [False] * 3 + [True] * 3
    assert RuleCount.objects.get().amount == 3


def test_dry_run_counts_nothing_and_asks_no_operator(key: KeyShare, alice: Api, bob: Api) -> None:
    bind(
        key,
        rule("rate", calls=1, seconds=86_400),
        rule("operator_approval"),
        rule("hash_algorithms", algorithms=["none"]),
    )
    body = {"key_id": str(key.id), "action": "sign", "request": {"msg": "0x00ff", "hash_algo": "SHA256"}}
    for _ in range(2):
        answer = json.loads(alice.call("POST /policies/evaluate", body).content)
        assert {each["rule"]: each["passes"] for each in answer["verdicts"]} == {
            "rate": True,
            "operator_approval": False,
            "hash_algorithms": False,
        }
        assert not answer["passes"]
    assert not Decision.objects.exists()
    assert not RuleCount.objects.exists()
    assert not Event.objects.filter(action="policy.denied").exists()
    assert error_of(bob.call("POST /policies/evaluate", body)) == (400, "key_id_not_exists")


@pytest.mark.parametrize("action", ["export", "backup", "delete"])
def test_dry_run_says_that_operators_must_approve(alice: Api, admin: Api, settings: Any, action: Any) -> None:
    settings.VERTEX_TWO_PERSON, key = False, new_active_key(alice)
    fields = {"export_to": "vtx1" + "11" * 36} if action == "export" else {}
    body = {"key_id": str(key.id), "action": action, "request": fields}
    answer = alice.call("POST /policies/evaluate", body).json()
    assert (answer["passes"], "operators must approve" in answer["awaited_approval"]) == (False, True)
    room = {"room_uuid": "room", "relay_address": None} if action == "export" else {}
    token = str(alice.token).partition("_")[0]
    with pytest.raises(Denied) as denied:
        policy_check(
            share=key, action=action, fields={"key_id": key.id, **fields, **room}, operators=True, api_key=token
        )
    assert admin.call(f"POST /decisions/{denied.value.decision_id}/approve", {}).status_code == 200
    assert alice.call("POST /policies/evaluate", body).json() == {"passes": True, "verdicts": []}


@pytest.mark.parametrize(
    "request_fields",
    [{}, {"msg": 5}, {"msg": "zz"}, {"msg": None}, {"msg": "00", "x": "\0"}, {"msg": "00", "x": "\ud800"}],
    ids=ascii,
)
def test_dry_run_of_an_invalid_request_is_refused(key: KeyShare, alice: Api, request_fields: Fields) -> None:
    bind(key, rule("message_prefix", prefixes=["00"]))
    body = {"key_id": str(key.id), "action": "sign", "request": request_fields}
    assert error_of(alice.call("POST /policies/evaluate", body)) == (400, "bad_request_params")


def test_a_call_is_checked_again_when_it_takes_effect(key: KeyShare) -> None:
    # A call that has waited is checked again, because its time window may have ended or its policy may have changed.

    def refused(permit: Permit) -> str:
        with pytest.raises(Denied) as denied, transaction.atomic():
            use_permits([permit])
        return denied.value.reason

    window = rule("time_window")
    bind(key, window)
    permit = policy_check(share=key, action="sign", fields=SIGN)
    Rule.objects.filter(id=window.id).update(parameters=window.parameters | {"weekdays": []})
    assert "outside the allowed time" in refused(permit)
    window.save()
    editing.policy_rule_add(policy_id=key.policy_id, rule_id=rule("message_prefix", prefixes=["01"]).id, actor="admin")
    assert "message" in refused(permit)


@pytest.mark.parametrize("change", ["a further rule of the key", "the first policy of the user"])
def test_policy_that_changes_while_a_call_takes_effect_is_checked(vertex: Vertex, change: str) -> None:
    share = vertex.party("a").share
    prefix = rule("message_prefix", prefixes=["01"])
    default = policy_of(prefix, name="default")
    if change == "a further rule of the key":
        bind(share, rule("rate", calls=3, seconds=60))
    permit = policy_check(share=share, action="sign", fields=SIGN)
    with transaction.atomic():
        if share.policy_id:
            editing.policy_rule_add(policy_id=share.policy_id, rule_id=prefix.id, actor="admin")
        else:
            attaching.user_policy_set(user_id=share.user_id, policy_id=default.id, actor="admin")
        call = start_blocked(transaction.atomic(lambda: use_permits([permit])))
    with pytest.raises(Denied, match="allowed prefixes"):
        call.result()
