"""Tests of a letter's envelope, of the letterboxes' addresses, and of their formats."""

import base64
import json
import random
from collections.abc import Callable
from dataclasses import replace
from typing import Any
from uuid import UUID, uuid4

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from keys import party_lists
from keys.sessions.inboxes import address_at
from mpc.sealing import seal
from peers.letters.envelope import MAX_LETTER, TYPE, BadLetter
from peers.letters.kinds import MAX_LISTED, Answer, Content, Decided, Invitation, Reply, RequestedSignature, Settled
from peers.own_keys import OwnKeys
from tests.peers.made import channel_between, new_keys

A, B, C = new_keys(), new_keys(), new_keys()
A_TO_B, AT_B = channel_between(A, B), channel_between(B, A)
NOW, ID, PARTY = 1_800_000_000, UUID(int=7), "ab" * 32
SETTLED = Settled([ID])
INVITATION = Invitation(ID, True, PARTY, PARTY, [PARTY, PARTY], PARTY * 2, [RequestedSignature(ID, {"msg": "00"}, NOW)])


def claims(**changed: Any) -> dict[str, Any]:
    content = {"kind": "settled", "decisions": [str(ID)]}
    return {"aud": A_TO_B.fingerprint, "iat": NOW, "jti": str(uuid4()), "content": content} | changed


def signed(payload: Any, key: Any = A.identity, algorithm: str = "ES256", **headers: Any) -> bytes:
    """Return a JWS that is a's valid letter to b, except for what the arguments change."""
    text = payload if isinstance(payload, bytes) else json.dumps(payload).encode()
    load = jwt.Key.from_secret if algorithm == "HS256" else jwt.Key.load
    loaded = None if algorithm == "none" else load(key, algorithm)
    return jwt.api_jws.encode(text, loaded, algorithm, headers={"typ": TYPE} | headers).encode()


def sealed(*arguments: Any, **headers: Any) -> bytes:
    return A_TO_B.seal(signed(*arguments, **headers))


def with_content(**content: Any) -> bytes:
    return sealed(claims(content=content))


def with_reply(**reply: Any) -> bytes:
    return with_content(kind="answer", topic=str(ID), others=reply)


def with_other_payload() -> bytes:
    head, _, signature = signed(claims()).split(b".")
    return A_TO_B.seal(b".".join([head, signed(claims(iat=NOW + 1)).split(b".")[1], signature]))


def with_header(header: bytes) -> bytes:
    return A_TO_B.seal(base64.urlsafe_b64encode(header).rstrip(b"=") + b"." + signed(claims()).partition(b".")[2])


def reason_for(letter: bytes) -> str:
    with pytest.raises(BadLetter) as refused:
        AT_B.read(letter)
    return refused.value.reason


@pytest.mark.parametrize(
    "content",
    [INVITATION, Answer(ID, {ID: Reply("approval", "a_b", ID)}), Decided([ID]), SETTLED],
    ids=lambda content: type(content).__name__,
)
def test_recipient_reads_what_the_sender_wrote(content: Content) -> None:
    first, second = (AT_B.read(A_TO_B.write(content, now=NOW)) for _ in range(2))
    assert (first.content, first.iat) == (content, NOW)
    assert first.jti != second.jti


def test_unknown_claims_of_a_later_release_are_ignored() -> None:
    assert AT_B.read(sealed(claims(later=1))).content == SETTLED


