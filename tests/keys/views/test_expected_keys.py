"""Tests that a call is refused before it starts if its key is not the one that the caller states."""

from unittest.mock import Mock

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from keys.exports import whole_key
from keys.keygen import importing
from keys.models import ProtocolSession
from keys.sessions import services
from mpc.ed25519 import ED25519
from mpc.identity import encode_keygen_id
from reshare.services import start_reshare
from tests.api import error_of
from tests.decided import allow_reshares
from tests.keys.factories import CHILD, PUBLIC, SECRET, new_active_key, new_key
from tests.keys.views.test_exports import IDS, body_with, import_body
from tests.life import MemoryRelay

PRIVATE = (7**80).to_bytes(32, "little")
AS_SEED = Ed25519PrivateKey.from_private_bytes(PRIVATE).public_key().public_bytes_raw().hex()
AS_SCALAR = ED25519.base_mul(7**80).to_bytes().hex()
ASYNC = {"prefer": "respond-async"}


@pytest.fixture(autouse=True)
def started(monkeypatch):
    """A mock in place of the services that start a protocol."""
    service = Mock()
    monkeypatch.setattr(services, "relay", lambda url: MemoryRelay())
    monkeypatch.setattr("keys.sessions.relays.relay", lambda url: MemoryRelay())
    monkeypatch.setattr(importing, "start_keygen", service)
    monkeypatch.setattr(importing, "seal_to_workers", lambda *parts: b"sealed")
    monkeypatch.setattr(whole_key, "open_session", service)
    monkeypatch.setattr(start_reshare, "join_room", service)
    monkeypatch.setattr(start_reshare, "check_share_is_free", lambda share, besides: None)  # one key is used repeatedly
    return service


def test_importer_with_another_public_key_is_refused_before_anything_starts(alice, started):
    def call(scheme, **fields):
        key = {"key_id": str(new_key(alice, scheme=scheme).id)}
        return alice.call(f"POST /{scheme}/import/key-importer", import_body(**fields) | key, **ASYNC)

    ed25519, secp256k1 = {"private_key": PRIVATE.hex()}, {"private_key": f"{SECRET:064x}\n"}
    assert 'send key_format "scalar"' in call("ed25519", **ed25519, expected_pubkey=AS_SCALAR).json()["err_msg"]
    as_scalar = ed25519 | {"key_format": "Scalar"}
    assert 'send key_format "seed"' in call("ed25519", **as_scalar, expected_pubkey=AS_SEED).json()["err_msg"]
    assert call("ecdsa", **secp256k1, expected_pubkey=CHILD).json()["err_msg"].endswith("key of private_key")
    started.assert_not_called()
    assert call("ed25519", **ed25519, expected_pubkey=AS_SEED).status_code == 202
    assert call("ed25519", **as_scalar, expected_pubkey=AS_SCALAR).status_code == 202
    assert call("ecdsa", **secp256k1, expected_pubkey=PUBLIC).status_code == 202
    assert call("bip340", **secp256k1, expected_pubkey=PUBLIC[2:]).status_code == 202
    for public_key in (AS_SEED, AS_SCALAR):
        assert call("ed25519", private_key=PRIVATE.hex() + public_key, expected_pubkey=public_key).status_code == 202
    assert "second half" in call("ed25519", private_key=PRIVATE.hex() + PUBLIC[2:]).json()["err_msg"]
    assert "must have 32 bytes" in call("ecdsa", private_key=PRIVATE.hex() + AS_SCALAR).json()["err_msg"]
    assert started.call_count == 6


def test_importer_may_name_only_itself_as_the_importer(alice, started):
    key = new_key(alice)
    body = import_body(private_key="22" * 32) | {"key_id": str(key.id)}
    for importer, status in ((IDS[0], 400), (encode_keygen_id(key.identity.public), 202)):
        answer = alice.call("POST /ecdsa/import/key-importer", body | {"importer_keygen_id": importer}, **ASYNC)
        assert answer.status_code == status
    assert started.call_count == 1


def test_holder_of_a_share_is_refused_if_it_states_another_key_or_quorum(alice, started):
    key = new_active_key(alice)
    key.parties = [bytes(key.identity.public).hex(), *key.parties[1:]]
    key.save()
    allow_reshares(key.user)
    reshare = {"keygen_ids": IDS, "new_threshold": 2}
    cases = [
        ("reshare/existing-party", reshare, "expected_pubkey", PUBLIC, CHILD),
        ("reshare/departing-party", reshare, "expected_pubkey", PUBLIC, CHILD),
        ("reshare/existing-party", reshare, "old_threshold", 2, 3),
        ("refresh", {}, "expected_pubkey", PUBLIC, CHILD),
        ("refresh", {}, "new_threshold", 2, 3),
        ("refresh", {}, "others_keygen_ids", IDS, IDS[:1]),
    ]
    for route, fields, name, right, wrong in cases:
        started.reset_mock()
        body = body_with(**fields) | {"key_id": str(key.id)}
        assert alice.call(f"POST /ecdsa/{route}", body | {name: wrong}, **ASYNC).status_code == 400, (route, name)
        started.assert_not_called()
        assert alice.call(f"POST /ecdsa/{route}", body | {name: right}, **ASYNC).status_code == 202, (route, name)
    started.reset_mock()
    export = body_with(export_to=IDS[0], expected_pubkey=CHILD) | {"key_id": str(key.id)}
    assert PUBLIC in alice.call("POST /ecdsa/export/full", export).json()["err_msg"]
    started.assert_not_called()


WALLET_FORMS = [
    ("K" + "w" * 51, "WIF"),
    ("xprv" + "w" * 107, "an extended key (xprv)"),
    ("w" * 88, "Solana key pair"),
    ([124] * 64, "Solana key pair"),
    (" ".join(["wwww"] * 12), "a seed phrase"),
    ("7c" * 31, "wrong length"),
]


def test_refusal_of_a_wallet_export_names_its_form_and_the_wanted_one(alice):
    for given, form in WALLET_FORMS:
        message = alice.call("POST /ed25519/import/key-importer", import_body(private_key=given)).json()["err_msg"]
        assert form in message.partition("Send")[0]
        assert "64 hex digits. `vertex-client import`" in message
        assert not any(part in message for part in ("ww", "7c", "124", "U+"))


def test_discarded_key_id_is_not_said_to_have_a_share(alice):
    body = body_with(keygen_ids=IDS, new_threshold=2) | {"key_id": str(new_key(alice, state="discarded").id)}
    answer = alice.call("POST /ecdsa/reshare/new-party", body)
    assert error_of(answer) == (400, "already_performed_keygen")
    assert "was discarded" in answer.json()["err_msg"]
    assert not ProtocolSession.objects.exists()
