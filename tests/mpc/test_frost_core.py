"""Tests of FROST's algebra against a reference and the published vectors. Nonces must work only once."""

from typing import Any

import pytest

from mpc.errors import Abort
from mpc.frost.core import Nonces, Signing, make_nonce
from mpc.frost.keys import SigningKey
from mpc.frost.suites import SUITES, Secp256k1Sha256, Suite
from tests import vectors
from tests.references import frost

ALL: dict[str, Suite] = {**SUITES, "secp256k1": Secp256k1Sha256()}
# The arguments of the reference: seed, signers and the length of the message.
SEEDED = {"2 signers": (0, (1, 3), 4), "3 signers": (6, (2, 4, 5), 0), "5 signers": (2, (1, 2, 3, 7, 16), 200)}


class Run:
    """A test vector, and the values that are computed from it: signing key, nonces and commitments."""

    def __init__(self, name: str, vector: dict[str, Any]) -> None:
        self.suite, self.vector = ALL[name], vector
        self.group = self.suite.group
        self.message = bytes.fromhex(self.vector["message"])
        self.secrets = {int(x): self.scalar(share) for x, share in self.vector["shares"].items()}
        self.signers: dict[int, dict[str, str]] = {int(x): signer for x, signer in self.vector["signers"].items()}
        self.nonces = {x: self.nonces_of(x) for x in self.signers}
        self.key = SigningKey(self.group, self.group.decode(bytes.fromhex(self.vector["public_key"])))
        self.signing = Signing(
            self.suite, self.key, self.message, {x: nonces.commitment for x, nonces in self.nonces.items()}
        )

    def scalar(self, text: str) -> int:
        return self.group.decode_scalar(bytes.fromhex(text))

    def nonces_of(self, x: int) -> Nonces:
        randomness = (bytes.fromhex(self.signers[x][f"{use}_randomness"]) for use in ("hiding", "binding"))
        return Nonces(self.group, *(make_nonce(self.suite, self.secrets[x], each) for each in randomness))

    def shares(self) -> dict[int, int]:
        return {x: self.signing.share(x, self.nonces[x], self.secrets[x]) for x in self.signers}


@pytest.fixture
def source() -> str:
    return "2 signers"


@pytest.fixture(params=ALL)
def run(request: pytest.FixtureRequest, source: str) -> Run:
    name = request.param
    return Run(name, vectors.load(f"frost-{name}") if source == "published" else frost.vector(name, *SEEDED[source]))


with_every_vector = pytest.mark.parametrize("source", [*SEEDED, pytest.param("published", marks=pytest.mark.check)])


def test_seeded_vectors_of_bip340_have_nonce_points_of_both_parities() -> None:
    assert {frost.vector("bip340", *arguments)["negated"] for arguments in SEEDED.values()} == {True, False}


@with_every_vector
def test_nonces_and_commitments_match_the_vector(run: Run) -> None:
    for x, signer in run.signers.items():
        commitment = run.nonces[x].commitment
        assert commitment.hiding.to_bytes().hex() == signer["hiding_commitment"]
        assert commitment.binding.to_bytes().hex() == signer["binding_commitment"]
        assert run.nonces[x].take() == (run.scalar(signer["hiding_nonce"]), run.scalar(signer["binding_nonce"]))


@with_every_vector
def test_binding_factors_match_the_vector(run: Run) -> None:
    for x, signer in run.signers.items():
        hashed = run.signing.binding_prefix() + run.group.encode_scalar(x)
        assert hashed.hex() == signer["binding_factor_input"]
        assert run.signing.binding_factors[x] == run.scalar(signer["binding_factor"])


def test_commitments_are_hashed_in_the_order_of_identifiers(run: Run) -> None:
    commitments = {x: run.nonces[x].commitment for x in reversed(run.nonces)}
    assert list(commitments) != sorted(commitments)
    assert Signing(run.suite, run.key, run.message, commitments).binding_prefix() == run.signing.binding_prefix()


