"""Tests of a pending call through one vertex: what it shows, and its cancellation."""

from datetime import datetime, timedelta
from typing import Any
from unittest.mock import Mock
from uuid import uuid4

import pytest

from audit.models import Decision, Event
from keys.models import KeyShare, Operation, ProtocolSession
from keys.sessions.faults import PartyFault
from keys.users import operator_token_create
from peers.models import SigningRequest
from peers.signing import requests
from peers.signing.history import PeerStatus, RequestStep
from peers.signing.initiator_handler import SILENT, InitiatorHandler
from peers.signing.planning import plan_share
from tests.api import Api, error_of
from tests.peers.waiting import DIGEST, new_key, waiting_batch, waiting_call
from vertex.celery import app

AT_BETA = uuid4()
APPROVAL = {"statuses": {"beta": PeerStatus("approval", out=True)}, "decisions": {"beta": AT_BETA}}
BETA_WAITS = {"name": "beta", "outcome": "approval", "decision_id": str(AT_BETA)}
IN_SESSION = {"step": RequestStep.ROOM, "asked": ["beta"]}


@pytest.fixture
def key(alice: Api) -> KeyShare:
    assert alice.user is not None
    return new_key(alice.user)


def cancel(caller: Api, operation: Operation, body: Any = None) -> Any:
    return caller.call(f"POST /operations/{operation.id}/cancel", body)


def shown(caller: Api, operation: Operation) -> Any:
    return caller.call(f"GET /operations/{operation.id}").json()


def events() -> list[tuple[str, str, str]]:
    found = Event.objects.filter(action="operation.cancelled").order_by("seq")
    return [(event.actor, event.subject, event.data["reason"]) for event in found]


def new_decision(key: KeyShare) -> Decision:
    return Decision.objects.create(kind="call", statement={}, statement_hash=bytes(32), asked_by=f"user:{key.user_id}")


def test_cancelled_call_fails_and_keeps_its_idempotency_key(alice: Api, key: KeyShare) -> None:
    call = waiting_call(key)
    answer = cancel(alice, call, {"reason": "a typo"}).json()
    assert answer["error"] == {
        "err_type": "executor_result",
        "err_code": "cancelled",
        "err_msg": f"cancelled by the API user {alice.user.name}",
    }
    assert answer == shown(alice, call) == cancel(alice, call).json()
    assert (Operation.objects.get().idempotency_key, SigningRequest.objects.count()) == (call.idempotency_key, 0)
    assert events() == [(call.caller, str(call.id), "a typo")]


def test_call_whose_share_has_left_may_be_signed(alice: Api, key: KeyShare) -> None:
    error = cancel(alice, waiting_call(key, released=True)).json()["error"]
    assert (error["err_type"], error["digests"]) == ("may_be_signed", [DIGEST])
    assert "cancelled by the API user " in error["err_msg"]


def test_decisions_end_with_the_last_call_that_waits_for_them(
    alice: Api, key: KeyShare, monkeypatch: pytest.MonkeyPatch, django_capture_on_commit_callbacks: Any
) -> None:
    monkeypatch.setattr(app, "send_task", send := Mock())
    decision, seen = new_decision(key), []
    for call in [waiting_call(key, decision=decision.id, **APPROVAL) for _ in range(2)]:
        with django_capture_on_commit_callbacks(execute=True):
            cancel(alice, call)
        settled = [each.kwargs["args"] for each in send.call_args_list if each.args == (requests.SETTLE_TASK.name,)]
        seen.append((Decision.objects.get().state, settled))
    assert seen == [("proposed", []), ("void", [["beta", [str(AT_BETA)]]])]


def test_request_in_a_session_gets_no_further_attempt(alice: Api, key: KeyShare) -> None:
    call = waiting_call(key, **IN_SESSION)
    assert [cancel(alice, call).json()["state"] for _ in range(2)] == ["pending"] * 2
    session = ProtocolSession(share=key, room=str(call.id), params={"items": [{}, {}], "peers": {}})
    InitiatorHandler().fail_calls(session, PartyFault("late", SILENT))
    SigningRequest.objects.update(due_at=call.created_at - timedelta(minutes=1))
    plan_share(key.id)
    assert shown(alice, call)["error"]["err_msg"] == f"cancelled by the API user {alice.user.name}"
    assert (ProtocolSession.objects.count(), len(events())) == (0, 1)


