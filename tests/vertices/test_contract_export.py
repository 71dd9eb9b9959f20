"""Tests of the import and export of private keys, and of backups of shares, at running vertices."""

import hashlib
import secrets
from collections.abc import Callable
from dataclasses import replace
from datetime import datetime
from typing import Any

import pytest
from coincurve import PrivateKey, PublicKeyXOnly
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from cluster.cluster import Cluster
from mpc.sealing import unseal
from tests.vertices.conftest import BACKUP_KEY
from tests.vertices.contract import SCHEMES
from tests.vertices.outside import (
    Caller,
    Party,
    call_with_approval,
    keygen,
    keygen_body,
    new_party,
    new_user,
    parallel_map,
    room,
    sign,
    sign_body,
    until,
)
from vertex.kits.backup_container import BACKUP, Container, parse_content

ED25519_ORDER = 2**252 + 27742317777372353535851937790883648493


def public_of(scheme: str, secret: bytes) -> str:
    """Return the public key that wallets compute from a private key. For Ed25519, the private key is the seed."""
    if scheme == "ecdsa":
        return PrivateKey(secret).public_key.format().hex()
    if scheme == "bip340":
        return PublicKeyXOnly.from_secret(secret).format().hex()
    return Ed25519PrivateKey.from_private_bytes(secret).public_key().public_bytes_raw().hex()


def scalar_of(seed: bytes) -> int:
    """Return the secret scalar of an Ed25519 seed (RFC 8032, section 5.1.5), reduced modulo the group order."""
    low = bytearray(hashlib.sha512(seed).digest()[:32])
    low[0] &= 248
    low[31] = low[31] & 127 | 64
    return int.from_bytes(low, "little") % ED25519_ORDER


def is_the_same(scheme: str, secret: bytes, exported: bytes) -> bool:
    if scheme == "ed25519":
        return int.from_bytes(exported[:32], "little") == scalar_of(secret)
    return public_of(scheme, exported) == public_of(scheme, secret)


@pytest.mark.parametrize("scheme", SCHEMES)
def test_imported_key_signs_and_is_exported_unchanged(new_parties: Callable[..., list[Party]], scheme: str) -> None:
    importer, recipient, third = parties = new_parties(3, scheme)
    secret = secrets.token_bytes(32)
    name = room(importer, 3)

    def imported(party: Party) -> Any:
        body = keygen_body(party, parties, 2, name)
        if party is importer:
            return party.user.ok(f"POST /{scheme}/import/key-importer", body | {"private_key": secret.hex()})
        return party.user.ok(f"POST /{scheme}/import/import-key-share-recipient", body)

    assert parallel_map(parties, imported) == [{}] * 3
    assert {party.key["public_key"] for party in parties} == {public_of(scheme, secret)}
    sign([recipient, third])
    again = keygen_body(importer, parties, 2, room(importer, 3)) | {"private_key": secret.hex()}
    assert importer.user.refused(f"POST /{scheme}/import/key-importer", again) == "already_performed_keygen"

    # Any two parties can together export the whole key to one of them.
    name = room(importer, 2)
    call = f"POST /{scheme}/export/full"
    export_to = recipient.user.ok(f"GET /{scheme}/export/exportId/{recipient.key_id}")["export_id"]
    body = {"export_to": export_to, "room_uuid": name}
    both = [importer, recipient]
    for party in both:  # operators of both vertices must approve the export before it can run
        waiting = party.user.call(call, body | {"key_id": party.key_id}).body["decision_id"]
        assert party.admin.ok(f"POST /decisions/{waiting}/approve", {})["state"] == "taken"
    body["room_uuid"] = name = room(importer, 2)
    answers = parallel_map(both, lambda party: party.user.ok(call, body | {"key_id": party.key_id}))
    assert answers[0] == {}
    assert set(answers[1]) == {"private_key", "chain_code", "scheme", "public_key"}
    assert is_the_same(scheme, secret, bytes.fromhex(answers[1]["private_key"]))
    # The two parties refuse to use their shares from now on, because somebody has a copy of the whole private key.
    for party in (importer, recipient):
        assert party.user.refused(f"POST /{scheme}/sign", sign_body(party, name)) == "share_superseded"
        refresh = {"key_id": party.key_id, "room_uuid": name}
        assert party.user.refused(f"POST /{scheme}/refresh", refresh) == "share_superseded"


@pytest.mark.parametrize("scheme", SCHEMES)
def test_share_backup_is_refused_unless_the_operator_enables_it(
    key_of: Callable[[str], list[Party]], scheme: str
) -> None:
    first = key_of(scheme)[0]
    disabled = "server_share_backup_setting_disabled"
    assert first.user.refused(f"GET /{scheme}/backup/export-key-share/{first.key_id}") == disabled