A_PUBLIC = A.identity.public_key().public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)
BAD_LETTERS: dict[str, tuple[Callable[[], bytes], str]] = {
    "no type": (lambda: sealed(claims(), typ=None), "forged"),
    "type of a party list": (lambda: sealed(claims(), typ=party_lists.TYPE), "forged"),
    "type of a rule server's request": (lambda: sealed(claims(), typ="JWT"), "forged"),
    "for another vertex": (lambda: sealed(claims(aud=channel_between(A, C).fingerprint)), "forged"),
    "for its sender": (lambda: sealed(claims(aud=A_TO_B.own_fingerprint)), "forged"),
    "algorithm none": (lambda: sealed(claims(), None, "none"), "forged"),
    "HS256 with the public key": (lambda: sealed(claims(), A_PUBLIC, "HS256"), "forged"),
    "signed by a third vertex": (lambda: sealed(claims(), C.identity), "forged"),
    "signed by its recipient": (lambda: sealed(claims(), B.identity), "forged"),
    "payload of another letter": (with_other_payload, "forged"),
    "sent back to its sender": (lambda: AT_B.write(SETTLED, now=NOW), "malformed"),
    "sealed to another vertex": (lambda: channel_between(A, C).write(SETTLED, now=NOW), "malformed"),
    "for another letterbox": (lambda: channel_between(C, B).seal(signed(claims())), "malformed"),
    "for the way back": (lambda: replace(A_TO_B, outbound=A_TO_B.inbound).seal(signed(claims())), "malformed"),
    "other purpose": (lambda: seal(A_TO_B.letter_key, signed(claims()), "x", A_TO_B.outbound.encode()), "malformed"),
    "not sealed": (lambda: signed(claims()), "malformed"),
    "not signed": (lambda: A_TO_B.seal(json.dumps(claims()).encode()), "malformed"),
    "empty": (lambda: b"", "malformed"),
    "header is a list": (lambda: with_header(b"[]"), "malformed"),
    "algorithm is a list": (lambda: with_header(b'{"alg": ["ES256"]}'), "forged"),
    "deep header": (lambda: with_header(b"[" * 200_000), "malformed"),
    "deep payload": (lambda: sealed(b'{"later":' + b"[" * 200_000), "malformed"),
    "several recipients": (lambda: sealed(claims(aud=[A_TO_B.fingerprint])), "malformed"),
    "no id": (lambda: sealed(claims(jti=None)), "malformed"),
    "huge time": (lambda: sealed(claims(iat=10**30)), "malformed"),
    "negative time": (lambda: sealed(claims(iat=-1)), "malformed"),
    "unknown kind": (lambda: with_content(kind="export"), "malformed"),
    "too many ids": (lambda: A_TO_B.write(Decided([ID] * (MAX_LISTED + 1)), now=NOW), "malformed"),
    "NUL in an error type": (lambda: with_reply(outcome="refused", err_type="a\0"), "malformed"),
    "line break after an error type": (lambda: with_reply(outcome="refused", err_type="a\n"), "malformed"),
    "surrogate in an error type": (lambda: with_reply(outcome="refused", err_type="\ud800"), "malformed"),
    "largest size": (lambda: bytes(MAX_LETTER), "malformed"),
    "too large": (lambda: sealed(claims(later="x" * MAX_LETTER)), "too_large"),
}


@pytest.mark.parametrize("case", BAD_LETTERS)
def test_bad_letter_is_refused(case: str) -> None:
    letter, reason = BAD_LETTERS[case]
    assert reason_for(letter()) == reason


def test_letter_with_any_changed_or_missing_byte_is_refused() -> None:
    letter = A_TO_B.write(SETTLED, now=NOW)
    changed = [letter[:at] + bytes([letter[at] ^ 0x80]) + letter[at + 1 :] for at in range(len(letter))]
    cut = [letter[:at] for at in range(0, len(letter), 7)]
    assert {reason_for(each) for each in [*changed, *cut]} == {"malformed"}


@pytest.mark.parametrize(
    "wrap", [bytes, A_TO_B.seal, with_header, sealed], ids=["as letter", "as JWS", "as header", "as payload"]
)
def test_random_bytes_are_refused(wrap: Callable[[bytes], bytes]) -> None:
    rng = random.Random(1)
    assert {reason_for(wrap(rng.randbytes(rng.randrange(200)))) for _ in range(100)} == {"malformed"}


def test_signed_payload_with_random_changes_is_read_or_refused() -> None:
    payload = json.dumps(claims(jti=str(ID))).encode()
    rng, results = random.Random(2), set()
    for _ in range(300):
        at = rng.randrange(len(payload))
        changed = payload[:at] + rng.choice([b"", b"0", b"\0", b"\xff", b'"', b"[", b"\\ud800"]) + payload[at + 1 :]
        try:
            results.add(type(AT_B.read(sealed(changed)).content).__name__)
        except BadLetter as bad:
            results.add(bad.reason)
    assert results == {"Settled", "forged", "malformed"}


