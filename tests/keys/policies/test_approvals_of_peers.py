"""Tests of approvals of peers' calls: the caller that they bind, their number, and how long they stay valid."""

import json
import time
from datetime import UTC, datetime, timedelta
from functools import partial
from threading import Barrier
from typing import Any

import pytest
from django.utils import timezone

from audit import services as audit
from audit.models import Decision, Event
from keys import clock, retention
from keys.models import KeyShare, Rule, RuleCount, WebhookDelivery, WebhookEndpoint
from keys.policies import approvals
from keys.policies.claims import DAY, Approval
from keys.policies.counts import Usage
from keys.policies.request import GuardedCall
from mpc.hashing import TH
from tests.api import Api
from tests.keys.policed import SIGN, decide_waiting_call, rule
from tests.keys.policies.called import allowed, attach, denial, policy_for
from tests.life import in_parallel

HOUR = 3600
CALLERS = ("", "b", "c")


@pytest.fixture
def held(key: KeyShare) -> KeyShare:
    """A key for which the peers b and c may ask, and whose calls an operator must approve."""
    attach(key, policy_for("b", "c", rules=(rule("operator_approval"),)))
    return key


def after(seconds: int) -> int:
    return int(time.time()) + seconds


def move_clock(monkeypatch: pytest.MonkeyPatch, seconds: int) -> None:
    monkeypatch.setattr(clock, "now", lambda: timezone.now() + timedelta(seconds=seconds))


@pytest.mark.parametrize("approved", ["", "b"], ids=["user", "peer"])
def test_approval_and_its_repetitions_are_for_one_caller(held: KeyShare, approved: str) -> None:
    denial(held, approved)
    decide_waiting_call(approve=True)
    others = [each for each in CALLERS if each != approved]
    assert allowed(held, *others, approved, *others, approved) == [approved, approved]


def test_equal_signature_counts_once_for_all_callers(key: KeyShare) -> None:
    attach(key, policy_for("b", "c", rules=(rule("rate", calls=1, seconds=366 * DAY),), waiver=True))
    assert allowed(key, *CALLERS) == list(CALLERS)
    assert RuleCount.objects.get().amount == 1


def test_subject_and_mark_of_a_users_call_are_those_of_a_release(held: KeyShare) -> None:
    call, holding = GuardedCall.from_fields(held, "sign", SIGN), Rule.objects.get()
    assert approvals.subject_of(call, holding) == TH("asked", holding.id.bytes, call.digest).hex()
    mark = TH("counted", holding.id.bytes, held.user_id.bytes, call.signature_id)
    assert Usage(call, holding, Approval(), 0).mark == mark


def test_routes_webhooks_and_events_name_the_peer(held: KeyShare, alice: Api, admin: Api, settings: Any) -> None:
    settings.VERTEX_WEBHOOK_HOSTS = ["hooks.example"]
    WebhookEndpoint.objects.create(user=held.user, url="https://hooks.example/", sealed_secret=b"sealed")
    denial(held, "b")
    (decision,) = json.loads(alice.call("GET /decisions").content)["results"]
    assert (decision["asked_by"], next(iter(decision["statement"].items()))) == ("peer:b", ("peer", "b"))
    assert "peer:b" in WebhookDelivery.objects.get(event="decision.proposed").payload
    (approval,) = json.loads(admin.call("GET /approvals").content)["results"]
    assert admin.call(f"POST /approvals/{approval['approval_id']}/approve", {}).status_code == 200
    assert denial(held, "b") is None
    named = set(Event.objects.filter(actor="peer:b").values_list("action", flat=True))
    assert named == {"policy.denied", "decision.asked", "decision.used"}


