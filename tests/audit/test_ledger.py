"""Tests of the operators' decisions to delete old shares: who may decide, approval by two people, and that a decision
is stored completely or not at all.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import timedelta
from typing import Any
from unittest.mock import Mock
from uuid import uuid4

import pytest
from django.contrib.auth import get_user_model
from django.contrib.auth.models import Permission
from django.db import IntegrityError, transaction
from django.dispatch import Signal
from django.utils import timezone
from pytest_django import Settings

from audit import selectors, signals
from audit import services as audit
from audit.models import Decision, Deletion, Event
from audit.services import (
    OperatorAnswer,
    decide,
    deletion_confirm,
    deletion_mark,
    deletion_ready,
    open_proposal,
    statement_hash,
)
from tests.audit.shown import PARTIES, RID, open_deletion, ready_deletion, statement
from vertex.errors import ApiError

pytestmark = pytest.mark.django_db
EXPORTS = [{"time": "2026-01-02T03:04:05+00:00", "caller": "user:x", "kind": "plaintext"}]


@pytest.fixture(autouse=True)
def operators(db: None) -> None:
    rights = {
        "olga": ["propose_deletion"],
        "otto": ["propose_deletion"],
        "anna": ["propose_deletion", "approve_deletion"],
        "arno": ["propose_deletion", "approve_deletion"],
        "vera": ["view_deletion"],
    }
    for username, codenames in rights.items():
        operator = get_user_model().objects.create_user(username=username)
        operator.user_permissions.set(Permission.objects.filter(codename__in=codenames))


@pytest.fixture
def two_person(settings: Settings) -> None:
    settings.VERTEX_TWO_PERSON = True


@pytest.fixture
def one_person(settings: Settings) -> None:
    settings.VERTEX_TWO_PERSON = False


def current_hash(deletion: Deletion) -> bytes:
    return statement_hash(Deletion.objects.get(pk=deletion.pk).statement)


def confirm(deletion: Deletion, actor: str, **changes: Any) -> Deletion:
    """Confirm the deletion of an old share as an operator does at the console. `changes` replace fields of the
    submitted form.
    """
    fields: dict[str, Any] = {
        "reason": "planned",
        "statement_hash": current_hash(deletion),
        "in_person": True,
        "acknowledged": False,
    }
    decide(kind="deletion", subject=str(deletion.pk), answer=OperatorAnswer(actor, **(fields | changes)))
    deletion.refresh_from_db()
    return deletion


def reject(deletion: Deletion, actor: str, reason: str = "") -> Deletion:
    audit.reject(kind="deletion", subject=str(deletion.pk), answer=OperatorAnswer(actor, reason))
    deletion.refresh_from_db()
    return deletion


def proposed_by(deletion: Deletion) -> str | None:
    proposal = open_proposal(kind="deletion", subject=str(deletion.pk))
    return proposal.proposed_by if proposal is not None else None


def actions() -> list[str]:
    return list(Event.objects.order_by("seq").values_list("action", flat=True))


@contextmanager
def receiving(signal: Signal, receiver: Callable[..., None]) -> Iterator[None]:
    signal.connect(receiver, weak=False)
    try:
        yield
    finally:
        signal.disconnect(receiver)


@contextmanager
def assert_refused(err_type: str, deletion: Deletion) -> Iterator[None]:
    """Assert that the `with` block raises this type of error, and changes neither the deletion nor the event log."""
    before = Deletion.objects.filter(pk=deletion.pk).values().get(), actions()
    with pytest.raises(ApiError) as caught:
        yield
    assert caught.value.err_type == err_type
    assert (Deletion.objects.filter(pk=deletion.pk).values().get(), actions()) == before


# Tests of vertices where two people must decide about each deletion.


@pytest.mark.usefixtures("two_person")
@pytest.mark.parametrize(
    ("owner", "first", "second", "outcome"),
    [
        pytest.param(None, "operator:olga", "operator:anna", "confirmed", id="operator, then approver"),
        pytest.param(None, "operator:anna", "operator:arno", "confirmed", id="approver, then approver"),
        pytest.param("olga", "operator:olga", "operator:anna", "confirmed", id="the owner may propose"),
        pytest.param(None, "operator:olga", "operator:olga", "refused", id="the same operator twice"),
        pytest.param(None, "operator:anna", "operator:anna", "pending", id="the same approver twice"),
        pytest.param(None, "operator:olga", "operator:otto", "refused", id="the second operator may not approve"),
        pytest.param("anna", "operator:olga", "operator:anna", "refused", id="the owner may not approve"),
        pytest.param(None, "operator:olga", "operator:vera", "refused", id="viewer may not approve"),
        pytest.param(None, "operator:olga", "operator:nobody", "refused", id="unknown operator"),
        pytest.param(None, "operator:olga", "admin", "refused", id="admin token may not approve"),
    ],
)
def test_deletion_needs_a_second_operator_who_may_approve(
    owner: str | None, first: str, second: str, outcome: str
) -> None:
    deletion = ready_deletion(owner=owner)
    proposed = confirm(deletion, first)
    assert (proposed.state, proposed_by(deletion), proposed.decided_by) == ("pending", first, None)
    assert actions() == ["decision.proposed"]
    if outcome == "confirmed":
        decided = confirm(deletion, second)
        assert (decided.state, decided.decided_by) == ("confirmed", second)
        assert actions() == ["decision.proposed", "decision.taken", "deletion.confirmed"]
        assert Event.objects.get(action="deletion.confirmed").data["proposed_by"] == first
    elif outcome == "pending":  # she has no password, so her first answer only counts as a proposal
        again = confirm(deletion, second)
        assert (again.state, proposed_by(deletion), again.decided_by) == ("pending", first, None)
    else:
        with assert_refused("policy_validation_failed", deletion):
            confirm(deletion, second)


@pytest.mark.usefixtures("two_person")
@pytest.mark.parametrize("actor", ["operator:vera", "operator:nobody", "operator:"])
def test_viewers_and_unknown_operators_cannot_propose_or_reject(actor: str) -> None:
    deletion = ready_deletion()
    with assert_refused("policy_validation_failed", deletion):
        confirm(deletion, actor)
    with assert_refused("policy_validation_failed", deletion):
        reject(deletion, actor)


@pytest.mark.usefixtures("two_person")
def test_admin_token_can_reject_but_not_propose() -> None:
    deletion = ready_deletion()
    with assert_refused("policy_validation_failed", deletion):
        confirm(deletion, "admin")
    assert reject(deletion, "admin").state == "aborted"


@pytest.mark.usefixtures("two_person")
def test_events_of_a_rejected_proposal_name_the_share_and_the_proposer() -> None:
    deletion = ready_deletion()
    confirm(deletion, "operator:anna", reason="planned")
    reject(deletion, "admin", "too early")
    facts = {"attempt": RID, "key_id": str(deletion.key_id), "gid": "cc" * 32, "proposed_by": "operator:anna"}
    facts["statement"] = current_hash(deletion).hex()
    events = Event.objects.filter(action__startswith="deletion.", subject=str(deletion.id)).order_by("seq")
    assert [(each.action, each.data) for each in events] == [
        ("deletion.rejected", facts | {"reason": "too early", "proposed_reason": "planned"}),
    ]


@pytest.mark.usefixtures("two_person")
def test_two_api_tokens_cannot_confirm_a_deletion() -> None:
    deletion = ready_deletion()
    confirm(deletion, "operator:anna", in_person=False)
    with assert_refused("policy_validation_failed", deletion):
        confirm(deletion, "operator:arno", in_person=False)


@pytest.mark.usefixtures("two_person")
def test_a_proposal_that_nobody_approves_expires() -> None:
    deletion = ready_deletion()
    confirm(deletion, "operator:olga")
    Decision.objects.update(created_at=timezone.now() - timedelta(days=7))
    confirm(deletion, "operator:anna")
    assert (deletion.state, proposed_by(deletion)) == ("pending", "operator:anna")


@pytest.mark.usefixtures("two_person")
def test_inactive_operator_cannot_confirm() -> None:
    deletion = ready_deletion()
    get_user_model().objects.filter(username="anna").update(is_active=False)
    with assert_refused("policy_validation_failed", deletion):
        confirm(deletion, "operator:anna")


@pytest.mark.usefixtures("two_person")
def test_a_changed_statement_voids_the_proposal() -> None:
    deletion = ready_deletion()
    before = current_hash(deletion)
    confirm(deletion, "operator:olga")
    deletion_ready(deletion=deletion, statement=statement(exports=EXPORTS))
    deletion.refresh_from_db()
    with assert_refused("bad_request_params", deletion):
        confirm(deletion, "operator:anna", statement_hash=before, acknowledged=True)
    again = confirm(deletion, "operator:anna", acknowledged=True)
    assert (again.state, proposed_by(deletion)) == ("pending", "operator:anna")
    assert confirm(deletion, "operator:arno", acknowledged=True).state == "confirmed"


@pytest.mark.usefixtures("two_person")
def test_unchanged_statement_keeps_the_proposal() -> None:
    deletion = ready_deletion()
    confirm(deletion, "operator:olga")
    deletion_ready(deletion=deletion, statement=statement())
    assert confirm(deletion, "operator:anna").state == "confirmed"


@pytest.mark.usefixtures("two_person")
@pytest.mark.parametrize("actor", ["system", "user:6f1c1f7e-2c55-4c3a-9d0e-6b1d4f0a7c11"])
def test_policy_confirms_without_a_second_person(actor: str) -> None:
    assert deletion_confirm(deletion_id=ready_deletion().pk, actor=actor, reason="policy").state == "confirmed"


# Tests of vertices where one person may decide about a deletion.


@pytest.mark.usefixtures("one_person")
@pytest.mark.parametrize("actor", ["operator:olga", "operator:anna", "admin"])
def test_one_operator_can_confirm_without_the_two_person_rule(actor: str) -> None:
    deletion = confirm(ready_deletion(owner="olga"), actor, in_person=False)
    assert (deletion.state, deletion.decided_by) == ("confirmed", actor)
    event = Event.objects.get(action="deletion.confirmed")
    assert (event.actor, event.subject) == (actor, str(deletion.pk))
    assert event.data["statement"] == current_hash(deletion).hex()
    assert event.data["reason"] == "planned"


@pytest.mark.usefixtures("one_person")
@pytest.mark.parametrize(
    ("make", "changes", "err_type"),
    [
        pytest.param(open_deletion, {}, "deletion_not_ready", id="not all stored"),
        pytest.param(ready_deletion, {"statement_hash": bytes(32)}, "bad_request_params", id="another statement"),
        pytest.param(ready_deletion, {"statement_hash": b""}, "bad_request_params", id="no statement"),
        pytest.param(lambda: ready_deletion(exports=EXPORTS), {}, "bad_request_params", id="exports not destroyed"),
        pytest.param(lambda: ready_deletion(own=False, party=PARTIES[1]), {}, "not_found", id="another party's share"),
        pytest.param(lambda: confirm(ready_deletion(), "admin"), {}, "already_voted", id="confirmed already"),
    ],
)
def test_invalid_confirmation_is_refused(make: Callable[[], Deletion], changes: dict[str, Any], err_type: str) -> None:
    deletion = make()
    with assert_refused(err_type, deletion):
        confirm(deletion, "operator:anna", **changes)


@pytest.mark.usefixtures("one_person")
def test_exports_stated_as_destroyed_are_recorded() -> None:
    deletion = confirm(ready_deletion(exports=EXPORTS), "operator:anna", acknowledged=True)
    assert deletion.exports_destroyed
    assert Event.objects.get(action="deletion.confirmed").data["exports_destroyed"] is True


@pytest.mark.usefixtures("one_person")
def test_rejected_deletion_cannot_be_rejected_again() -> None:
    deletion = open_deletion()
    rejected = reject(deletion, "operator:olga", "wrong quorum")
    assert (rejected.state, rejected.reason, rejected.decided_by) == ("aborted", "wrong quorum", "operator:olga")
    assert actions() == ["deletion.rejected"]
    with assert_refused("already_voted", deletion):
        reject(deletion, "operator:olga")


@pytest.mark.usefixtures("one_person")
def test_signal_receiver_may_refuse_a_confirmation_after_an_abort() -> None:
    deletion = ready_deletion()
    reject(deletion, "operator:olga")

    def refuse(previous: str, **kwargs: Any) -> None:
        assert previous == "aborted"
        raise ApiError("already_voted", "this party has voted to abort the reshare")

    with receiving(signals.deletion_confirmed, refuse), assert_refused("already_voted", deletion):
        confirm(deletion, "operator:olga")
    assert confirm(deletion, "operator:olga").state == "confirmed"


# Tests that a decision and its event are stored together or not at all.


@pytest.mark.usefixtures("one_person")
@pytest.mark.parametrize("signal", [signals.deletion_confirmed, signals.deletion_rejected])
def test_error_of_a_signal_receiver_rolls_back_the_decision(signal: Signal) -> None:
    deletion = ready_deletion()
    received: list[tuple[str, str, str, bool]] = []

    def write_and_fail(deletion: Deletion, actor: str, previous: str, **kwargs: Any) -> None:
        received.append((deletion.state, actor, previous, transaction.get_connection().in_atomic_block))
        Deletion.objects.filter(pk=deletion.pk).update(reason="written by the receiver")
        raise ApiError("reshare_conflict", "refused")

    with receiving(signal, write_and_fail), assert_refused("reshare_conflict", deletion):
        if signal is signals.deletion_confirmed:
            confirm(deletion, "admin")
        else:
            reject(deletion, "admin")
    state = "confirmed" if signal is signals.deletion_confirmed else "aborted"
    assert received == [(state, "admin", "pending", True)]


@pytest.mark.usefixtures("one_person")
def test_decision_is_rolled_back_if_its_event_cannot_be_recorded(monkeypatch: pytest.MonkeyPatch) -> None:
    deletion = ready_deletion()
    monkeypatch.setattr("audit.services.deletions.record", Mock(side_effect=OSError("disk full")))
    with pytest.raises(OSError, match="disk full"):
        confirm(deletion, "admin")
    deletion.refresh_from_db()
    assert (deletion.state, deletion.decided_by) == ("pending", None)


# Tests of the rows that store deletions: their states, statements and progress.


@pytest.mark.parametrize(
    ("before", "mark", "changed"),
    [
        ("pending", "confirmed", True),
        ("pending", "erased", True),
        ("pending", "aborted", True),
        ("confirmed", "erased", True),
        ("confirmed", "aborted", True),
        ("aborted", "erased", True),
        ("aborted", "confirmed", False),
        ("erased", "confirmed", False),
        ("erased", "aborted", False),
        ("confirmed", "confirmed", False),
        ("erased", "pending", False),
    ],
)
def test_deletion_state_only_moves_forward(before: str, mark: str, changed: bool) -> None:
    ready_deletion()
    if before != "pending":
        assert deletion_mark(attempt=RID, party=PARTIES[0], state=before)
    assert deletion_mark(attempt=RID, party=PARTIES[0], state=mark) is changed
    deletion = Deletion.objects.get()
    assert deletion.state == (mark if changed else before)
    if mark != "pending":
        assert (getattr(deletion, f"{mark}_at") is not None) == (changed or mark == before)


def test_opening_a_deletion_again_changes_nothing() -> None:
    first = ready_deletion()
    again = open_deletion(deletions_required=3)
    assert (again.pk, again.statement["deletions_required"]) == (first.pk, 2)
    assert again.ready_at is not None


def test_ready_again_keeps_the_first_time_and_the_decided_statement() -> None:
    deletion = ready_deletion()
    first = deletion.ready_at
    deletion = confirm(deletion, "admin")
    deletion_ready(deletion=deletion, statement=statement(exports=EXPORTS))
    later = Deletion.objects.get(pk=deletion.pk)
    assert later.ready_at == first
    assert later.statement["exports"] == []


@pytest.mark.parametrize(
    "broken",
    [
        {"exports": None},
        {"deletions_required": "2"},
        {"unknown": 1},
        {"key": {}},
        {"stored": ["a\0"]},
        {"digest": b"x"},
    ],
    ids=lambda broken: next(iter(broken)),
)
def test_malformed_statement_is_refused(broken: dict[str, Any]) -> None:
    with pytest.raises(ValueError, match=r"."):
        open_deletion(**broken)
    assert not Deletion.objects.exists()


def test_deletions_of_one_attempt_are_listed_with_the_own_one_first() -> None:
    ready_deletion()
    for party in PARTIES[1:3]:
        open_deletion(own=False, party=party)
    deletion_mark(attempt=RID, party=PARTIES[1], state="confirmed")
    deletion_mark(attempt=RID, party=PARTIES[1], state="erased")
    deletion_mark(attempt=RID, party=PARTIES[2], state="aborted")
    Deletion.objects.create(attempt="bb" * 32, party=PARTIES[0], own=True, key_id=uuid4(), gid=b"", statement={})
    assert [row.party for row in selectors.deletions(attempt=RID)] == list(PARTIES[:3])


@pytest.mark.parametrize(
    "change",
    [
        {"state": "confirmed"},
        {"state": "erased"},
        {"state": "confirmed", "confirmed_at": "2026-01-01T00:00Z", "ready_at": None},
        {"key_id": None},
        {"decided_by": "operator:anna"},
    ],
    ids=["confirmed without time", "erased without time", "not ready", "no share", "half a decision"],
)
def test_database_refuses_inconsistent_deletions(change: dict[str, Any]) -> None:
    deletion = ready_deletion()
    with pytest.raises(IntegrityError), transaction.atomic():
        Deletion.objects.filter(pk=deletion.pk).update(**change)
