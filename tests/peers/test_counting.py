"""Tests of the outcome under which a request for a signature is counted."""

from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock
from uuid import uuid4

import pytest
from django.db import transaction
from msgspec.structs import replace

from keys.policies.check import Denied
from keys.sessions.faults import PartyFault
from keys.sessions.rooms import refused_error
from keys.signing.handler import end_of
from keys.signing.outcomes import SIGNER_REFUSED, SIGNER_WAITS, Ending, counting_errors
from mpc.batch import NOT_AGREED
from mpc.errors import Abort
from peers.letters.kinds import Invitation, RequestedSignature
from peers.models import SigningRequest
from peers.signing.counting import count_invited, initiator_ending
from peers.signing.history import History, PeerStatus
from peers.signing.received_invitations import _request_id_of
from peers.signing.replies import _reason_to_end
from vertex import metrics
from vertex.errors import ApiError

POLICY = "policy_validation_failed"
NO_QUORUM, REFUSED, SILENT = ApiError("executor_result", ""), PeerStatus("refused", POLICY), PeerStatus("silent")
IN_A_SESSION = {
    "a signature": (b"signature", "done"),
    "a rule": (Denied(None, None, "no"), "refused"),
    "an approval is missing": (Denied(Mock(action="sign"), None, "wait", uuid4(), waits=True), None),
    "a stop": (ApiError("vertex_stopped", ""), "refused"),
    "another party's rule": (refused_error(POLICY), "refused"),
    "another party's fault": (refused_error("internal_problem"), "failed"),
    "a third signer refuses": (refused_error(SIGNER_REFUSED), "refused"),
    "a third signer waits": (refused_error(SIGNER_WAITS), None),
    "left out by another party": (Abort(NOT_AGREED), "refused"),
    "an invalid signature": (Abort("invalid"), "failed"),
    "a silent party": (PartyFault("", "timed_out"), "failed"),
    "the keystore": (ApiError("not_ready", ""), "failed"),
}
AT_THE_INITIATOR = {
    "signed after a silence": (
        History(asked=["c"], statuses={"b": SILENT}),
        None,
        "done",
        {"b": "failed", "c": "done"},
    ),
    "a peer refuses": (History(statuses={"b": REFUSED}), ApiError(POLICY, ""), "refused", {"b": "refused"}),
    "a stopped peer": (
        History(statuses={"b": PeerStatus("refused", "vertex_stopped")}),
        NO_QUORUM,
        "refused",
        {"b": "refused"},
    ),
    "a broken peer": (
        History(statuses={"b": PeerStatus("refused", "not_ready")}),
        NO_QUORUM,
        "failed",
        {"b": "failed"},
    ),
    "one refuses, one is silent": (
        History(statuses={"b": REFUSED, "c": SILENT}),
        ApiError(POLICY, ""),
        "failed",
        {"b": "refused", "c": "failed"},
    ),
    "to be repeated after approval": (
        History(statuses={"b": PeerStatus("approval")}),
        ApiError(POLICY, "", retry_after=1),
        None,
        {},
    ),
    "never approved": (History(), ApiError(POLICY, "", decision_id=uuid4()), "refused", {}),
    "cancelled": (History(cancelled_by="user:1"), NO_QUORUM, "refused", {}),
    "the relay": (History(local_failure="no relay"), NO_QUORUM, "failed", {}),
    "a share has left": (History(released=True), ApiError("may_be_signed", ""), "failed", {}),
}


def counted(name: str, **labels: str) -> float:
    return metrics.COUNTED.get_sample_value(name, labels) or 0


@pytest.mark.parametrize(("result", "outcome"), IN_A_SESSION.values(), ids=IN_A_SESSION)
def test_outcome_in_a_session(result: Any, outcome: str | None) -> None:
    assert end_of({}, result)[0] == outcome


@pytest.mark.parametrize(("history", "error", "outcome", "signers"), AT_THE_INITIATOR.values(), ids=AT_THE_INITIATOR)
def test_outcome_at_the_initiator(history: History, error: Any, outcome: str | None, signers: dict[str, str]) -> None:
    ending = initiator_ending(SigningRequest(item={}), history, error)
    assert (ending.outcome, ending.signers) == (outcome, signers)


def test_question_of_a_wallet_is_counted_only_if_it_is_refused() -> None:
    row = SigningRequest(item={"only_asks": True})
    assert initiator_ending(row, History(asked=["b"]), None) is None
    assert initiator_ending(row, History(), ApiError(POLICY, "")).outcome == "refused"


def test_request_that_a_peer_repeats_is_counted_once(db: None, django_capture_on_commit_callbacks: Any) -> None:
    peer, first, second = uuid4().hex, uuid4(), uuid4()
    with django_capture_on_commit_callbacks(execute=True):
        for request in (first, first, second, first):
            count_invited(peer, {request: Ending("peers", "refused", caller=peer)})
    assert counted("vertex_peer_signatures_total", peer=peer, role="caller", outcome="refused") == 2


def test_request_is_counted_when_it_is_repeated_after_a_rollback(db: None, django_capture_on_commit_callbacks) -> None:
    peer = uuid4().hex
    endings = {uuid4(): Ending("peers", "refused", caller=peer)}
    with django_capture_on_commit_callbacks(execute=True):
        with transaction.atomic():
            count_invited(peer, endings)
            transaction.set_rollback(True)
        count_invited(peer, endings)
    assert counted("vertex_peer_signatures_total", peer=peer, role="caller", outcome="refused") == 1


@pytest.mark.parametrize(
    ("status", "reason"),
    [
        (REFUSED, SIGNER_REFUSED),
        (PeerStatus("approval"), SIGNER_WAITS),
        (PeerStatus("refused", "not_ready"), "executor_result"),
        (SILENT, "executor_result"),
    ],
)
def test_third_signer_learns_whether_a_peer_has_refused_or_failed(status: PeerStatus, reason: str) -> None:
    history = History(asked=["b", "c"], statuses={"b": replace(status, out=True)})
    assert _reason_to_end([SimpleNamespace(history=history)]) == reason


def test_error_before_a_session_counts_each_request(db: None, django_capture_on_commit_callbacks: Any) -> None:
    before = counted("vertex_signatures_total", way="room", outcome="refused")
    with django_capture_on_commit_callbacks(execute=True), pytest.raises(ApiError), counting_errors("room", 3):
        raise ApiError("vertex_stopped", "")
    assert counted("vertex_signatures_total", way="room", outcome="refused") == before + 3


@pytest.mark.parametrize(
    ("ids", "kept"),
    [
        (["a.1", "a.1"], "a.1"),
        (["a", "b"], ""),
        ([""], ""),
        (["x" * 65], ""),
        (["a\n"], ""),
        (["<b>"], ""),
        (["\0"], ""),
    ],
)
def test_only_a_valid_id_of_a_peer_is_kept(ids: list[str], kept: str) -> None:
    asked = [RequestedSignature(uuid4(), {}, 0, request_id=each) for each in ids]
    assert _request_id_of(Invitation(uuid4(), True, "", "", [], "", asked)) == kept
