"""Tests of export, import and backup over REST. Invalid calls are refused, and no error message repeats a secret."""

from typing import Any
from uuid import uuid4

import pytest

from keys.models import Operation, ProtocolSession
from mpc.identity import encode_keygen_id
from tests.api import Api, error_of
from tests.keys.factories import new_active_key, new_key

REFUSED = (400, "bad_request_params")
DISABLED = (400, "server_share_backup_setting_disabled")
IDS = [encode_keygen_id(bytes((n,)) * 32) for n in (1, 2)]


def body_with(**fields: Any) -> dict[str, Any]:
    return {"key_id": str(uuid4()), "room_uuid": str(uuid4()), **fields}


def import_body(**fields: Any) -> dict[str, Any]:
    return body_with(num_parties=3, threshold=2, keygen_ids=IDS, **fields)


def test_calls_that_return_a_secret_cannot_be_asynchronous(alice: Api) -> None:
    body = body_with(export_to=IDS[0])
    assert error_of(alice.call("POST /ecdsa/export/full", body, Prefer="respond-async")) == REFUSED
    route = f"GET /ecdsa/backup/export-key-share/{new_active_key(alice).id}"
    assert error_of(alice.call(route, Prefer="respond-async")) == REFUSED
    assert not Operation.objects.exists()


MALFORMED_KEYS = {"short": "11" * 31, "long": "11" * 33, "not hex": "zz" * 32}
INVALID_SCALARS = {"zero": "00" * 32, "too large": "ff" * 32}  # for Ed25519 these are valid seeds


@pytest.mark.parametrize(
    ("scheme", "name"),
    [
        *(("ed25519", name) for name in MALFORMED_KEYS),
        *((scheme, name) for scheme in ("ecdsa", "bip340") for name in MALFORMED_KEYS | INVALID_SCALARS),
    ],
)
def test_invalid_private_key_is_refused_and_not_repeated(alice: Api, scheme: str, name: str) -> None:
    private_key = (MALFORMED_KEYS | INVALID_SCALARS)[name]
    answer = alice.call(f"POST /{scheme}/import/key-importer", import_body(private_key=private_key))
    assert error_of(answer) == REFUSED
    assert private_key not in answer.content.decode()


@pytest.mark.parametrize(
    "fields",
    [{"key_format": "pem"}, {"chain_code": "11"}, {"private_key": 7}, {"private_key": None}, {"private_key": ""}],
    ids=str,
)
def test_invalid_field_of_an_import_is_refused(alice: Api, fields: dict[str, Any]) -> None:
    body = import_body(private_key="22" * 32) | fields
    assert error_of(alice.call("POST /ed25519/import/key-importer", body)) == REFUSED


@pytest.mark.parametrize("fields", [{"importer_keygen_id": "nobody"}, {"expected_pubkey": "11" * 5}], ids=str)
def test_invalid_field_of_an_import_recipient_is_refused(alice: Api, fields: dict[str, Any]) -> None:
    key = new_key(alice, scheme="ed25519")
    body = import_body(**fields) | {"key_id": str(key.id)}
    assert error_of(alice.call("POST /ed25519/import/import-key-share-recipient", body)) == REFUSED
    assert not ProtocolSession.objects.exists()


@pytest.mark.parametrize("export_to", ["", "vtx1", "nobody", 7, None])
def test_export_to_an_invalid_recipient_is_refused(alice: Api, settings: Any, export_to: Any) -> None:
    settings.VERTEX_EXPORT = True
    body = body_with(export_to=export_to) | {"key_id": str(new_active_key(alice).id)}
    assert error_of(alice.call("POST /ecdsa/export/full", body)) == REFUSED


def test_backups_are_off_by_default(alice: Api) -> None:
    key = new_active_key(alice)
    assert error_of(alice.call(f"GET /ecdsa/backup/export-key-share/{key.id}")) == DISABLED
    assert error_of(alice.call("POST /ecdsa/backup/import-key-share", {"key_share": "AAAA"})) == DISABLED


def test_keys_of_other_users_cannot_be_exported(alice: Api, bob: Api) -> None:
    key = new_active_key(bob)
    unknown = (400, "key_id_not_exists")
    assert error_of(alice.call(f"GET /ecdsa/backup/export-key-share/{key.id}")) == unknown
    body = body_with(export_to=IDS[0]) | {"key_id": str(key.id)}
    assert error_of(alice.call("POST /ecdsa/export/full", body)) == unknown


def test_only_admins_agree_to_a_restored_share(alice: Api, admin: Api) -> None:
    key = new_active_key(alice)
    assert error_of(alice.call(f"POST /keys/{key.id}/agree", {})) == (400, "you_have_to_be_admin")
    assert error_of(admin.call(f"POST /keys/{key.id}/agree", {})) == REFUSED
