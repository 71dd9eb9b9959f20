"""Tests of stored shares: how they are written, read and erased."""

import json
import os
import uuid
from collections.abc import Callable

import pytest

from keys.models import KeyShare, PairState, PartyIdentity
from keys.shares import erasure
from keys.shares.erasure import share_erase, share_key_exists
from keys.shares.identities import identity_create, identity_open
from keys.shares.storage import (
    ShareUnusable,
    journal_entry,
    journal_name,
    pairs_open,
    share_open,
    share_row_from_journal,
    share_store,
)
from keystore import JournalExists, keystore
from mpc.keygen import KeygenResult
from tests.life import Party, Vertex
from tests.mpc.simulator import identity, key
from tests.reshare.attempts import seal_identity


@pytest.fixture
def party(vertex: Vertex) -> Party:
    made = vertex.party("a")
    sealed = seal_identity(identity("a"))
    KeyShare.objects.filter(id=made.key_id).update(identity=sealed)
    return Party("a", made.user, made.key_id, bytes(sealed.public))


def result() -> KeygenResult:
    return key("abc", 2)[identity("a").public]


def keep(party: Party) -> dict[str, object]:
    made = result()
    return share_store(
        share=party.share, opened=made.share, pairs=made.pairs, digest=made.digest, extra={"why": "test"}
    )


def stored(party: Party) -> KeyShare:
    return share_row_from_journal(keep(party))[0]


def test_a_share_is_stored_and_read_back(party: Party) -> None:
    row = stored(party)
    assert (row.state, bytes(row.gid or b""), row.threshold) == ("quarantined", result().gid, 2)
    assert share_open(row).encode() == result().share.encode()
    assert {peer: state.encode() for peer, state in pairs_open(row).items()} == {
        peer: state.encode() for peer, state in result().pairs.items()
    }
    secret = result().share.encode()
    assert secret not in bytes(row.sealed_share or b"")
    assert (journal_entry(row) or {})["extra"] == {"why": "test"}


def test_share_is_in_the_keystore_before_its_row_is_updated(party: Party) -> None:
    keep(party)
    assert party.state == "created"
    assert keystore().journal.read(journal_name(party.identity, result().gid)) is not None
    assert share_key_exists(party.share) is False, "the row has no gid yet"


def test_storing_a_share_again_changes_nothing(party: Party) -> None:
    first, again = keep(party), keep(party)
    assert first == again
    refs = set(keystore().keys.list())
    _, changed = share_row_from_journal(first)
    assert changed
    KeyShare.objects.filter(id=party.key_id).update(state="active")
    row, changed = share_row_from_journal(keep(party))
    assert (changed, row.state) == (False, "active")
    assert set(keystore().keys.list()) == refs
    assert PairState.objects.count() == 2


def test_only_one_of_two_workers_stores_the_share(party: Party, monkeypatch: pytest.MonkeyPatch) -> None:
    journal = keystore().journal
    create = journal.create

    def lose_race(name: str, data: bytes) -> None:
        monkeypatch.setattr(journal, "create", create)
        winner.append(keep(party))
        raise JournalExists(name)

    winner: list[dict[str, object]] = []
    monkeypatch.setattr(journal, "create", lose_race)
    assert keep(party) == winner[0]
    assert len(keystore().keys.list()) == 2 + 3, (
        "two identities, a share and two pairs, but no key of the worker that lost"
    )


def test_share_is_kept_if_its_write_was_repeated(party: Party, monkeypatch: pytest.MonkeyPatch) -> None:
    """Write the share's journal record twice, as the keystore's client may do after a network error."""
    journal = keystore().journal
    create = journal.create

    def twice(name: str, data: bytes) -> None:
        create(name, data)
        create(name, data)

    monkeypatch.setattr(journal, "create", twice)
    row, changed = share_row_from_journal(keep(party))
    assert changed
    assert share_open(row).encode() == result().share.encode()
    assert len(pairs_open(row)) == 2


@pytest.mark.parametrize(("state", "kept"), [("created", True), ("erased", False), ("discarded", False)])
def test_suspended_worker_does_not_store_an_erased_share_again(party: Party, state: str, kept: bool) -> None:
    # The worker was suspended before it wrote the share. Meanwhile another worker stored the same share, and then the
    # share was erased.
    late = party.share
    before = set(keystore().keys.list())
    KeyShare.objects.filter(id=party.key_id).update(state=state)
    made = result()
    arguments = {"opened": made.share, "pairs": made.pairs, "digest": made.digest, "extra": {}}
    if kept:
        assert share_store(share=late, **arguments)["gid"] == made.gid.hex()
        return
    with pytest.raises(ShareUnusable, match=state):
        share_store(share=late, **arguments)
    assert set(keystore().keys.list()) == before
    assert keystore().journal.list("share/") == []


@pytest.mark.parametrize("state", ["quarantined", "active", "retiring", "parked"])
def test_suspended_worker_does_not_destroy_a_share_in_use(
    party: Party, monkeypatch: pytest.MonkeyPatch, state: str
) -> None:
    """Suspend the worker after it has written the share's journal record. Meanwhile the next worker updates the row."""
    journal = keystore().journal
    create = journal.create

    def create_and_take_over(name: str, data: bytes) -> None:
        create(name, data)
        share_row_from_journal(json.loads(data))
        KeyShare.objects.filter(id=party.key_id).update(state=state)

    monkeypatch.setattr(journal, "create", create_and_take_over)
    keep(party)
    row = KeyShare.objects.select_related("identity").get(id=party.key_id)
    assert share_open(row).encode() == result().share.encode()
    assert len(pairs_open(row)) == 2
    assert journal_entry(row) is not None


