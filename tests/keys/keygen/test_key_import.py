"""Tests of the import of an existing private key. The vertex must delete this key when the import has ended."""

import hashlib
from typing import Any

import pytest
from nacl.signing import SigningKey

from keys.calls import sealed_secrets
from keys.models import BoxKey, Erasure, ProtocolSession
from keys.sessions.message_log import SessionLog
from keystore import keystore
from mpc.importing import scalar_of
from mpc.schemes import group_of
from tests.life import Killed, Vertex
from vertex.errors import ApiError

pytestmark = pytest.mark.check

SEED = hashlib.sha256(b"a key from elsewhere").digest()
CHAIN_CODE = hashlib.sha256(b"its chain code").digest()


@pytest.mark.parametrize("scheme", ["ecdsa", "ed25519", "bip340"])
def test_an_imported_key_is_active_and_signs(vertex: Vertex, scheme: str) -> None:
    parties = [vertex.party(name, scheme) for name in "abc"]
    key = scalar_of(scheme, SEED).reveal()
    public = group_of(scheme).base_mul(group_of(scheme).decode_scalar(key)).to_bytes()
    done = vertex.import_key(
        parties, 2, key, CHAIN_CODE, expected_pubkey=public, importer_keygen_id=parties[0].keygen_id
    )
    assert [operation.state for operation in done] == ["done"] * 3, done[0].result
    assert {party.state for party in parties} == {"active"}
    assert {bytes(party.share.public_key or b"") for party in parties} == {public}
    assert {bytes(party.share.chain_code or b"") for party in parties} == {CHAIN_CODE}
    if scheme == "ed25519":
        assert public == bytes(SigningKey(SEED).verify_key)
    assert [operation.state for operation in vertex.sign(parties[1:])] == ["done"] * 2


def test_imported_secret_is_deleted_once_the_shares_are_stored(vertex: Vertex) -> None:
    parties = [vertex.party(name, "ed25519") for name in "ab"]
    vertex.import_key(parties, 2, scalar_of("ed25519", SEED).reveal(), CHAIN_CODE)
    sessions = ProtocolSession.objects.filter(kind="import")
    assert sessions.count() == 2
    assert all("sealed" not in session.params for session in sessions)
    assert Erasure.objects.filter(cause=Erasure.Cause.IMPORT).count() == 2


def test_failed_import_keeps_no_secret(vertex: Vertex) -> None:
    parties = [vertex.party(name, "ed25519") for name in "ab"]
    done = vertex.import_key(
        parties, 2, scalar_of("ed25519", SEED).reveal(), CHAIN_CODE, importer_keygen_id=parties[1].keygen_id
    )
    assert "importer_keygen_id" in done[1].result["err_msg"]
    importer = ProtocolSession.objects.get(share=parties[0].key_id)
    assert (importer.state, "sealed" in importer.params) == ("failed", False)
    assert Erasure.objects.filter(cause=Erasure.Cause.SESSION).exists()
    assert {party.state for party in parties} == {"created"}


def test_import_continues_after_a_crash_of_its_worker(vertex: Vertex, monkeypatch: pytest.MonkeyPatch) -> None:
    """Kill the importer's worker after round 1. The next worker must send shares of the same polynomial."""
    sent, died = SessionLog.send, []

    def dying(log: Any, round: int, frames: Any) -> None:
        sent(log, round, frames)
        if round == 1 and not died:
            died.append(round)
            raise Killed

    monkeypatch.setattr(SessionLog, "send", dying)
    parties = [vertex.party(name, "ed25519") for name in "ab"]
    with pytest.raises(Killed):
        vertex.import_key(parties, 2, scalar_of("ed25519", SEED).reveal(), CHAIN_CODE)
    ProtocolSession.objects.update(lease_until=None)
    vertex.run()
    assert {party.state for party in parties} == {"active"}
    assert bytes(parties[0].share.public_key or b"") == bytes(SigningKey(SEED).verify_key)


# --- secrets that web processes encrypt for workers ---------------------------------------------------------------


def test_sealed_secret_opens_only_for_its_purpose_and_place(vertex: Vertex) -> None:
    sealed_secrets.ensure_box()
    sealed = sealed_secrets.seal_to_workers(b"secret", "import", b"here")
    assert sealed_secrets.open_in_worker(sealed, "import", b"here") == b"secret"
    assert b"secret" not in sealed
    for changed, purpose, place in (
        (sealed, "backup", b"here"),
        (sealed, "import", b"there"),
        (sealed[:-1] + bytes((sealed[-1] ^ 1,)), "import", b"here"),
        (b"", "import", b"here"),
    ):
        with pytest.raises(ApiError):
            sealed_secrets.open_in_worker(changed, purpose, place)


def test_secret_cannot_be_sealed_before_a_worker_has_started(transactional_db: None) -> None:
    with pytest.raises(ApiError) as error:
        sealed_secrets.seal_to_workers(b"secret", "import")
    assert error.value.err_type == "not_ready"


def test_used_box_key_is_replaced_and_destroyed(vertex: Vertex, settings: Any) -> None:
    sealed_secrets.ensure_box()
    old = BoxKey.objects.get()
    sealed_secrets.box_renew()
    assert BoxKey.objects.get() == old, "an unused key is kept"
    sealed = sealed_secrets.seal_to_workers(b"secret", "import")
    assert sealed_secrets.request_renewal() == 0, "a sealed secret may still be on its way"
    settings.VERTEX_SYNC_TIMEOUT = 0
    assert sealed_secrets.request_renewal() == 1
    assert vertex.tasks[-1][0] == "keys.box_renew"
    sealed_secrets.box_renew()
    new = BoxKey.objects.get()
    assert bytes(new.public) != bytes(old.public)
    assert not keystore().keys.exists(old.data_key)
    assert Erasure.objects.get().cause == Erasure.Cause.IMPORT
    with pytest.raises(ApiError):
        sealed_secrets.open_in_worker(sealed, "import")


def test_a_box_key_is_kept_while_an_import_needs_it(vertex: Vertex, settings: Any) -> None:
    settings.VERTEX_SYNC_TIMEOUT = 0
    party = vertex.party("a", "ed25519")
    sealed_secrets.ensure_box()
    sealed_secrets.seal_to_workers(b"secret", "import")
    waiting = {"kind": "import", "share": party.share, "params": {"sealed": "00"}, "room": "r"}
    session = ProtocolSession.objects.create(deadline=party.share.created_at, **waiting)
    assert not sealed_secrets.renewal_due()
    session.delete()
    assert sealed_secrets.renewal_due()


def test_a_box_key_that_the_keystore_lost_is_replaced(vertex: Vertex) -> None:
    sealed_secrets.ensure_box()
    keystore().keys.destroy(BoxKey.objects.get().data_key)
    sealed_secrets.ensure_box()
    assert sealed_secrets.open_in_worker(sealed_secrets.seal_to_workers(b"x", "import"), "import") == b"x"
