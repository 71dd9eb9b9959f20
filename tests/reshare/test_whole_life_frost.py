"""Tests of the whole life of Ed25519 and BIP340 keys with real sessions: keygen, signatures, refresh and reshare."""

import hashlib
from typing import Any

import pytest
from coincurve import PublicKeyXOnly
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey

from audit.models import Event
from keys.models import KeyShare, PairState, ProtocolSession
from keys.selectors import public_key_hex
from keys.sessions import worker
from mpc.frost.keys import signing_key
from mpc.schemes import scheme_of
from reshare.models import Reshare
from tests.decided import confirm
from tests.life import Party, Vertex, in_parallel
from tests.reshare.requests import new_parties, refresh, reshare
from vertex.errors import ApiError

pytestmark = pytest.mark.long

MESSAGE = b"not a digest"


def verify_signature(party: Party, signature: str, path: tuple[int, ...] = (), tweak: bytes | None = None) -> None:
    """Verify a signature with OpenSSL or libsecp256k1, for the public key that the API derives."""
    share = party.share
    key = signing_key(share.scheme, bytes(share.public_key or b""), bytes(share.chain_code or b""), path, tweak)
    public_key = scheme_of(share.scheme).external_key(key.public.to_bytes())
    if share.scheme == "ed25519":
        Ed25519PublicKey.from_public_bytes(public_key).verify(bytes.fromhex(signature), MESSAGE)
    else:
        assert PublicKeyXOnly(public_key).verify(bytes.fromhex(signature), MESSAGE)


def sign_and_verify(vertex: Vertex, parties: list[Party], **more: Any) -> str:
    operations = vertex.sign(parties, MESSAGE, **more)
    assert {operation.state for operation in operations} == {"done"}, operations[0].result
    results = [operation.result for operation in operations]
    assert all(result == results[0] and set(result) == {"signature"} for result in results)
    verify_signature(parties[0], results[0]["signature"], **more)
    return str(results[0]["signature"])


def reshare_with(vertex: Vertex, staying: list[Party], joiner: Party) -> list[Party]:
    share = staying[0].share
    expected = bytes.fromhex(public_key_hex(share.scheme, share.public_key) or "")
    rows = reshare(vertex, staying, [joiner], 2, expected_pubkey=expected)
    for row in rows[:2]:
        confirm(row)
    vertex.run()
    return new_parties([*staying, joiner], rows)


@pytest.mark.parametrize("scheme", ["ed25519", "bip340"])
def test_key_can_sign_after_a_refresh_and_a_reshare(vertex: Vertex, scheme: str) -> None:
    first = vertex.keygen("abc", 2, scheme)
    public_key = bytes(first[0].share.public_key or b"")
    sign_and_verify(vertex, first[:2])
    sign_and_verify(vertex, first, path=(3,))
    if scheme == "bip340":
        sign_and_verify(vertex, first[1:], tweak=b"")
        sign_and_verify(vertex, first[1:], tweak=bytes(range(32)), path=(3,))
    released = Event.objects.filter(action="sign.released").values_list("data", flat=True)
    assert {data["digest"] for data in released} == {hashlib.sha256(MESSAGE).hexdigest()}
    assert not ProtocolSession.objects.filter(params__has_key="message").exists(), "messages are not kept"

    second = new_parties(first, refresh(vertex, first))
    assert [party.state for party in first] == ["erased"] * 3
    assert [party.state for party in second] == ["active"] * 3
    sign_and_verify(vertex, second[1:])

    third = reshare_with(vertex, second[:2], vertex.party("d", scheme))
    assert [party.state for party in third] == ["active"] * 3
    assert [party.state for party in second[:2]] == ["erased"] * 2
    assert {bytes(party.share.public_key or b"") for party in third} == {public_key}
    sign_and_verify(vertex, third[1:], path=(3,))
    with pytest.raises(ApiError) as refused:
        vertex.ask_sign(second[0], vertex.room(2))
    assert refused.value.err_type == "share_erased"
    assert not PairState.objects.exists()
    assert set(Reshare.objects.values_list("state", flat=True)) <= {"complete", "clean"}


@pytest.mark.parametrize(
    ("first", "second", "field"),
    [
        ({"tweak": b""}, {}, "tweak"),
        ({}, {"path": (1,)}, "path"),
        ({"tweak": bytes(32)}, {"tweak": b""}, "tweak"),
    ],
    ids=["tweak and none", "path and none", "two tweaks"],
)
def test_signing_fails_if_the_parties_requests_differ(
    vertex: Vertex, first: dict[str, Any], second: dict[str, Any], field: str
) -> None:
    parties = vertex.keygen("ab", 2, "bip340")
    room = vertex.room(2)
    operations = [
        vertex.ask_sign(party, room, MESSAGE, **fields) for party, fields in zip(parties, (first, second), strict=True)
    ]
    in_parallel([lambda: worker.run_next_session("sign")] * 2)
    for operation in operations:
        operation.refresh_from_db()
        assert operation.state == "failed"
        assert operation.result["err_type"] == "executor_result"
        assert f"parameters differ: {field}" in operation.result["err_msg"]
    assert not ProtocolSession.objects.filter(params__has_key="message").exists(), "messages are not kept"
    assert not Event.objects.filter(action="sign.released").exists()


def test_share_superseded_after_the_request_does_not_sign(vertex: Vertex) -> None:
    parties = vertex.keygen("ab", 2, "ed25519")
    room = vertex.room(2)
    operations = [vertex.ask_sign(party, room, MESSAGE) for party in parties]
    KeyShare.objects.filter(id=parties[0].key_id).update(state="superseded")
    in_parallel([lambda: worker.run_next_session("sign")] * 2)
    for operation in operations:
        operation.refresh_from_db()
    assert [operation.state for operation in operations] == ["failed", "failed"]
    assert operations[0].result["err_type"] == "share_superseded"
    assert not Event.objects.filter(action="sign.released").exists()
