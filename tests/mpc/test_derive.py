"""Tests of key derivation: on secp256k1 against a reference and the published vectors of BIP32, and on Ed25519."""

import hashlib
import hmac
from random import Random

import pytest

from mpc.derive import HARDENED, child, offset, parse_path
from mpc.ed25519 import ED25519
from mpc.group import SECP256K1
from tests import vectors
from tests.references import secp256k1

ALPHABET = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"


def parse_xpub(text: str) -> tuple[bytes, bytes]:
    """Verify the checksum of an extended public key and return (public key, chain code)."""
    number = 0
    for letter in text:
        number = number * 58 + ALPHABET.index(letter)
    raw = number.to_bytes(82, "big")
    assert hashlib.sha256(hashlib.sha256(raw[:78]).digest()).digest()[:4] == raw[78:]
    return raw[45:78], raw[13:45]


@pytest.mark.check
def test_children_match_the_published_vectors() -> None:
    steps = vectors.load("bip32")["steps"]
    assert steps
    for step in steps:
        assert child(*parse_xpub(step["parent"]), (step["index"],)) == parse_xpub(step["child"]), step["name"]


@pytest.mark.check
def test_published_invalid_keys_are_refused() -> None:
    keys = [parse_xpub(invalid["xpub"]) for invalid in vectors.load("bip32")["invalid"]]
    assert keys
    for key in keys:
        with pytest.raises(ValueError, match="not a public key"):
            child(*key, (0,))


@pytest.mark.parametrize("path", [(0,), (1,), (256,), (HARDENED - 1,), (2, 10**9), (0, HARDENED - 2, 1, 7, 2)], ids=str)
@pytest.mark.parametrize("sign", [1, -1])
def test_public_derivation_matches_the_private_derivation_of_the_reference(path: tuple[int, ...], sign: int) -> None:
    random = Random(f"bip32 {path}")
    root, root_code = sign * random.randrange(1, secp256k1.N) % secp256k1.N, random.randbytes(32)
    secret, code = root, root_code
    for index in path:
        secret, code = secp256k1.private_child(secret, code, index)
    assert child(secp256k1.public_key(root), root_code, path) == (secp256k1.public_key(secret), code)
    assert offset(secp256k1.public_key(root), root_code, path)[0] == (secret - root) % secp256k1.N


def test_offset_is_the_difference_of_the_keys() -> None:
    public_key, chain_code = SECP256K1.base_mul(1234567).to_bytes(), bytes(range(32))
    delta, derived = offset(public_key, chain_code, (0, 7, 2**31 - 1))
    parent = SECP256K1.decode(public_key)
    assert SECP256K1.add(parent, SECP256K1.base_mul(delta)) == SECP256K1.decode(derived)
    assert child(public_key, chain_code, (0, 7, 2**31 - 1))[0] == derived
    assert offset(public_key, chain_code, ()) == (0, public_key)


@pytest.mark.parametrize(
    ("public_key", "chain_code", "path"),
    [
        pytest.param(b"\x02" + b"\xff" * 32, bytes(32), (0,), id="no point"),
        pytest.param(SECP256K1.generator.to_bytes(), bytes(31), (0,), id="short chain code"),
        pytest.param(SECP256K1.generator.to_bytes(), bytes(32), (HARDENED,), id="hardened"),
        pytest.param(SECP256K1.generator.to_bytes(), bytes(32), (-1,), id="negative"),
    ],
)
def test_child_of_invalid_arguments_is_refused(public_key: bytes, chain_code: bytes, path: tuple[int, ...]) -> None:
    with pytest.raises(ValueError, match=r"chain code|public key|2\^31"):
        offset(public_key, chain_code, path)


@pytest.mark.parametrize("step", [SECP256K1.order, 2**256 - 1], ids=["q", "largest"])
def test_index_whose_offset_is_not_below_the_order_is_refused(monkeypatch: pytest.MonkeyPatch, step: int) -> None:
    monkeypatch.setattr("mpc.derive.hmac.digest", lambda *_: step.to_bytes(32, "big") + bytes(32))
    with pytest.raises(ValueError, match="index 0 has no child"):
        offset(SECP256K1.generator.to_bytes(), bytes(32), (0,))


def test_index_whose_child_is_the_identity_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    minus_one = (SECP256K1.order - 1).to_bytes(32, "big") + bytes(32)
    monkeypatch.setattr("mpc.derive.hmac.digest", lambda *_: minus_one)
    with pytest.raises(ValueError, match="index 0 has no child"):
        offset(SECP256K1.generator.to_bytes(), bytes(32), (0,))


@pytest.mark.parametrize(
    ("path", "expected"),
    [("m", ()), ("m/0/1", (0, 1)), ("M/5", (5,)), ([0, "1"], (0, 1)), (["2147483647"], (2**31 - 1,)), ([], ())],
)
def test_valid_paths_are_parsed(path, expected) -> None:
    assert parse_path(path) == expected


@pytest.mark.parametrize(
    "path",
    [
        "",
        "0/1",
        "m/",
        "m/0'",
        "m/0h",
        "m/-1",
        "m/+1",
        "m/ 1",
        "m/1_0",
        "m/2147483648",
        "m/٣",
        [2**31],
        [-1],
        [True],
        [1.0],
    ],
)
def test_invalid_paths_are_refused(path) -> None:
    with pytest.raises(ValueError, match="path"):
        parse_path(path)


def test_path_with_more_than_32_levels_is_refused() -> None:
    assert len(parse_path([0] * 32)) == 32
    with pytest.raises(ValueError, match="32 levels"):
        parse_path([0] * 33)


PATHS = [(), (0,), (HARDENED - 1,), (3, 0, 7)]


@pytest.mark.parametrize("path", PATHS, ids=str)
def test_children_on_ed25519_are_offsets(path: tuple[int, ...]) -> None:
    secret, code = 1234567, bytes(range(32))
    delta, reached = offset(ED25519.base_mul(secret).to_bytes(), code, path, ED25519)
    assert ED25519.base_mul(secret + delta).to_bytes() == reached
    assert child(ED25519.base_mul(secret).to_bytes(), code, path, ED25519)[0] == reached
    assert (delta == 0) == (path == ())


def test_derivation_on_ed25519_has_its_own_prefix_and_reduces_the_offset() -> None:
    """BIP32 refuses an offset that is not below the group's order. On Ed25519 such an offset is reduced.

    Otherwise most indices would have no child key, because this order is much smaller than 2^256.
    """
    code, key = bytes(range(32)), ED25519.generator.to_bytes()
    for index in range(32):
        data = b"vertex/derive/ed25519" + key + index.to_bytes(4, "big")
        image = hmac.digest(code, data, hashlib.sha512)
        delta, _ = offset(key, code, (index,), ED25519)
        assert delta == int.from_bytes(image[:32], "big") % ED25519.order
        assert child(key, code, (index,), ED25519)[1] == image[32:]


def test_derivation_refuses_a_key_of_another_group() -> None:
    for key, group in ((ED25519.generator, SECP256K1), (SECP256K1.generator, ED25519)):
        with pytest.raises(ValueError, match="not a public key"):
            offset(key.to_bytes(), bytes(32), (0,), group)