def test_lost_row_is_restored_from_the_journal(party: Party) -> None:
    stored(party)
    PairState.objects.all().delete()
    KeyShare.objects.all().delete()
    record = journal_entry(KeyShare(identity=identity_row(party), gid=result().gid))
    assert record is not None
    row, changed = share_row_from_journal(record)
    assert changed
    assert (row.id, row.state, row.user) == (party.key_id, "quarantined", party.user)
    assert share_open(row).encode() == result().share.encode()


def identity_row(party: Party) -> PartyIdentity:
    return PartyIdentity.objects.get(public=party.identity)


@pytest.mark.parametrize(
    "change",
    [
        {"id": uuid.uuid4()},
        {"gid": os.urandom(32)},
        {"scheme": "ed25519"},
        {"sealed_share": os.urandom(500)},
        {"data_key": "00" * 16},
        {"public_key": os.urandom(33)},
        {"sealed_share": None},
    ],
    ids=lambda change: next(iter(change)),
)
def test_share_cannot_be_decrypted_after_a_change_of_its_row(party: Party, change: dict[str, object]) -> None:
    row = stored(party)
    for name, value in change.items():
        setattr(row, name, value)
    with pytest.raises(ShareUnusable):
        share_open(row)


def test_share_of_another_vertex_cannot_be_decrypted(party: Party, settings: pytest.FixtureRequest) -> None:
    row = stored(party)
    settings.VERTEX_NAME = "another"  # type: ignore[attr-defined]
    with pytest.raises(ShareUnusable):
        share_open(row)


def test_pair_opens_only_for_its_own_peer_and_with_its_own_key(party: Party) -> None:
    row = stored(party)
    one, two = row.pairs.order_by("id")
    PairState.objects.filter(id=one.id).update(sealed=two.sealed, data_key=two.data_key)
    assert set(pairs_open(row)) == {bytes(two.peer)}
    keystore().keys.destroy(str(two.data_key))
    assert pairs_open(row) == {}


def test_pair_is_decrypted_when_it_is_first_used(party: Party) -> None:
    row = stored(party)
    one, two = row.pairs.order_by("id")
    pairs = pairs_open(row)
    keystore().keys.destroy(str(two.data_key))
    assert bytes(one.peer) in pairs
    assert bytes(two.peer) not in pairs, "its key was destroyed before the first use"


def test_erased_share_cannot_be_recovered(party: Party) -> None:
    row = stored(party)
    KeyShare.objects.filter(id=row.id).update(state="superseded")
    refs = {row.data_key, *row.pairs.values_list("data_key", flat=True)}
    sealed = bytes(row.sealed_share or b"")
    for _ in range(2):
        assert all(share_erase(row).values())
    assert not refs & set(keystore().keys.list())
    assert journal_entry(row) is None
    row.refresh_from_db()
    assert (row.sealed_share, row.data_key, row.state) == (None, None, "superseded")
    assert set(row.pairs.values_list("sealed", "data_key")) == {(None, None)}
    assert not share_key_exists(row)
    row.sealed_share, row.data_key = sealed, next(ref for ref in refs if ref)
    with pytest.raises(ShareUnusable):
        share_open(row)


@pytest.mark.parametrize(
    ("check", "broken"),
    [
        ("keys_destroyed", lambda patch: patch.setattr(keystore().keys, "destroy", lambda ref: None)),
        ("ciphertext_does_not_open", lambda patch: patch.setattr(keystore().keys, "destroy", lambda ref: None)),
        ("journal_copy_gone", lambda patch: patch.setattr(keystore().journal, "destroy", lambda name: None)),
        ("no_session_key_left", lambda patch: patch.setattr(erasure, "session_keys_left", lambda key: True)),
    ],
)
def test_failed_check_of_an_erasure_is_reported(
    party: Party, monkeypatch: pytest.MonkeyPatch, check: str, broken: Callable[[pytest.MonkeyPatch], None]
) -> None:
    row = stored(party)
    KeyShare.objects.filter(id=row.id).update(state="superseded")
    broken(monkeypatch)
    assert share_erase(row)[check] is False


def test_data_key_that_only_the_journal_names_is_erased_too(party: Party) -> None:
    # After a restore, the database and the journal may name different data keys for the share. Both must be destroyed.
    row = stored(party)
    KeyShare.objects.filter(id=row.id).update(state="superseded", data_key=keystore().keys.make())
    row.refresh_from_db()
    assert all(share_erase(row).values())
    assert len(keystore().keys.list()) == 2, "only the keys of the two identities are left"


def test_identity_cannot_be_opened_after_its_key_was_destroyed(vertex: Vertex) -> None:
    row = identity_create()
    assert identity_open(row).public == bytes(row.public)
    keystore().keys.destroy(str(row.data_key))
    with pytest.raises(ShareUnusable):
        identity_open(row)
    row.data_key = None
    with pytest.raises(ShareUnusable):
        identity_open(row)
