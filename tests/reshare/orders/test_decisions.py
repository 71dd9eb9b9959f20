"""Tests of decisions about reshare attempts by two operators, through the service and on the reshare's console page."""

from typing import Any

import pytest
from django.contrib.auth import get_user_model
from pytest_django import Settings

from audit.models import Decision, Event
from reshare.models import Reshare
from reshare.orders import decisions
from tests.audit.console import PASSWORD, client_of
from tests.decided import decide as decide_matter
from tests.life import Vertex
from tests.reshare.attempts import Attempt, old_quorum
from tests.reshare.console import submit_decision, text_of
from vertex.errors import ApiError

pytestmark = pytest.mark.long


@pytest.fixture(autouse=True)
def attempt(vertex: Vertex, operators: None, settings: Settings) -> Attempt:
    settings.VERTEX_TWO_PERSON = True
    old_quorum()
    return Attempt().run_until_stored()


def decide(attempt: Attempt, actor: str, kind: str = "supersede", **more: Any) -> bool:
    return decide_matter(kind, attempt.row("a").id, actor, **more)


def error_of_decision(attempt: Attempt, actor: str, **more: Any) -> str:
    before = Event.objects.count(), list(Decision.objects.values_list("state", flat=True))
    with pytest.raises(ApiError) as error:
        decide(attempt, actor, **more)
    assert (Event.objects.count(), list(Decision.objects.values_list("state", flat=True))) == before
    return error.value.err_type


def orders_of(attempt: Attempt) -> set[str]:
    return set(attempt.row("a").orders)


def test_decision_needs_approval_by_a_second_operator(attempt: Attempt) -> None:
    assert not decide(attempt, "operator:operator")
    assert orders_of(attempt) == set()
    decision_on_page = decisions.describe_decisions(attempt.row("a"))[0]
    shown = [decision_on_page[field] for field in ("decision", "proposed_by", "ordered")]
    assert shown == ["supersede", "operator:operator", False]
    assert decide(attempt, "operator:approver")
    assert orders_of(attempt) == {"supersede"}
    [decision] = Decision.objects.all()
    assert (decision.state, decision.proposed_by) == ("taken", "operator:operator")
    assert decision.decided_by == "operator:approver"
    events = Event.objects.filter(action__startswith="decision.").order_by("seq").values_list("action", flat=True)
    assert list(events) == ["decision.proposed", "decision.taken"]


@pytest.mark.parametrize("second", ["operator:operator", "operator:viewer", "operator:nobody", "admin"])
def test_proposer_and_unauthorized_operators_cannot_approve(attempt: Attempt, second: str) -> None:
    decide(attempt, "operator:operator")
    assert error_of_decision(attempt, second) == "policy_validation_failed"
    assert orders_of(attempt) == set()


def test_owner_of_the_requesting_user_cannot_approve(attempt: Attempt) -> None:
    user = attempt.row("a").user
    user.owner = get_user_model().objects.get(username="approver")
    user.save()
    decide(attempt, "operator:operator")
    assert error_of_decision(attempt, "operator:approver") == "policy_validation_failed"


def test_decision_about_another_statement_is_refused(attempt: Attempt) -> None:
    assert error_of_decision(attempt, "operator:operator", statement_hash=bytes(32)) == "bad_request_params"


def test_proposal_is_void_after_a_change_of_the_attempt(attempt: Attempt) -> None:
    decide(attempt, "operator:operator")
    Reshare.objects.update(state="committed")
    assert not decide(attempt, "operator:approver")
    assert list(Decision.objects.order_by("created_at").values_list("state", flat=True)) == ["void", "proposed"]
    assert orders_of(attempt) == set()


def page_url(attempt: Attempt) -> str:
    return f"/console/reshare/reshare/{attempt.row('a').id}/change/"


def decision_url(attempt: Attempt) -> str:
    return f"/console/audit/decision/about/supersede/{attempt.row('a').id}/"


def test_two_operators_can_decide_on_the_page(attempt: Attempt) -> None:
    url, approver = decision_url(attempt), client_of("approver")
    assert url in text_of(client_of("operator"), page_url(attempt))
    assert "Proposed" in submit_decision(client_of("operator"), url).content.decode()
    assert orders_of(attempt) == set()
    text = text_of(approver, page_url(attempt))
    assert "operator proposed this" in text
    assert "old holders may still hold their shares" in text
    assert f'/keys/keyshare/{attempt.row("a").new_share_id}/change/">its page<' in text
    assert "Approved." in submit_decision(approver, url).content.decode()
    assert orders_of(attempt) == {"supersede"}


@pytest.mark.parametrize(
    "changes",
    [{"password": "wrong"}, {"reason": ""}, {"statement_hash": "00" * 32}, {"statement_hash": "x"}],
    ids=["wrong password", "no reason", "another statement", "malformed statement"],
)
def test_invalid_form_decides_nothing(attempt: Attempt, changes: dict[str, str]) -> None:
    answer = submit_decision(client_of("operator"), decision_url(attempt), **changes)
    assert answer.status_code == 200
    assert "Proposed:" not in answer.content.decode()
    assert not Decision.objects.exists()


@pytest.mark.parametrize(("username", "changes"), [("viewer", {}), ("operator", {"decision": "erase everything"})])
def test_viewer_and_unknown_answer_decide_nothing(attempt: Attempt, username: str, changes: dict[str, str]) -> None:
    fields = {"decision": "confirm", "statement_hash": "00" * 32, "reason": "x", "password": PASSWORD} | changes
    client_of(username).post(decision_url(attempt), fields)
    assert not Decision.objects.exists()


def test_alarms_are_shown_on_list_and_page(attempt: Attempt) -> None:
    Reshare.objects.update(alarms=["deletions_overdue"])
    client = client_of("viewer")
    assert "deletions overdue" in text_of(client, "/console/reshare/reshare/")
    assert "Deletions are overdue: 3 old shares" in text_of(client, page_url(attempt))
