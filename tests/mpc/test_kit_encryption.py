"""Tests of the seeded HPKE sender, and of the verifiable encryption to a custodian."""

from functools import cache
from itertools import chain, count, repeat
from unittest.mock import patch

import pytest

from mpc.ed25519 import ED25519
from mpc.errors import Malformed
from mpc.group import SECP256K1 as G
from mpc.hashing import TH
from mpc.kit import encryption
from mpc.kit.encryption import decrypt, encrypt, verify
from mpc.sealing import SealError, is_public_key, seal, seal_with, unseal
from tests.mpc.kits import custodian_key
from tests.mpc.pairs import Draws, flip

KEY, LABEL, SECRET, P = custodian_key(1), TH("test/label"), 2**200 + 7, 2**255 - 19
PUBLIC, OTHER, POINT = KEY.public_key().public_bytes_raw(), custodian_key(2), G.base_mul(SECRET)


@cache
def proof(group=G, label=LABEL):
    return encrypt(group, SECRET, PUBLIC, label, Draws("prover"))


@pytest.mark.parametrize("size", [0, 1, 32, 1000])
def test_librarys_hpke_opens_what_the_seeded_sender_seals(size):
    coins, text = TH("test/coins", bytes(size)), b"x" * size
    sealed = seal_with(coins, PUBLIC, text, "purpose", b"a", b"b")
    assert unseal(KEY, sealed, "purpose", b"a", b"b") == unseal(KEY, seal(PUBLIC, text, "x"), "x") == text
    assert sealed == seal_with(coins, PUBLIC, text, "purpose", b"a", b"b")
    with pytest.raises(SealError):
        unseal(KEY, sealed, "purpose", b"ab")


def test_nothing_is_sealed_to_a_key_of_small_order():
    with pytest.raises(SealError):
        seal(bytes(32), b"secret", "purpose")


def test_only_the_canonical_form_of_a_key_is_valid():
    u = int.from_bytes(PUBLIC, "little")
    with_torsion = pow(u, -1, P)  # the key plus the point of order 2
    others = [0, 1, 2, P - 1, P, P + 9, u + 2**255, with_torsion]
    assert not any(is_public_key(each.to_bytes(32, "little")) for each in others)
    assert not is_public_key(PUBLIC + b"\0")
    assert all(is_public_key(custodian_key(each).public_key().public_bytes_raw()) for each in range(50))


@pytest.mark.parametrize("group", [G, ED25519], ids=repr)
def test_verified_proof_opens_only_for_its_custodian(group):
    point = group.base_mul(SECRET)
    verify(group, point, PUBLIC, LABEL, proof(group))
    assert (len(proof(group)), decrypt(group, point, KEY, LABEL, proof(group))) == (18_448, SECRET)
    with pytest.raises(Malformed, match="no row"):
        decrypt(group, point, OTHER, LABEL, proof(group))


@pytest.mark.parametrize("row", [0, 1, 2, 3, 127])
def test_one_row_is_enough_to_open(row):
    at = 16 + 144 * row
    only = proof()[:16].ljust(at, b"\0") + proof()[at : at + 144]
    assert decrypt(G, POINT, KEY, LABEL, only.ljust(18_448, b"\0")) == SECRET


WRONG = {
    **{f"byte {at}": (lambda p, at=at: flip(p, at), "is wrong") for at in (0, 15, 47, 48, 79, 80, 159, 18_447)},
    "a row less": (lambda p: p[:-144], "length"),
    "a byte more": (lambda p: p + b"\0", "length"),
    "rows swapped": (lambda p: p[:16] + p[160:304] + p[16:160] + p[304:], "is wrong"),
    "value not reduced": (lambda p: p[:16] + b"\xff" * 32 + p[48:], "not reduced"),
    "zeros": (lambda p: bytes(len(p)), "no mask"),
}


@pytest.mark.parametrize(("change", "cause"), WRONG.values(), ids=WRONG)
def test_changed_proof_is_refused(change, cause):
    with pytest.raises(Malformed, match=cause):
        verify(G, POINT, PUBLIC, LABEL, change(proof()))


@pytest.mark.parametrize(
    "statement",
    [
        (G.generator, PUBLIC, LABEL),
        (POINT, OTHER.public_key().public_bytes_raw(), LABEL),
        (POINT, PUBLIC, flip(LABEL, 0)),
    ],
    ids=["point", "custodian", "label"],
)
def test_proof_of_another_statement_is_refused(statement):
    with pytest.raises(Malformed, match="is wrong"):
        verify(G, *statement, proof())


def test_proof_with_three_bad_rows_that_passes_by_luck_still_opens():
    honest, refused = encryption._sealed, 0

    def sealed(opening, key, label, row, side):
        if side == 0 or row > 2:
            return honest(opening, key, label, row, side)
        return honest([b"\xff" * 64, flip(opening, 31), opening][row], key, label, row % 2, side)

    for attempt in range(100):
        with patch.object(encryption, "_sealed", sealed):
            cheated = encrypt(G, SECRET, PUBLIC, LABEL, Draws(f"lucky cheater {attempt}"))
        try:
            verify(G, POINT, PUBLIC, LABEL, cheated)
            break
        except Malformed:
            refused += 1
    assert 0 < refused < 100
    assert decrypt(G, POINT, KEY, LABEL, cheated) == SECRET


def test_repeated_randomness_opens_no_row_both_ways():
    opened = [
        int.from_bytes(each[at : at + 32])
        for each in (proof(), proof(G, flip(LABEL, 0)))
        for at in range(16, 18_448, 144)
    ]
    assert len({*opened, *((each + SECRET) % G.order for each in opened)}) == 512


@pytest.mark.parametrize("shared", [0, 1, 200])
def test_process_that_is_resumed_twice_repeats_all_rows_or_none(shared):
    def resumed(copy):
        sources = chain(repeat(Draws("before"), shared), repeat(Draws(copy)))
        return encrypt(G, SECRET, PUBLIC, LABEL, lambda label, size: next(sources)(label, size))

    one, other = resumed("one"), resumed("other")
    opened = [[int.from_bytes(each[at : at + 32]) for at in range(16, 18_448, 144)] for each in (one, other)]
    distances = {(a - b) % G.order for a, b in zip(*opened, strict=True)}
    assert one == other or distances.isdisjoint({0, SECRET, G.order - SECRET})


def test_repeated_mask_is_refused_unless_its_kit_is_stored():
    masks = chain([5], count(5))
    with patch.object(type(G), "random_scalar", lambda *_: next(masks)):
        cheated = encrypt(G, SECRET, PUBLIC, LABEL, Draws("cheater"))
    with pytest.raises(Malformed, match="same mask"):
        verify(G, POINT, PUBLIC, LABEL, cheated)
    verify(G, POINT, PUBLIC, LABEL, cheated, is_stored=True)
