"""Tests of the deletion of unused keys and old sessions, with everything that they have in the keystore."""

from collections.abc import Callable
from datetime import timedelta
from typing import Any
from unittest.mock import Mock

import pytest
from django.utils import timezone

from audit.models import Event
from keys.models import KeyShare, PartyIdentity, ProtocolSession
from keys.shares.session_keys import SessionRecord, record_read, record_write
from keystore import keystore
from reshare.models import Reshare
from reshare.services import clean_up
from reshare.services.clean_up import clean_up_task, request_clean_up
from tests.life import Killed, Party, Vertex
from tests.reshare.moves import approve, ask, stages, wanted
from vertex.errors import ApiError

pytestmark = pytest.mark.django_db(transaction=True)
DAY = 86_400


@pytest.fixture(autouse=True)
def lives(settings: Any) -> None:
    settings.VERTEX_UNUSED_KEY_LIFE, settings.VERTEX_OPERATION_LIFE = 90 * DAY, 30 * DAY


def age(rows: Any, field: str, days: float) -> None:
    rows.update(**{field: timezone.now() - timedelta(days=days)})


def sweep() -> None:
    request_clean_up()
    clean_up_task()


def exists(party: Party) -> bool:
    return KeyShare.objects.filter(id=party.key_id).exists()


def test_discarded_key_whose_share_is_in_the_keystore_is_kept(vertex: Vertex, monkeypatch: Any) -> None:
    party, _ = vertex.keygen("ab", 2, "ed25519")
    ProtocolSession.objects.all().delete()
    row = KeyShare.objects.filter(id=party.key_id)
    row.update(state="discarded", gid=None, sealed_share=None, data_key=None)
    age(row, "erased_at", 2)
    monkeypatch.setattr(clean_up, "set_reconciled", set_reconciled := Mock())
    clean_up_task()
    assert keystore().keys.exists(row.get().identity.data_key)
    set_reconciled.assert_called_once_with(False)


def test_unused_key_is_discarded_and_a_day_later_deleted(vertex: Vertex) -> None:
    old, young = vertex.party("a"), vertex.party("b")
    ref = PartyIdentity.objects.get(public=old.identity).data_key
    age(KeyShare.objects.filter(id=old.key_id), "created_at", 91)
    age(KeyShare.objects.filter(id=young.key_id), "created_at", 89)
    sweep()
    assert (old.state, young.state) == ("discarded", "created")
    assert Event.objects.get(action="key.expired").subject == str(old.key_id)
    assert keystore().keys.exists(str(ref)), "nothing is destroyed before everybody can see that the key is discarded"
    age(KeyShare.objects.filter(id=old.key_id), "erased_at", 1.1)
    sweep()
    assert (exists(old), exists(young)) == (False, True)
    assert not PartyIdentity.objects.filter(public=old.identity).exists()
    assert not keystore().keys.exists(str(ref))
    assert Event.objects.filter(action="key.expired").count() == 1


def test_unused_key_of_a_move_is_deleted(vertex: Vertex) -> None:
    old, unused = vertex.keygen("ab", 2), vertex.party("d")
    move = ask(unused, wanted(unused, old, [*old, unused]))
    age(KeyShare.objects.filter(id=unused.key_id), "created_at", 91)
    sweep()
    age(KeyShare.objects.filter(id=unused.key_id), "erased_at", 1.1)
    sweep()
    assert not exists(unused)
    assert stages(approve(move)) == ["refused"]


def test_key_that_a_protocol_used_is_kept(vertex: Vertex) -> None:
    parties = vertex.keygen("ab", 2)
    waiting = vertex.party("c")
    vertex.ask_keygen(waiting, [waiting, vertex.party("d")], 2, vertex.room(2))
    age(KeyShare.objects.all(), "created_at", 999)
    sweep()
    assert [party.state for party in (*parties, waiting)] == ["active", "active", "created"]


