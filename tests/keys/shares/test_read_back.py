"""A holder signs STORED only for material that a restarted worker could read."""

import shutil
from pathlib import Path

import pytest

from keys.models import PairState, Receipt
from keys.shares import storage
from keys.shares.read_back import read_back
from keys.shares.storage import ShareUnusable
from keystore import KeystoreUnavailable, keystore
from tests.reshare.requests import refresh


@pytest.fixture
def lose_next_pair_state(monkeypatch):
    """A function after which the data key of one pair state disappears as soon as it is written."""
    seal = storage.pairs_seal

    def seal_and_lose(**arguments):
        monkeypatch.setattr(storage, "pairs_seal", seal)
        sealed = seal(**arguments)
        keystore().keys.destroy(sealed[0]["data_key"])
        return sealed

    return lambda: monkeypatch.setattr(storage, "pairs_seal", seal_and_lose)


def test_refresh_that_loses_a_pair_state_aborts_and_keeps_the_old_shares(vertex, lose_next_pair_state):
    parties = vertex.keygen("ab", 2)
    lose_next_pair_state()
    rows = refresh(vertex, parties)
    assert [row.state for row in rows] == ["aborted"] * 2
    assert sorted(row.session.operation.state for row in rows)[-1] == "failed"
    assert Receipt.objects.filter(subject=rows[0].rid, kind="STORED").count() < 2
    assert [call.state for call in vertex.sign(parties)] == ["done"] * 2


def test_key_generation_that_loses_a_pair_state_activates_no_share(vertex, lose_next_pair_state):
    parties, room = [vertex.party(name) for name in "ab"], vertex.room(2)
    lose_next_pair_state()
    for party in parties:
        vertex.ask_keygen(party, parties, 2, room)
    vertex.run()
    assert [party.state for party in parties] == ["quarantined"] * 2
    assert Receipt.objects.filter(kind="STORED").count() == 1


def test_read_back_needs_the_identity_and_the_share_but_not_the_pair_states_of_a_share_in_use(vertex):
    a, b, c = vertex.keygen("abc", 2)
    keystore().keys.destroy(a.share.identity.data_key)
    keystore().keys.destroy(b.share.data_key)
    keystore().keys.destroy(PairState.objects.filter(share=c.share).first().data_key)
    for party in (a, b):
        with pytest.raises(ShareUnusable):
            read_back(party.key_id)
    assert read_back(c.key_id).identity.public == c.identity


@pytest.mark.parametrize("gone", [".", "keys", "keystore"], ids=["directory", "subdirectory", "header"])
def test_open_keystore_that_a_new_process_would_not_find_proves_nothing(vertex, settings, tmp_path, gone):
    party, _ = vertex.keygen("ab", 2, "ed25519")
    shutil.move(Path(settings.VERTEX_KEYSTORE) / gone, tmp_path / "elsewhere")
    storage.share_open(party.share)  # this process still has the directory open
    with pytest.raises(KeystoreUnavailable):
        read_back(party.key_id)
