"""Tests of the webhooks of a reshare: each state and each deletion is sent once, in order, to the user's endpoints."""

from typing import Any

import pytest

from audit.models import Deletion
from keys.models import WebhookDelivery, WebhookEndpoint
from keys.sessions import services
from reshare.engine.executor import advance
from tests.contract import webhook_data
from tests.decided import abort, confirm, decide
from tests.life import Party, Vertex
from tests.reshare.requests import existing_request, new_quorum, request_fields, reshare

pytestmark = pytest.mark.check


@pytest.fixture(autouse=True)
def endpoints(settings: Any) -> None:
    settings.VERTEX_WEBHOOK_HOSTS = ["hooks.example"]


def new_endpoint(party: Party) -> WebhookEndpoint:
    return WebhookEndpoint.objects.create(user=party.user, url="https://hooks.example/", sealed_secret=b"x")


def sent_data(endpoint: WebhookEndpoint, *names: str) -> list[dict[str, Any]]:
    """Return the data of the events with these names, in the order in which they were written."""
    rows = WebhookDelivery.objects.filter(endpoint=endpoint, event__in=names).order_by("created_at")
    return [webhook_data(row.payload) for row in rows]


def test_completed_reshare_sends_its_states_and_deletions(vertex: Vertex) -> None:
    old = vertex.keygen("abc", 2)
    endpoint = new_endpoint(old[0])
    rows = reshare(vertex, old, [], 2)
    for row in rows[:2]:
        confirm(row)
        vertex.run()
    states = sent_data(endpoint, "reshare.state_changed")
    # All parties are on one vertex, and reach the end in one step.
    assert [each["state"] for each in states] == ["running", "voting", "committed", "complete", "clean"]
    assert {each["reshare_id"] for each in states} == {str(rows[0].id)}
    assert {each["rid"] for each in states} == {rows[0].attempt}
    assert {each["user_id"] for each in states} == {str(old[0].user.id)}
    for event in ("deletion.pending", "deletion.confirmed", "deletion.erased"):
        deletions = sent_data(endpoint, event)
        own = [each["keygen_id"] for each in deletions if each["old_key_id"] == str(old[0].key_id)]
        assert len(own) == len(deletions), event
        assert len({each["deletion_id"] for each in deletions}) == len(deletions), event
        assert old[0].keygen_id in own, event
    [finished] = sent_data(endpoint, "operation.finished")
    assert (finished["state"], finished["err_type"]) == ("done", None)
    payloads = "".join(WebhookDelivery.objects.values_list("payload", flat=True))
    assert "key_share" not in payloads


def test_erasure_that_arrives_with_its_confirmation_sends_both(vertex: Vertex) -> None:
    old = vertex.keygen("abc", 2)
    rows = reshare(vertex, old, [], 2)
    for row in rows[:2]:
        confirm(row)
    vertex.run()
    # Let a see b as a holder at another vertex, of which it has no news yet.
    undecided = {"state": "pending", **dict.fromkeys(("key_id", "confirmed_at", "erased_at"))}
    Deletion.objects.filter(keygen_id=old[1].keygen_id).update(own=False, **undecided)
    endpoint = new_endpoint(old[0])
    advance(bytes(rows[0].identity.public), bytes(rows[0].gid))
    sent = WebhookDelivery.objects.filter(endpoint=endpoint).order_by("created_at")
    assert [delivery.event for delivery in sent] == ["deletion.confirmed", "deletion.erased"]


@pytest.mark.usefixtures("operators")
def test_first_confirmation_tells_the_keys_user_that_a_second_is_awaited(vertex: Vertex, settings: Any) -> None:
    old = vertex.keygen("ab", 2)
    row = reshare(vertex, old, [], 2)[0]
    own, other = map(new_endpoint, old)
    deletion = Deletion.objects.get(key_id=old[0].key_id)
    settings.VERTEX_TWO_PERSON = True
    assert not decide("deletion", deletion.id, "operator:operator")
    assert [delivery.event for delivery in own.deliveries.all()] == ["deletion.proposed"]
    assert decide("deletion", deletion.id, "operator:approver")
    [proposed] = sent_data(own, "deletion.proposed")
    assert (proposed["reshare_id"], proposed["deletion_id"]) == (str(row.id), str(deletion.id))
    assert sent_data(other, "deletion.proposed") == []


def test_aborted_reshare_sends_its_states_and_no_deletion(vertex: Vertex) -> None:
    old = vertex.keygen("abc", 2)
    endpoint = new_endpoint(old[0])
    rows = reshare(vertex, old, [], 2)
    for row in rows[1:]:
        abort(row)
    vertex.run()
    assert [each["state"] for each in sent_data(endpoint, "reshare.state_changed")] == ["running", "voting", "aborted"]
    assert sent_data(endpoint, "deletion.confirmed", "deletion.erased") == []


def test_cancelled_reshare_sends_its_failure(vertex: Vertex) -> None:
    old = vertex.keygen("ab", 2)
    endpoint, fields = new_endpoint(old[0]), request_fields(vertex, old[0])
    existing_request(**fields, **new_quorum(old))
    assert services.session_cancel(fields["operation"].id)
    [failed] = sent_data(endpoint, "reshare.state_changed")
    assert (failed["state"], failed["rid"], failed["new_key_id"]) == ("failed", None, None)
    [finished] = sent_data(endpoint, "operation.finished")
    assert (finished["state"], finished["err_type"]) == ("failed", "executor_result")