def test_key_generation_that_begins_at_the_same_moment_wins(vertex: Vertex, monkeypatch: pytest.MonkeyPatch) -> None:
    party, other = vertex.party("a"), vertex.party("b")
    age(KeyShare.objects.filter(id=party.key_id), "created_at", 91)
    discard: Callable[[Any], None] = clean_up._discard

    def late(key_id: Any) -> None:
        vertex.ask_keygen(party, [party, other], 2, vertex.room(2))
        discard(key_id)

    monkeypatch.setattr(clean_up, "_discard", late)
    request_clean_up()
    assert party.state == "created"
    assert not Event.objects.filter(action="key.expired").exists()


def test_discarded_key_cannot_be_generated(vertex: Vertex) -> None:
    party, other = vertex.party("a"), vertex.party("b")
    age(KeyShare.objects.filter(id=party.key_id), "created_at", 91)
    request_clean_up()
    with pytest.raises(ApiError) as refused:
        vertex.ask_keygen(party, [party, other], 2, vertex.room(2))
    assert refused.value.err_type == "already_performed_keygen"


@pytest.mark.parametrize("at", ["key destroyed", "rows deleted"])
def test_interrupted_deletion_is_completed(vertex: Vertex, monkeypatch: pytest.MonkeyPatch, at: str) -> None:
    party = vertex.party("a")
    age(KeyShare.objects.filter(id=party.key_id), "created_at", 91)
    request_clean_up()
    age(KeyShare.objects.filter(id=party.key_id), "erased_at", 2)
    owner = KeyShare if at == "key destroyed" else type(PartyIdentity.objects.all())
    with monkeypatch.context() as killing:
        killing.setattr(owner, "delete", Mock(side_effect=Killed))
        with pytest.raises(Killed):
            clean_up_task()
    assert exists(party), "the row names what is left to do"
    clean_up_task()
    assert not exists(party)
    assert not PartyIdentity.objects.filter(public=party.identity).exists()


def test_old_sessions_are_deleted_with_what_the_keystore_has(vertex: Vertex) -> None:
    vertex.keygen("ab", 2)
    session, young = ProtocolSession.objects.order_by("id")
    # Write a session record to the keystore, as a delayed worker may do after the session has ended.
    ref = keystore().keys.make()
    record_write(session.id, SessionRecord(ref, 1), known=None)
    ProtocolSession.objects.update(state="done", finished_at=timezone.now())
    age(ProtocolSession.objects.filter(id=session.id), "finished_at", 31)
    sweep()
    assert list(ProtocolSession.objects.all()) == [young]
    assert record_read(session.id) is None
    assert not keystore().keys.exists(ref)


@pytest.mark.parametrize(("state", "rid", "kept"), [("failed", None, False), ("aborted", b"r" * 32, True)])
def test_reshare_is_kept_if_it_has_begun(vertex: Vertex, state: str, rid: bytes | None, kept: bool) -> None:
    party = vertex.party("a")
    share = KeyShare.objects.get(id=party.key_id)
    ended = {"state": "failed", "finished_at": timezone.now() - timedelta(days=31)}
    session = ProtocolSession.objects.create(kind="reshare", share=share, room="r", deadline=timezone.now(), **ended)
    begun = {"rid": rid, "k": 1, "gid": rid, "public_key": b"p", "old_threshold": 2, "deletions_required": 1}
    Reshare.objects.create(
        user=party.user,
        identity=share.identity,
        session=session,
        role="joining",
        state=state,
        new_share=share,
        scheme="ecdsa",
        new_threshold=2,
        **(begun | {"began_at": timezone.now()} if rid else {}),
    )
    sweep()
    assert Reshare.objects.exists() is ProtocolSession.objects.exists() is kept


def test_sweep_asks_a_worker_only_if_there_is_work(vertex: Vertex) -> None:
    party = vertex.party("a")
    request_clean_up()
    assert ("reshare.clean_up", []) not in vertex.tasks
    KeyShare.objects.filter(id=party.key_id).update(state="discarded", erased_at=timezone.now() - timedelta(days=2))
    request_clean_up()
    assert vertex.tasks[-1] == ("reshare.clean_up", [])
