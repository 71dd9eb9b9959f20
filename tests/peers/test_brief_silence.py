"""Tests of a signature through one vertex that needs a peer which is silent, briefly or for long."""

from datetime import timedelta

import pytest
from django.db.models import F

from keys.models import Operation, ProtocolSession
from keys.sessions.faults import TIMED_OUT, PartyFault
from keys.signing.handler import RELEASED
from peers.letters.kinds import Answer, Reply
from peers.models import Activity, SigningRequest
from peers.signing import replies
from peers.signing.history import BRIEF_SILENCE, RequestStep
from tests.peers.test_generations import key, scene
from tests.peers.test_outages import cheats, end, open_session, refuses, running, silent

__all__ = ["key", "running", "scene"]
pytestmark = pytest.mark.usefixtures("heartbeats")


def ask(key, *, wait=60, **fields):
    """Begin a request as a synchronous one with this wait, and return its operation."""
    operation = Operation.objects.get(id=key.ask(**fields).json()["operation_id"])
    SigningRequest.objects.update(may_wait=False, deadline=F("created_at") + timedelta(seconds=wait))
    return operation


def sweep_after(seconds):
    """Move all stored times into the past, and plan."""
    back = timedelta(seconds=seconds)
    Activity.objects.update(**{name: F(name) - back for name in ("silent_since", "last_contact")})
    for row in SigningRequest.objects.all():
        if "silent_at" in row.history:
            row.history["silent_at"] -= seconds
        times = {name: F(name) - back for name in ("created_at", "began_at", "due_at", "deadline")}
        SigningRequest.objects.filter(pk=row.pk).update(history=row.history, **times)
    replies.sweep()


def seconds_until_its_end(operation):
    """Leave every question unanswered. Return the simulated time, and the request's error."""
    for seconds in range(0, 120, 2):
        sweep_after(2 if seconds else 0)
        operation.refresh_from_db()
        if operation.state != "pending":
            return seconds, operation.result
    raise AssertionError("the request never ends")


def answer_after(seconds):
    """Let b answer the first question after this time."""
    for _ in range(0, seconds, 2):
        sweep_after(2)
    while (row := SigningRequest.objects.get()).history.get("step") != RequestStep.CHECK:
        sweep_after(2)
    replies.record_answer("b", Answer(row.attempt, others=Reply("ready")))


def times_out(peer, **stored):
    end(PartyFault("a message did not arrive", TIMED_OUT), **stored)


@pytest.mark.parametrize("fault", [silent, times_out])
def test_peer_that_returns_gets_one_new_room_and_has_failed_once(key, fault):
    ask(key, signers=["b"])
    fault("b")
    answer_after(12)
    assert (list(open_session().params["peers"]), ProtocolSession.objects.count()) == (["b"], 2)
    assert Activity.objects.get(peer__name="b").invited_failed == 1


def test_long_silence_gives_the_released_error_and_the_next_request_fails_fast(key):
    first = ask(key, signers=["b"])
    silent("b")
    seconds, error = seconds_until_its_end(first)
    assert BRIEF_SILENCE - 8 <= seconds <= BRIEF_SILENCE
    assert (error["err_type"], error["err_code"]) == ("executor_result", "peer_unavailable")
    assert {"name": "b", "outcome": "silent"} in error["peers"]

    sweep_after(12)
    second = ask(key, signers=["b"])
    silent("b")
    seconds, error = seconds_until_its_end(second)
    assert (seconds, error["err_code"]) == (0, "peer_unavailable")

    Activity.objects.update(last_contact=F("silent_since") + timedelta(seconds=1))
    third = ask(key, signers=["b"])
    silent("b")
    assert seconds_until_its_end(third)[0] >= BRIEF_SILENCE - 8


@pytest.mark.parametrize("wait", [4, 15])
def test_request_ends_within_its_wait_and_names_the_peer(key, wait):
    operation = ask(key, signers=["b"], wait=wait)
    silent("b")
    seconds, error = seconds_until_its_end(operation)
    assert wait - 10 < seconds < wait
    assert (error["err_code"], error["peers"][0]["outcome"]) == ("peer_unavailable", "silent")


def test_one_peers_refusal_is_not_final_while_the_other_is_only_silent(key):
    operation = ask(key)
    silent("b")
    sweep_after(0)
    refuses("c")
    seconds, error = seconds_until_its_end(operation)
    assert (seconds > 0, error["err_type"], error["err_code"]) == (True, "policy_validation_failed", "peer_unavailable")


def test_refusal_of_a_needed_peer_is_final_at_once(key):
    operation = ask(key, signers=["b"])
    refuses("b")
    seconds, error = seconds_until_its_end(operation)
    assert (seconds, error.get("err_code")) == (0, None)


def test_silence_after_a_release_is_reported_at_once(key):
    operation = ask(key, signers=["b"])
    times_out("b", round=RELEASED)
    seconds, error = seconds_until_its_end(operation)
    assert (seconds, error["err_type"]) == (0, "may_be_signed")


def rooms_until_its_end(operation, faults, *, ready):
    """Let each peer fail each room by its fault, while those in `ready` answer questions. Return the rooms' peers."""
    rooms = []
    for _ in range(60):
        operation.refresh_from_db()
        if operation.state != "pending":
            return rooms
        row = SigningRequest.objects.get()
        if session := open_session():
            [peer] = session.params["peers"]
            rooms.append(peer)
            faults[peer](peer)
        elif row.history.get("step") == RequestStep.CHECK and row.history["asked"] == [ready]:
            replies.record_answer(ready, Answer(row.attempt, others=Reply("ready")))
        else:
            sweep_after(2.5)
    raise AssertionError("the request never ends")


def test_peer_that_has_failed_gets_no_new_room_while_another_is_silent(key):
    assert rooms_until_its_end(ask(key), {"b": silent, "c": cheats}, ready="c") == ["b", "c"]


@pytest.mark.parametrize("fault", [silent, times_out])
def test_peer_that_says_it_is_ready_and_then_stalls_gets_one_new_room(key, fault):
    operation = ask(key, signers=["b"])
    assert rooms_until_its_end(operation, {"b": fault}, ready="b") == ["b", "b"]
    assert operation.result["err_code"] == "peer_unavailable"
