"""Tests of BIP340 and BIP341 against a reference and the published vectors, and of derived signing keys."""

from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from mpc import bip340
from mpc.derive import offset
from mpc.frost.keys import SigningKey, signing_key
from mpc.group import SECP256K1 as G
from tests import vectors
from tests.references import secp256k1
from tests.references.secp256k1 import N, P

CODE = bytes(range(32))
RANDOM = Random("bip340")
SECRET, NONCE = (secp256k1.with_even_y(RANDOM.randrange(1, N)) for _ in range(2))
KEY, MESSAGE = secp256k1.public_key(SECRET)[1:], RANDOM.randbytes(32)
NO_X = next(x for x in iter(lambda: RANDOM.randrange(P), None) if not secp256k1.lift(x)).to_bytes(32, "big")
UNREDUCED_X = (P + 1).to_bytes(32, "big")  # modulo p this is 1, a valid x


def signed(message: bytes = MESSAGE, nonce: int = NONCE, secret: int = SECRET, r: bytes = b"") -> bytes:
    """Return r ‖ s with s = nonce + challenge · secret. `r` replaces the x of the nonce point."""
    r = r or secp256k1.public_key(nonce)[1:]
    return r + ((nonce + secp256k1.challenge(r, KEY, message) * secret) % N).to_bytes(32, "big")


def with_s(s: int) -> bytes:
    return signed()[:32] + s.to_bytes(32, "big")


MESSAGES = {f"{size} bytes": RANDOM.randbytes(size) for size in (0, 1, 17, 31, 32, 33, 100)}
MESSAGES |= {"zeros": bytes(32), "above p and q": b"\xff" * 32}
VALID = {f"message of {name}": (KEY, message, signed(message)) for name, message in MESSAGES.items()}
VALID["r with 11 zero bytes"] = (KEY, MESSAGE, signed(nonce=secp256k1.with_even_y(pow(2, -1, N))))
INVALID = {
    "another message": (KEY, MESSAGE[::-1], signed()),
    "message reduced modulo q": (KEY, (2**256 - 1 - N).to_bytes(32, "big"), signed(b"\xff" * 32)),
    "nonce point with odd y": (KEY, MESSAGE, signed(nonce=N - NONCE)),
    "key with odd y": (KEY, MESSAGE, signed(secret=N - SECRET)),
    "negated s": (KEY, MESSAGE, with_s(N - int.from_bytes(signed()[32:], "big"))),
    "s = 0": (KEY, MESSAGE, with_s(0)),
    "s = q": (KEY, MESSAGE, with_s(N)),
    "nonce point at infinity, r = 0": (KEY, MESSAGE, signed(nonce=0, r=bytes(32))),
    "nonce point at infinity, r = 1": (KEY, MESSAGE, signed(nonce=0, r=(1).to_bytes(32, "big"))),
    "r not on the curve": (KEY, MESSAGE, signed(r=NO_X)),
    "r = p": (KEY, MESSAGE, signed(r=P.to_bytes(32, "big"))),
    "key not on the curve": (NO_X, MESSAGE, signed()),
    "key not below p": (UNREDUCED_X, MESSAGE, signed()),
}


@pytest.mark.parametrize("name", VALID | INVALID)
def test_only_valid_signatures_verify(name: str) -> None:
    case = (VALID | INVALID)[name]
    assert bip340.verify(*case) == secp256k1.verify(*case) == (name in VALID)


@pytest.mark.check
def test_published_signatures_of_bip340() -> None:
    published = vectors.load("bip340")["vectors"]
    assert [vector["index"] for vector in published] == list(range(19))
    for vector in published:
        case = [bytes.fromhex(vector[name]) for name in ("public_key", "message", "signature")]
        assert bip340.verify(*case) == secp256k1.verify(*case) == vector["valid"], vector["index"]


@pytest.mark.parametrize("cut", [slice(0, 63), slice(0, 0)])
def test_signature_or_key_of_a_wrong_length_is_refused(cut: slice) -> None:
    key, message, signature = KEY, MESSAGE, signed()
    assert not bip340.verify(key, message, signature[cut])
    assert not bip340.verify(key, message, signature + b"\x00")
    assert not bip340.verify(b"\x02" + key, message, signature)
    assert not bip340.verify(key + b"\x00", message, signature), "the library itself would ignore the last byte"
    assert not bip340.verify(key[:31], message, signature)


