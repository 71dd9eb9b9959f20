"""Tests of reads at running vertices: public keys, ids, receipts, audit events, and the signed newest event of the
log.
"""

from collections.abc import Callable
from typing import Any

import pytest
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import load_pem_public_key

from tests.vertices.contract import SCHEMES
from tests.vertices.outside import Party, sign_body

DERIVE = {
    "ecdsa": "POST /ecdsa/derive-pubkey",
    "ed25519": "POST /ed25519/derive-pubkey",
    "bip340": "POST /bip340/derive-tweak-pubkey",
}
LENGTHS = {"ecdsa": 33, "ed25519": 32, "bip340": 32}  # length of a public key in bytes


@pytest.mark.parametrize("scheme", SCHEMES)
def test_every_party_derives_the_same_public_keys(key_of: Callable[[str], list[Party]], scheme: str) -> None:
    parties = key_of(scheme)

    def derived(party: Party, path: Any) -> str:
        answer = party.user.ok(DERIVE[scheme], {"key_id": party.key_id, "derivation_path": path})
        return answer.get("pubkey") or answer["compressed"]

    public = parties[0].key["public_key"]
    assert len(public) == 2 * LENGTHS[scheme]
    assert {derived(party, []) for party in parties} == {public}
    children = {derived(party, [44, 60, 0, 0, 7]) for party in parties}
    assert len(children) == 1
    assert children != {public}
    assert {derived(parties[0], path) for path in ("m/44/60/0/0/7", ["44", "60", "0", "0", "7"])} == children


def test_user_registers_and_lists_accounts(key_of: Callable[[str], list[Party]]) -> None:
    party = key_of("ecdsa")[0]
    route = f"/keys/{party.key_id}/accounts"
    account = party.user.ok(f"POST {route}", {"derivation_path": "m/0/7"})
    own, registered = party.user.ok(f"GET {route}")["results"]
    assert (own["derivation_path"], registered["derivation_path"], registered) == ([], [0, 7], account)
    assert party.user.refused(f"POST {route}", {"derivation_path": "m/0'"}) == "bad_request_params"
    assert party.user.refused("GET /keys/x/accounts") == "key_id_not_exists"


def test_operator_names_an_address_and_removes_the_name(key: list[Party]) -> None:
    admin = key[0].admin
    entry = admin.ok("POST /address-book", {"name": "Landlord", "address": "0x" + "47" * 20})
    assert entry in admin.ok("GET /address-book")["results"]
    admin.ok(f"DELETE /address-book/{entry['address_id']}")
    assert entry not in admin.ok("GET /address-book")["results"]


def test_user_names_and_renames_a_key(key: list[Party]) -> None:
    user = key[0].user
    made = user.ok("GET /ecdsa/create?name=Cold%20wallet")
    assert user.ok(f"GET /keys/{made['key_id']}")["name"] == "Cold wallet"
    renamed = user.ok(f"POST /keys/{made['key_id']}/name", {"name": "Old wallet"})
    assert renamed["name"] == "Old wallet"
    assert user.refused(f"POST /keys/{made['key_id']}/name", {"name": ""}) == "bad_request_params"
    assert user.refused("POST /keys/x/name", {"name": "y"}) == "key_id_not_exists"


@pytest.mark.parametrize("scheme", SCHEMES)
def test_key_can_not_be_used_before_its_generation(new_parties: Callable[..., list[Party]], scheme: str) -> None:
    [party] = new_parties(1, scheme)
    user, key_id = party.user, party.key_id
    before = "key_operation_before_keygen"
    assert user.refused(f"POST /{scheme}/sign", sign_body(party, key_id)) == before
    assert user.refused(DERIVE[scheme], {"key_id": key_id, "derivation_path": []}) == before
    assert user.refused(f"POST /{scheme}/refresh", {"key_id": key_id, "room_uuid": key_id}) == before
    assert user.ok(f"GET /{scheme}/export-id/{key_id}") == {"export_id": party.keygen_id}


def test_description_of_a_key_has_its_quorum_but_no_secret(key: list[Party]) -> None:
    descriptions = [party.key for party in key]
    assert {(each["state"], each["threshold"], each["num_parties"], each["scheme"]) for each in descriptions} == {
        ("active", 2, 3, "ecdsa")
    }
    assert all(set(each["parties"]) == {party.keygen_id for party in key} for each in descriptions)
    assert not {name for each in descriptions for name in each if "secret" in name or "sealed" in name}
    [line] = [line for line in key[0].user.ok("GET /keys")["results"] if line["key_id"] == key[0].key_id]
    assert line.items() <= descriptions[0].items()


def test_receipts_of_a_key_generation_can_be_copied_to_another_vertex(key: list[Party]) -> None:
    bundle = key[0].user.ok(f"GET /keys/{key[0].key_id}/receipts")
    assert len(bundle["receipts"]) == 3
    assert key[1].user.ok(f"POST /keys/{key[1].key_id}/receipts", bundle) == {"new": 0}
    wrong = {"receipts": [bundle["receipts"][0][:-2]]}
    assert key[1].user.refused(f"POST /keys/{key[1].key_id}/receipts", wrong) == "bad_receipt"
    # A key has no receipts before it is generated.
    created = key[0].user.ok("GET /ecdsa/create", idempotency_key="no receipts")
    assert key[0].user.refused(f"POST /keys/{created['key_id']}/receipts", bundle) == "key_operation_before_keygen"


def test_head_of_the_audit_log_is_signed(key: list[Party]) -> None:
    admin = key[0].admin
    head = admin.ok("GET /audit/head")
    pem = admin.ok("GET /identity-pubkey")
    signer = load_pem_public_key(pem.encode())
    assert isinstance(signer, ec.EllipticCurvePublicKey)
    signer.verify(bytes.fromhex(head["signature"]), head["statement"].encode(), ec.ECDSA(SHA256()))
