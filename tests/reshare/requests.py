"""Requests for reshares and refreshes, as the users of several parties make them on one vertex."""

from functools import partial
from typing import Any

from django.test import override_settings

from audit import services as audit
from audit.models import Decision
from audit.services import OperatorAnswer
from keys.sessions.rooms import Room
from keys.sessions.start import Participant
from reshare.models import Reshare
from reshare.services.start_reshare import RefreshRequest, ReshareRequest, Role, start_refresh, start_reshare
from tests.life import Party, Vertex
from tests.reshare.attempts import old_share, public
from vertex.errors import ApiError


def _reshare_request(role, *, user, key_id, scheme, room, operation, approved=True, **fields):
    party, request = Participant(user, key_id, scheme, room, operation), ReshareRequest(role=role, **fields)
    return start_approved(party, request) if approved else start_reshare(party, request)


def start_approved(party, request):
    """Start a reshare. If it waits for its operators' approval, give that, and repeat the request."""
    try:
        return start_reshare(party, request)
    except ApiError as error:
        waiting = Decision.objects.filter(id=error.decision_id, kind="reshare", state="proposed").first()
        if waiting is None:
            raise
    with override_settings(VERTEX_TWO_PERSON=False):
        audit.decide(
            kind="reshare", subject=waiting.subject, arguments=waiting.arguments, answer=OperatorAnswer("admin")
        )
    return start_reshare(party, request)


# These take the result of `request_fields`, and the fields of a `ReshareRequest`. Operators approve the new quorum
# when they are asked, unless `approved` is False.
existing_request = partial(_reshare_request, Role.EXISTING)
joining_request = partial(_reshare_request, Role.JOINING)
departing_request = partial(_reshare_request, Role.DEPARTING)


def refresh_request(**party):
    return start_refresh(Participant(**party), RefreshRequest())


def old_party(name: str) -> Party:
    """Return a party of the key that `attempts.old_quorum` creates."""
    share = old_share(name)
    return Party(name, share.user, share.id, public(name))


def request_fields(vertex: Vertex, party: Party, room: str | None = None) -> dict[str, Any]:
    """Return the arguments that every request needs. By default the room is a new one for three parties."""
    operation = vertex.operation(party)
    return {
        "user": party.user,
        "operation": operation,
        "key_id": party.key_id,
        "scheme": party.share.scheme,
        "room": Room(room or vertex.room(3), None, operation.deadline),
    }


def new_quorum(parties: list[Party], threshold: int = 2) -> dict[str, Any]:
    """Return the arguments that name the new quorum."""
    return {"keygen_ids": [party.keygen_id for party in parties], "new_threshold": threshold}


def reshare(vertex: Vertex, staying: list[Party], joining: list[Party], t: int, **expected: Any) -> list[Reshare]:
    """Reshare a key until all new parties have stored their shares and can vote. Return the parties' rows.

    `expected`: what the joining parties expect of the old quorum.
    """
    parties = [*staying, *joining]
    room, quorum = vertex.room(len(parties)), new_quorum(parties, t)
    rows = [existing_request(**request_fields(vertex, party, room), **quorum) for party in staying]
    rows += [joining_request(**request_fields(vertex, party, room), **quorum, **expected) for party in joining]
    return run_all(vertex, rows)


def refresh(vertex: Vertex, parties: list[Party]) -> list[Reshare]:
    """Refresh a key to the end, and return the parties' rows."""
    room = vertex.room(len(parties))
    return run_all(vertex, [refresh_request(**request_fields(vertex, party, room)) for party in parties])


def run_all(vertex: Vertex, rows: list[Reshare]) -> list[Reshare]:
    vertex.run()
    for row in rows:
        row.refresh_from_db()
    return rows


def new_party(party: Party, row: Reshare) -> Party:
    """Return the party with the new share that the reshare has made."""
    assert row.new_share is not None
    return Party(party.name, party.user, row.new_share.id, party.identity)


def new_parties(parties: list[Party], rows: list[Reshare]) -> list[Party]:
    return [new_party(party, row) for party, row in zip(parties, rows, strict=True)]