@with_every_vector
def test_signature_shares_and_signature_match_the_vector(run: Run) -> None:
    shares = run.shares()
    for x, signer in run.signers.items():
        assert shares[x] == run.scalar(signer["signature_share"])
        assert run.signing.is_valid_share(x, shares[x], run.group.base_mul(run.secrets[x]))
    signature = run.signing.signature(shares)
    assert signature is not None
    assert signature.hex() == run.vector["signature"]
    assert run.suite.verify(run.key.public, run.message, signature)


def test_changed_signature_message_or_key_does_not_verify(run: Run) -> None:
    signature = bytes.fromhex(run.vector["signature"])
    for at in range(0, len(signature), 7):
        changed = bytearray(signature)
        changed[at] ^= 4
        assert not run.suite.verify(run.key.public, run.message, bytes(changed)), at
    assert not run.suite.verify(run.key.public, run.message + b"\x00", signature)
    other = run.group.add(run.key.public, run.group.generator)
    assert not run.suite.verify(other, run.message, signature)
    for cut in (b"", signature[:-1], signature + b"\x00"):
        assert not run.suite.verify(run.key.public, run.message, cut)


@pytest.mark.parametrize("wrong", ["share", "x", "public share"])
def test_wrong_signature_share_is_detected(run: Run, wrong: str) -> None:
    shares, points = run.shares(), {x: run.group.base_mul(secret) for x, secret in run.secrets.items()}
    x, other = shares
    assert not run.signing.is_valid_share(
        other if wrong == "x" else x, shares[x] + (wrong == "share"), points[2 if wrong == "public share" else x]
    )
    assert run.signing.signature({**shares, x: shares[x] + 1}) is None


def test_nonces_work_only_once(run: Run) -> None:
    run.shares()
    with pytest.raises(RuntimeError, match="used"):
        run.shares()
    for x in run.signers:
        with pytest.raises(RuntimeError, match="used"):
            run.nonces[x].take()
        assert "redacted" in repr(run.nonces[x])


def test_nonces_depend_on_randomness_and_share(run: Run) -> None:
    drawn: list[tuple[str, int]] = []

    def draw(label: str, size: int) -> bytes:
        drawn.append((label, size))
        return bytes(size)

    made = [Nonces.fresh(run.suite, secret, draw).take() for secret in (1, 1, 2)]
    assert made[0] == made[1]
    assert set(made[0]).isdisjoint(made[2])
    assert drawn[:2] == [("nonce/hiding", 32), ("nonce/binding", 32)]
    assert make_nonce(run.suite, 1, bytes(32)) != make_nonce(run.suite, 1, bytes(31) + b"\x01")


def test_nonces_that_add_up_to_zero_abort(run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(type(run.suite), "h1", lambda *_: 1)
    commitments = {
        1: Nonces(run.group, 5, 6).commitment,
        3: Nonces(run.group, run.group.order - 4, run.group.order - 7).commitment,
    }
    with pytest.raises(Abort, match="zero"):
        Signing(run.suite, run.key, b"", commitments)


def test_binding_factors_depend_on_message_key_and_commitments(run: Run) -> None:
    commitments: dict[int, Any] = {x: nonces.commitment for x, nonces in run.nonces.items()}
    seen = {run.signing.binding_factors[1]}
    seen.add(Signing(run.suite, run.key, run.message + b"!", commitments).binding_factors[1])
    other = SigningKey(run.group, run.group.base_mul(2))
    seen.add(Signing(run.suite, other, run.message, commitments).binding_factors[1])
    changed = {**commitments, 3: Nonces(run.group, 5, 6).commitment}
    seen.add(Signing(run.suite, run.key, run.message, changed).binding_factors[1])
    assert len(seen) == 4


def test_hashes_differ_between_suites() -> None:
    assert len({suite.context for suite in ALL.values()}) == len(ALL)
    assert ALL["bip340"].h1(b"x") != ALL["secp256k1"].h1(b"x")
    assert len({ALL["ed25519"].h1(b"x"), ALL["ed25519"].h3(b"x")}) == 2
    assert ALL["ed25519"].h4(b"x") != ALL["ed25519"].h5(b"x")