def test_all_open_requests_of_a_batch_end(alice: Api, key: KeyShare) -> None:
    batch = waiting_batch((key, {}), (new_key(key.user), {"released": True}), (key, APPROVAL))
    errors = [each["Error"]["err_type"] for each in cancel(alice, batch).json()["result"]]
    assert (errors, len(events())) == (["executor_result", "may_be_signed", "executor_result"], 1)


# For each case: the operator's group, the token's scope, and the error.
OPERATORS = {
    "an operator who protects": ("operator", "protect", None),
    "an approver": ("approver", "act", None),
    "a token that reads": ("operator", "read", "access_denied"),
    "a viewer": ("viewer", "act", "you_have_to_be_admin"),
}


@pytest.mark.parametrize(("group", "scope", "error"), OPERATORS.values(), ids=OPERATORS)
def test_operator_needs_the_authority_to_protect(
    key: KeyShare, new_operator: Any, group: str, scope: str, error: str | None
) -> None:
    token = operator_token_create(operator=new_operator("olga", group)[0], actor="system", scope=scope)
    call = waiting_call(key)
    assert cancel(Api(token), call).json().get("err_type") == error
    assert events() == ([] if error else [("operator:olga", str(call.id), "")])


def test_other_calls_are_not_cancelled(alice: Api, bob: Api, admin: Api, key: KeyShare) -> None:
    call = waiting_call(key)
    assert error_of(cancel(bob, call)) == error_of(alice.call("POST /operations/x/cancel")) == (404, "not_found")
    Operation.objects.update(with_peers=False)
    assert error_of(cancel(alice, call)) == (400, "bad_request_params")
    Operation.objects.update(state="done", status=200, result={"signature": "ab" * 64})
    assert [cancel(each, call).json()["result"] for each in (alice, admin)] == [{"signature": "ab" * 64}, None]
    assert events() == []


# For each case: the request's history, and the peer's entry.
WAITS = {
    "an approval": (APPROVAL, BETA_WAITS),
    "an approval that is asked for again": ({"decisions": {"beta": AT_BETA}, **IN_SESSION}, BETA_WAITS),
    "no reply yet": (IN_SESSION, {"name": "beta", "outcome": "silent"}),
    "no attempt yet": ({}, {"name": "beta", "outcome": "not_asked"}),
}


@pytest.mark.parametrize(("history", "peer"), WAITS.values(), ids=WAITS)
def test_pending_call_shows_what_it_waits_for(alice: Api, key: KeyShare, history: Any, peer: Any) -> None:
    answer = shown(alice, waiting_call(key, decision=(own := uuid4()), **history))
    assert (answer["decision_id"], answer["peers"]) == (str(own), [peer])


def test_batch_shows_each_outcome_of_a_peer_once(alice: Api, key: KeyShare) -> None:
    answer = shown(alice, waiting_batch((key, APPROVAL), (key, {}), (new_key(key.user), APPROVAL)))
    assert (answer["peers"], "decision_id" in answer) == ([BETA_WAITS, {"name": "beta", "outcome": "not_asked"}], False)


@pytest.mark.parametrize(("asked", "days"), [(1, 1), (30, 7)])
def test_deadline_is_at_most_a_week_away(alice: Api, key: KeyShare, asked: int, days: int) -> None:
    call = waiting_call(key)
    Operation.objects.update(deadline=call.created_at + timedelta(days=asked))
    [listed] = alice.call("GET /operations").json()["results"]
    assert (listed["deadline"], "peers" in listed) == (shown(alice, call)["deadline"], False)
    assert datetime.fromisoformat(listed["deadline"]) == call.created_at + timedelta(days=days)
