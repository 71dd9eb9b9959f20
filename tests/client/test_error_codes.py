"""The client prefers `err_code`, and derives it from the messages of releases that send none."""

import pytest
from vertex_client.answers import Problem
from vertex_client.errors import VertexError

from keys.policies.signed_by import CAUSES
from keys.sessions.faults import TIMED_OUT, WaitEnded
from peers.letters.plan_kinds import Cause
from peers.plans.causes import _CODES, UNCERTAIN, PlanRefusal
from vertex.errors import ApiError

FAILED, POLICY, BAD = "executor_result", "policy_validation_failed", "bad_request_params"
# Parts of messages as the releases word them. Never update these.
RELEASED = [
    (FAILED, "reports it as done", "done_elsewhere"),
    (FAILED, "has gone on without this vertex", "done_elsewhere"),
    (FAILED, ". Others may have finished the move without this vertex", "may_be_done_elsewhere"),
    (FAILED, "cancelled by ", "cancelled"),
    (POLICY, "the request is not signed", "request_signatures_required"),
    (POLICY, "a request signature has expired", "request_signatures_required"),
    (POLICY, "too few of the listed keys have signed the request", "request_signatures_required"),
    (POLICY, "requires signed requests", "signed_requests_unsupported"),
    (FAILED, "the call may go on: see /operations/", "in_progress"),
    (FAILED, "the call was not finished in time, but its work goes on", "in_progress"),
    (FAILED, "did not arrive in time", "timed_out"),
    ("not_ready", "no quorum has signed in time, because", None),
    (BAD, "room_uuid: it is required, because this vertex has no peers", "room_required"),
    (BAD, "parties: add this vertex", "invalid_vertex"),
    (BAD, "of this key belongs to no peer", "invalid_vertex"),
]


@pytest.mark.parametrize(("err_type", "message", "code"), RELEASED)
def test_code_is_derived_from_a_released_message(err_type, message, code):
    assert VertexError(err_type, message).err_code == Problem(err_type, message).err_code == code


def test_retry_key_is_derived_from_a_released_message():
    message = "signing was not finished in time, and goes on: see /operations/1, or use the same Idempotency-Key"
    assert [VertexError("may_be_signed", text).retry_key for text in (message, "a party failed")] == ["same", None]


def test_code_from_the_vertex_wins_over_the_message():
    assert VertexError(FAILED, "cancelled by a", err_code="timed_out").err_code == "timed_out"


def test_code_survives_storage():
    assert ApiError.from_body(WaitEnded("late", TIMED_OUT).body).body["err_code"] == "timed_out"


@pytest.mark.parametrize("cause", ["finished", "went_on", "late", "old_joiner"])
def test_plan_errors_keep_the_words_that_released_clients_match_on(cause):
    err_type, message = _CODES[cause]
    assert VertexError(err_type, message).err_code == PlanRefusal(Cause("a", cause), message).err_code is not None


def test_other_errors_keep_the_words_that_released_clients_match_on():
    assert {VertexError(POLICY, message).err_code for message in CAUSES.values()} == {"request_signatures_required"}
    assert UNCERTAIN == ". Others may have finished the move without this vertex"