def test_operator_gets_a_backup_that_the_backup_key_opens(new_parties: Callable[..., list[Party]]) -> None:
    *_, c = parties = new_parties(3, "ed25519")
    public = keygen(parties, 2)
    backup = c.admin.ok(f"POST /keys/{c.key_id}/backup", {})
    assert backup["export_type"] == "encrypted"
    share = parse_content(unseal(BACKUP_KEY, Container.parse(backup["key_share"]).body, BACKUP))[1]
    assert bytes.fromhex(public) in share.encode()


@pytest.mark.parametrize("scheme", SCHEMES)
def test_share_is_moved_to_another_vertex_with_a_backup(cluster: Cluster, scheme: str) -> None:
    """Back up a share at D, which allows backups, and restore it at E. The restored share is suspended until E's
    operator approves it.
    """
    a, d, e = (cluster.vertex(name) for name in "ade")
    stays, leaves = parties = [new_party(vertex.url, vertex.admin_token, scheme) for vertex in (a, d)]
    public = keygen(parties, 2)
    backup = call_with_approval(leaves, f"GET /{scheme}/backup/export-key-share/{leaves.key_id}")
    assert set(backup) == {"key_share", "export_type"}
    assert backup["export_type"] == "plaintext"
    take_in = f"POST /{scheme}/backup/import-key-share"
    assert leaves.user.refused(take_in, backup) == "unique_violation"
    for wrong in ({"key_share": "AAAA"}, {"key_share": 7}, {"export_type": "encrypted"}, {"export_type": "x"}):
        assert leaves.user.refused(take_in, backup | wrong) == "bad_request_params"

    user, user_id = new_user(e.url, e.admin_token)
    answer = user.ok(take_in, backup)
    assert set(answer) == {"key_id", "bans_known_until"}
    key_id = answer["key_id"]
    moved = replace(leaves, admin=Caller(e.url, e.admin_token), user=user, user_id=user_id, key_id=key_id)
    assert moved.key["public_key"] == public
    assert user.refused(f"POST /{scheme}/sign", sign_body(moved, room(moved, 2))) == "reshare_conflict"
    deadlines = [datetime.fromisoformat(each["bans_known_until"]) for each in (answer, moved.key["restored"])]
    assert deadlines[0] == deadlines[1]
    agreement = {"reason": "D is closed down", "statement_hash": moved.key["restored"]["statement_hash"]}
    assert moved.admin.ok(f"POST /keys/{key_id}/agree", agreement) == {"agreed": True}
    assert moved.key["restored"] is None
    # The share may sign again. This call fails only because its room does not exist.
    assert user.refused(f"POST /{scheme}/sign", sign_body(moved, key_id)) == "bad_request_params"
    if scheme != "ecdsa":  # a restored ECDSA share can't sign before the key is refreshed
        sign([stays, moved])


def test_import_is_in_both_ledgers_until_the_importer_states_its_destruction(cluster: Cluster) -> None:
    importer, other = parties = [new_party(each.url, each.admin_token, "ed25519") for each in cluster.vertices[:2]]
    name = room(importer, 2)

    def imported(party):
        route, more = (
            ("key-importer", {"private_key": secrets.token_hex(32)})
            if party is importer
            else ("import-key-share-recipient", {})
        )
        party.user.ok(f"POST /ed25519/import/{route}", keygen_body(party, parties, 2, name) | more)

    parallel_map(parties, imported)

    def holdings(party):
        return [x for key in party.user.ok("GET /ledger")["results"] for x in key["generations"][0]["holdings"]]

    [own], [seen] = map(holdings, parties)
    assert (own["kind"], own["here"], seen["keygen_id"]) == ("import", True, importer.keygen_id)
    assert other.admin.refused(f"POST /ledger/{seen['holding_id']}/destroyed", {}) == "bad_request_params"
    other.admin.ok(f"POST /ledger/{seen['holding_id']}/lost", {})
    for route in ("lost", "found"):
        other.admin.ok(f"POST /ledger/{route}", {"holder": importer.keygen_id})
    assert other.user.ok(f"GET /keys/{other.key_id}/ledger")["could_sign"]
    importer.admin.ok(f"POST /ledger/{own['holding_id']}/destroyed", {})
    until(lambda: holdings(importer), [])
    carried = importer.user.ok(f"GET /keys/{importer.key_id}/ledger/receipts")
    assert (other.user.ok("POST /ledger/receipts", carried), holdings(other)) == ({"new": 1}, [])
