"""Tests of the one error that every signer in a room gets while a reshare replaces the key's shares."""

from collections.abc import Callable
from typing import Any
from uuid import uuid4

import pytest

from keys.models import KeyShare, Operation
from keys.sessions import services
from keys.sessions.attendance import refusal_error
from keys.sessions.rooms import Room
from keys.sessions.start import Participant
from keys.signing import handler
from keys.signing.batch import start_batch
from keys.signing.start import start_signing
from tests.keys.session_runs import signing_session
from tests.life import RELAY, Party, Vertex
from tests.reshare.requests import new_party, reshare
from vertex.errors import ApiError

pytestmark = pytest.mark.check
State = KeyShare.State
RETRY = ("shares_changing", "new")
FIELDS = {"msg": bytes(32), "hash_algo": "none"}


@pytest.fixture
def generations(vertex: Vertex) -> tuple[list[Party], list[Party]]:
    """The old and the new parties of a refreshed 2-of-2 key. The old shares still sign."""
    old = vertex.keygen("ab", 2)
    return old, [new_party(party, row) for party, row in zip(old, reshare(vertex, old, [], 2), strict=True)]


def set_state(party: Party, state: str) -> None:
    KeyShare.objects.filter(id=party.key_id).update(state=state)


def outcomes(vertex: Vertex, parties: list[Party], after_start: Callable[[], Any] = lambda: None) -> list[Any]:
    """Let the parties sign in one room, and return the body of each response."""
    room_uuid, started = str(uuid4()), list[Operation | ApiError]()
    for party in parties:
        operation = vertex.operation(party)
        room = Room(room_uuid, None, operation.deadline, size=len(parties), key_id=party.key_id)
        try:
            with services.report_refusal(room, party.user):
                signer = Participant(party.user, party.key_id, "ecdsa", room, operation)
                start_signing(signer, {"key_id": party.key_id, **FIELDS})
            started.append(operation)
        except ApiError as error:
            started.append(error)
    after_start()
    vertex.run_signers()
    if refused := vertex.relay.rooms[room_uuid].refused:  # `listen` reports this to a signer that waits
        services.room_refused(url=RELAY, room=room_uuid, err_type=refused)
    return [each.body if isinstance(each, ApiError) else Operation.objects.get(id=each.id).result for each in started]


def advice(bodies: list[Any]) -> list[tuple[str | None, str | None]]:
    return [(body.get("err_code"), body.get("retry_key")) for body in bodies]


def test_new_share_that_cannot_sign_yet(vertex: Vertex, generations: Any) -> None:
    old, new = generations
    bodies = outcomes(vertex, [new[0], old[1]])
    assert [body["err_type"] for body in bodies] == ["reshare_not_complete", "executor_result"]
    assert advice(bodies) == [RETRY] * 2


def test_batch_with_a_new_share_that_cannot_sign_yet(vertex: Vertex, generations: Any) -> None:
    old, new = generations
    room = {"room_uuid": uuid4(), "room_size": 2}
    refused, other = vertex.operation(new[0]), vertex.operation(old[1])
    for party, operation in ((new[0], refused), (old[1], other)):
        requests: list[Any] = [{"key_id": party.key_id, **FIELDS, **room}] * 2
        start_batch(
            user=party.user, operation=operation, scheme="ecdsa", requests=requests, deadline=operation.deadline
        )
    vertex.run_signers()
    refused.refresh_from_db()
    other.refresh_from_db()
    assert advice([*(item["Error"] for item in refused.result), other.result]) == [RETRY] * 3


def test_signers_with_different_generations(vertex: Vertex, generations: Any) -> None:
    old, new = generations
    set_state(old[0], State.SUPERSEDED)
    set_state(new[0], State.ACTIVE)
    assert advice(outcomes(vertex, [new[0], old[1]])) == [RETRY] * 2


def test_share_that_is_superseded_before_a_worker_begins(vertex: Vertex, generations: Any) -> None:
    old, _ = generations
    assert advice(outcomes(vertex, old, lambda: set_state(old[0], State.SUPERSEDED))) == [RETRY] * 2


def test_share_that_is_superseded_after_the_other_signer_has_released(
    vertex: Vertex, generations: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    (old, _), release = generations, handler.release

    def supersede_and_release(session: Any, *more: Any) -> None:
        if session.share_id == old[0].key_id:
            set_state(old[0], State.SUPERSEDED)
        release(session, *more)

    monkeypatch.setattr(handler, "release", supersede_and_release)
    bodies = outcomes(vertex, old)
    assert [body["err_type"] for body in bodies] == ["share_superseded", "may_be_signed"]
    assert advice(bodies) == [RETRY] * 2


def test_signer_that_has_left_the_key_gets_no_retry(vertex: Vertex) -> None:
    parties = vertex.keygen("ab", 2)
    bodies = outcomes(vertex, parties, lambda: set_state(parties[0], State.SUPERSEDED))
    assert [body["err_type"] for body in bodies] == ["share_superseded", "executor_result"]
    assert advice(bodies) == [(None, None)] * 2


def test_id_of_a_replaced_share_gets_no_retry(vertex: Vertex, generations: Any) -> None:
    old, _ = generations
    set_state(old[0], State.SUPERSEDED)
    assert advice(outcomes(vertex, old)) == [(None, None)] * 2


@pytest.mark.parametrize("cause", ["policy_validation_failed", "timed_out"])
def test_reused_room_does_not_blame_another_party_for_an_own_refusal(vertex: Vertex, cause: str) -> None:
    own, other = (party.share for party in vertex.keygen("ab", 2))
    session = signing_session(own)
    error = refusal_error(session, cause, bytes(own.identity.public).hex())
    assert error.message == f"this party's earlier request for this room failed ({cause}): retry in a new room"
    assert error.suspects == frozenset()
    assert refusal_error(session, "policy_validation_failed", bytes(other.identity.public).hex()).suspects