def test_only_the_two_peers_compute_their_letterboxes() -> None:
    assert (A_TO_B.outbound, A_TO_B.inbound) == (AT_B.inbound, AT_B.outbound)
    ways = [A_TO_B, channel_between(C, A), channel_between(C, B)]
    assert len({address for way in ways for address in (way.inbound, way.outbound)}) == 6


# Other vertices have stored this release's cards, so these values must never change. The private keys are 1 and 2.
FIXED_CARD = (
    "vertex-card:a:A2sX0fLhLEJH-Lzm5WOkQPJ3A32BLeszoPShOUXYmMKWDisNpFaYuE7Gss9SEGHHcqy3Fem49c210CtZwhowRmAwRAIgSL3TR49q"
    "dQFeQNt_RutYeLcPAlc2yspg8DzxG6n6BOECIGPP7QFJ1dUT1B2TvHrlx8-it5WOie_z2th0Vy8zb7zT"
)
FIXED_LETTER = """
    ZAlZKjHMlULjPpFY9GyVaJuDrGN36E2MlvvIQgtQFCqllSEKpCAG4WPe2sUkwxGEERf8ol5vZnfH+W1bHuvjlbEOISELh+91o8rXOtg5OYydfeGG
    90R3KBP2W4vsQHftIbM1Lhh5oLminteNR5cYsa1/NYHyFjCEFrENbdRoU2xglrwJpE33TSyZnQIE6VUru5Sr84knt1ULWr9UtRBFeFy2et9cYfB8
    Kj0vVmscd0ia1qts5RJVd+4K/23mE6ZoQS11hqt08cV3ZJE4IFZeN2Ooh19AKiu+1pyQPQBPFdP7NUFKjSODsYAT+wdGoEdE0wbjaHKqnvSLs3Ad
    XSFFFwRy/8APH1Y1eG22HlsWc0CbewXaR8l7uqDQ3AQsJPPhxMR5ahn8zEvTYybwYn4d0K6d7n5ATp/6BjReHWQx3juFUQGtHFcUSpog0eccpskn
    VSbPiXtHgBREP4CJPaz+yY77rkSByvoJpFubslbbIBsRWEnacrw7lTUYPDa1S4j7v+R/laEUes1QkL5YqY/doITk7O8lADsyjuVKIp49vkqQxuJN
    KqjQOOZ+
"""


def test_formats_of_card_letter_key_letterboxes_and_letter_are_fixed() -> None:
    one, two = (OwnKeys.of(ec.derive_private_key(secret, ec.SECP256R1())) for secret in (1, 2))
    way = channel_between(two, one)
    assert one.card("a") == FIXED_CARD
    assert way.letter_key.hex() == "0e2b0da45698b84ec6b2cf521061c772acb715e9b8f5cdb5d02b59c21a304660"
    assert way.inbound == "09a5dae079346e074dd029e0c648371b093bff448b2835d1e97766167c928a95"
    assert way.outbound == "2d7b7fbd8449b97656d86f78e71b72d68398fcf837b218178145d70e495623e7"
    at_relay = {address_at(url, way.inbound_secret) for url in ("https://relay.example", "https://Relay.example:443")}
    assert at_relay == {"366f6d3ef0dd2896693f607fa9b87644b55f73d3a7ca9111d331fe4b6e6b676c"}
    letter = way.read(base64.b64decode(FIXED_LETTER))
    assert letter.aud == "dc0ce633dbcc913dafafa4b89ac44d8ce683fdfc3f60c8bdf21213b9f2b534ba"
    assert (letter.iat, letter.content) == (NOW, Settled([]))


def test_letter_states_its_reshare_protocol_and_one_without_it_is_outdated():
    written, without = AT_B.read(A_TO_B.write(SETTLED, now=NOW)), AT_B.read(sealed(claims()))
    assert (written.reshare_protocol, without.reshare_protocol) == ("reshare/2", "reshare")