def test_x_only_key_stands_for_the_point_with_even_y() -> None:
    for secret in range(1, 9):
        point = G.base_mul(secret)
        lifted = G.decode(b"\x02" + bip340.x_only(point.to_bytes()))
        assert bip340.has_even_y(lifted)
        assert lifted == (point if bip340.has_even_y(point) else G.negate(point))


def test_tweaks_match_the_reference() -> None:
    kinds = set()
    for vector in map(secp256k1.taproot_vector, range(24)):
        assert_tweak_matches(vector)
        keys = (secp256k1.public_key(int(vector[f"{name}_private_key"], 16)) for name in ("internal", "output"))
        kinds.add((bool(vector["root"]), *(key[0] for key in keys)))
    assert len(kinds) == 8, "the seeds must cover both parities of both keys, with and without a script tree"


@pytest.mark.check
def test_published_tweaks_of_bip341() -> None:
    published = vectors.load("bip341")["vectors"]
    assert len(published) == 7
    for vector in published:
        assert_tweak_matches(vector)


def assert_tweak_matches(vector: dict[str, str]) -> None:
    """Compare internal key, tweak and output key with the vector."""
    secret = int(vector["internal_private_key"], 16)
    internal, root = bytes.fromhex(vector["internal_key"]), bytes.fromhex(vector["root"])
    assert bip340.tap_tweak(internal, root) == int(vector["tweak"], 16)
    public_key = G.base_mul(secret).to_bytes()
    assert bip340.x_only(signing_key("bip340", public_key, CODE).public.to_bytes()) == internal
    key = signing_key("bip340", public_key, CODE, tweak=root)
    assert bip340.x_only(key.public.to_bytes()).hex() == vector["output_key"]
    even = key.share(secret)
    assert int(vector["output_private_key"], 16) in (even, G.order - even)
    assert G.base_mul(even) == key.public


@pytest.mark.parametrize("root", [b"\x00", bytes(31), bytes(33)])
def test_script_tree_root_of_a_wrong_length_is_refused(root: bytes) -> None:
    with pytest.raises(ValueError, match="script tree"):
        bip340.tap_tweak(bytes(32), root)


def test_tweak_that_is_not_below_the_order_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    for number, taken in ((G.order - 1, True), (G.order, False), (2**256 - 1, False)):
        monkeypatch.setattr(bip340, "tagged_hash", lambda *_, number=number: number.to_bytes(32, "big"))
        if taken:
            assert bip340.tap_tweak(bytes(32), b"") == number
        else:
            with pytest.raises(ValueError, match="no such tweak"):
                bip340.tap_tweak(bytes(32), b"")


def test_tweak_is_refused_for_other_schemes() -> None:
    with pytest.raises(ValueError, match="only BIP340"):
        signing_key("ecdsa", G.generator.to_bytes(), CODE, tweak=b"")


@given(
    st.integers(1, G.order - 1),
    st.lists(st.integers(0, 2**31 - 1), max_size=2),
    st.none() | st.just(b"") | st.binary(min_size=32, max_size=32),
)
@settings(max_examples=60, deadline=None)
def test_share_of_a_key_is_converted_to_a_share_of_the_signing_key(
    secret: int, path: list[int], tweak: bytes | None
) -> None:
    """A share must be converted in the same way as the private key."""
    public_key = G.base_mul(secret).to_bytes()
    key = signing_key("bip340", public_key, CODE, path, tweak)
    assert bip340.has_even_y(key.public)
    assert G.base_mul(key.share(secret)) == key.public == key.public_share(G.base_mul(secret))
    delta, child = offset(public_key, CODE, path)
    internal = bip340.x_only(child)
    even = (secret + delta) % G.order
    if child[0] == 3:
        even = G.order - even
    if tweak is not None:
        even = (even + bip340.tap_tweak(internal, tweak)) % G.order
    assert bip340.x_only(G.base_mul(even).to_bytes()) == bip340.x_only(key.public.to_bytes())


def test_repr_of_a_signing_key_does_not_contain_its_offset() -> None:
    assert "12345" not in repr(SigningKey(G, G.generator).plus(12345))
    with pytest.raises(ValueError, match="no such child"):
        SigningKey(G, G.generator).plus(G.order - 1)