def test_refusal_waits_only_while_its_decision_is_open(held: KeyShare, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(approvals, "MAX_OPEN", 1)
    found = [denial(held, "b"), denial(held, "b"), denial(held, "b", msg=b"one too many"), denial(held, "x")]
    decision = decide_waiting_call(approve=False).id
    found.append(denial(held, "b"))
    assert [(each.waits, each.decision_id) for each in found if each is not None] == [
        (True, decision),
        (True, decision),
        (False, None),
        (False, None),
        (False, decision),
    ]


def test_each_caller_has_its_own_number_of_open_decisions(held: KeyShare, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(approvals, "MAX_OPEN", 2)
    for caller in CALLERS:
        for number in range(3):
            denial(held, caller, msg=bytes([number]))
    asked = sorted(Decision.objects.values_list("asked_by", flat=True))
    assert asked == sorted(["peer:b", "peer:c", f"user:{held.user_id}"] * 2)


def test_simultaneous_calls_do_not_exceed_the_number_of_open_decisions(
    transactional_db: None, held: KeyShare, monkeypatch: pytest.MonkeyPatch
) -> None:
    all_have_counted, request = Barrier(3, timeout=60), approvals._ask_operators

    def request_together(*asked: Any) -> None:
        all_have_counted.wait()
        request(*asked)

    monkeypatch.setattr(approvals, "MAX_OPEN", 2)
    monkeypatch.setattr(approvals, "_ask_operators", request_together)
    in_parallel([partial(denial, held, "b", msg=bytes([number])) for number in range(3)])
    assert Decision.objects.count() == Event.objects.filter(action="decision.asked").count() == 2


# The seconds until `not_after` and until the repetition, and whether that passes. The usual life is one hour.
LIVES = {
    "no not_after": (None, 2 * HOUR, False),
    "before not_after": (3 * HOUR, 2 * HOUR, True),
    "after not_after": (3 * HOUR, 4 * HOUR, False),
    "after not_after, within the usual life": (60, HOUR // 2, True),
    "within seven days": (10**30, 6 * DAY, True),
    "after seven days": (10**30, 8 * DAY, False),
}


@pytest.mark.parametrize("case", LIVES)
def test_approval_is_valid_until_not_after_or_for_its_usual_life(
    held: KeyShare, admin: Api, monkeypatch: pytest.MonkeyPatch, case: str
) -> None:
    open_for, repeated_after, passes = LIVES[case]
    denial(held, "b", open_for and after(open_for))
    decide_waiting_call(approve=True)
    move_clock(monkeypatch, repeated_after)
    (approval,) = json.loads(admin.call("GET /approvals").content)["results"]
    assert approval["state"] == ("approved" if passes else "expired")
    assert (denial(held, "b", after(7 * DAY)) is None) is passes, "a repetition can't extend the approval"


def test_approver_sees_not_after_and_a_rejection_ends_as_usual(held: KeyShare, monkeypatch: pytest.MonkeyPatch) -> None:
    denial(held, "b", not_after := after(DAY))
    shown = decide_waiting_call(approve=False).statement["open_until"]
    assert datetime.strptime(shown, "%Y-%m-%d %H:%M:%S UTC").replace(tzinfo=UTC).timestamp() == not_after
    move_clock(monkeypatch, 2 * HOUR)
    again = denial(held, "b", not_after)
    assert again is not None
    assert again.waits


def test_decision_is_kept_until_not_after(held: KeyShare, monkeypatch: pytest.MonkeyPatch, settings: Any) -> None:
    settings.VERTEX_OPERATION_LIFE = HOUR
    for peer, not_after in (("b", after(DAY)), ("c", None)):
        denial(held, peer, not_after)
        decide_waiting_call(approve=True)
    for seconds, kept in ((2 * HOUR, ["peer:b"]), (DAY + HOUR, [])):
        move_clock(monkeypatch, seconds)
        retention.delete_expired()
        assert list(Decision.objects.values_list("asked_by", flat=True)) == kept


def test_caller_withdraws_only_its_own_open_decisions(held: KeyShare) -> None:
    denial(held, "b", msg=b"approved")
    decide_waiting_call(approve=True)
    for peer in ("b", "c"):
        denial(held, peer)
    ids = list(Decision.objects.values_list("id", flat=True))
    denial(held, "b", msg=b"not named")
    assert [audit.withdraw(ids, asked_by="peer:b") for _ in range(2)] == [1, 0]
    states = Decision.objects.order_by("created_at").values_list("state", flat=True)
    assert list(states) == ["taken", "void", "proposed", "proposed"]
