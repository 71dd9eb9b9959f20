"""Tests of the API call `create`. A worker creates the key's row and a new party identity for it."""

from datetime import timedelta
from typing import Any
from uuid import UUID

import pytest
from django.utils import timezone

from audit.models import Event
from keys.calls import worker_calls
from keys.keygen.create import key_create
from keys.models import KeyShare, Operation, PartyIdentity
from keys.shares.identities import identity_open
from keystore import keystore
from mpc.identity import decode_keygen_id
from tests.api import Api, error_of, row_counts

pytestmark = [pytest.mark.django_db(transaction=True), pytest.mark.usefixtures("worker")]


def test_create_makes_a_key_with_its_own_identity(alice: Api) -> None:
    response = alice.call("GET /ecdsa/create")
    assert response.status_code == 200
    answer = response.json()
    assert set(answer) == {"key_id", "keygen_id"}
    key = KeyShare.objects.select_related("identity").get(id=answer["key_id"])
    assert (key.user, key.scheme, key.state, key.generation) == (alice.user, "ecdsa", "created", 1)
    public = decode_keygen_id(answer["keygen_id"])
    assert bytes(key.identity.public) == public == identity_open(key.identity).public
    event = Event.objects.latest("seq")
    assert (event.action, event.actor, event.subject) == ("key.created", f"user:{alice.user.id}", answer["key_id"])  # type: ignore[union-attr]


def test_each_create_is_another_key(alice: Api) -> None:
    answers = [alice.call("GET /ecdsa/create/").json() for _ in range(2)]
    assert len({answer["key_id"] for answer in answers}) == 2
    assert len({answer["keygen_id"] for answer in answers}) == 2


def test_repeated_create_task_changes_nothing(alice: Api) -> None:
    alice.call("GET /ecdsa/create")
    before = row_counts()
    assert key_create(operation_id=Operation.objects.get().id) is None
    assert key_create(operation_id=UUID(int=0)) is None
    assert row_counts() == before
    assert PartyIdentity.objects.count() == 1


def test_number_of_keys_without_a_share_is_limited(alice: Api, bob: Api, settings: Any) -> None:
    settings.VERTEX_MAX_UNUSED_KEYS = 2
    first, second = (alice.call("GET /ecdsa/create").json()["key_id"] for _ in range(2))
    assert alice.call(f"DELETE /ecdsa/delete-key-share/{first}").status_code == 200
    before, keys = row_counts(), keystore().keys.list()
    assert error_of(alice.call("GET /ed25519/create")) == (400, "too_many_unused_keys"), "a deleted one still counts"
    assert keystore().keys.list() == keys
    assert row_counts() == before | {"Operation": before["Operation"] + 1}
    assert bob.call("GET /ecdsa/create").status_code == 200, "each user has its own limit"
    KeyShare.objects.filter(id=second).update(
        state="active", gid=b"g", public_key=b"p", threshold=2, sealed_share=b"s", data_key="d"
    )
    assert alice.call("GET /ecdsa/create").status_code == 200


def test_create_fails_without_a_keystore(alice: Api, settings: object) -> None:
    settings.VERTEX_KEYSTORE = ""  # type: ignore[attr-defined]
    shares = KeyShare.objects.count()
    assert error_of(alice.call("GET /ecdsa/create", prefer="wait=1")) == (503, "not_ready")
    assert (KeyShare.objects.count(), PartyIdentity.objects.count()) == (shares, shares)


def test_lost_task_is_queued_again(alice: Api, settings: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    queued: list[UUID] = []
    monkeypatch.setattr(worker_calls, "queue_task", lambda operation_id, task: queued.append(operation_id))
    alice.call("GET /ecdsa/create", prefer="respond-async")
    lost = Operation.objects.get()
    assert worker_calls.requeue_lost_calls() == 0, "the task may still be in the queue"
    Operation.objects.update(created_at=timezone.now() - timedelta(seconds=settings.VERTEX_SWEEP + 2))
    assert worker_calls.requeue_lost_calls() == 1
    assert queued == [lost.id, lost.id]
    assert key_create(operation_id=lost.id) is not None
    assert worker_calls.requeue_lost_calls() == 0
