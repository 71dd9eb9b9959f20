"""Tests of the OT extension against a bit-by-bit implementation of the specification.

The extension's check must detect cheaters.
"""

import numpy as np
import pytest

from mpc.errors import CheckFailed, Malformed
from mpc.hashing import TH, XOF
from mpc.ot.bits import unpack
from mpc.ot.extension import extend, verify
from mpc.ot.state import ALICE_STATE_LENGTH, BOB_STATE_LENGTH, AliceState, BobState
from tests.mpc.pairs import flip, set_up

PSID = TH("test/psid", b"extension")
CHOICES = XOF(73, "test", b"choices")
ROW = (1 << 456) - 1


def integer(data):
    return int.from_bytes(data, "little")


def reference(state, psid, choices, lies=()):
    """Return Bob's columns and message (cryptography.md, section 5), computed with Python integers.

    For each (group, bit) in `lies`, Bob flips this choice bit in this group only.
    """
    x, sent, columns = integer(choices), b"", []
    for g in range(64):
        r = [integer(XOF(73, "row", psid, bytes((g,)), bytes((y,)), state.leaves[g, y].tobytes())) for y in range(4)]
        u = r[0] ^ r[1] ^ r[2] ^ r[3] ^ x
        for group, bit in lies:
            u ^= (group == g) << bit
        sent += u.to_bytes(73, "little")
        columns += [r[2] ^ r[3], r[1] ^ r[3]]
    stream = XOF(128 * 57, "check", psid, sent)
    matrix = [integer(stream[57 * i : 57 * i + 57]) for i in range(128)]
    bit = lambda i, v: ((matrix[i] & v & ROW).bit_count() & 1) ^ (v >> 456 + i & 1)  # noqa: E731
    check = sum(bit(i, x) << i for i in range(128)).to_bytes(16, "little")
    rows = [sum(bit(i, v) << c for c, v in enumerate(columns)).to_bytes(16, "little") for i in range(128)]
    return columns, sent + check + TH("tt", psid, b"".join(rows))


def test_extension_matches_the_specification_bit_by_bit():
    pair = set_up("extension")
    columns, expected = reference(pair.bob, PSID, CHOICES)
    rows, message = extend(pair.bob, PSID, CHOICES)
    assert message == expected
    assert len(message) == 4720
    assert [integer(row.tobytes()) for row in rows] == [
        sum((v >> j & 1) << c for c, v in enumerate(columns)) for j in range(456)
    ]


ALL_CHOICES = {"mixed": CHOICES, "zeros": bytes(73), "ones": b"\xff" * 73, "a single one": b"\x01" + bytes(72)}


@pytest.mark.parametrize("choices", ALL_CHOICES.values(), ids=ALL_CHOICES)
def test_rows_of_both_parties_are_correlated(choices):
    pair = set_up("extension")
    rows, message = extend(pair.bob, PSID, choices)
    beta = unpack(choices)[:456, None]
    difference = beta * np.frombuffer(pair.alice.delta, np.uint8)
    assert rows.shape == (456, 16)
    assert (verify(pair.alice, PSID, message) == rows ^ difference).all()


def fails(message, *, psid=PSID, pair="extension"):
    with pytest.raises(CheckFailed) as failure:
        verify(set_up(pair).alice, psid, message)
    return failure.value.check == "extension"


@pytest.mark.parametrize("bit", [0, 5, 7])
@pytest.mark.parametrize("at", [0, 56, 57, 72, 73, 2200, 4671, 4672, 4680, 4687, 4688, 4719])
def test_message_with_a_flipped_bit_is_refused(at, bit):
    """Flip one bit of Bob's message. The test cases cover all parts of the message."""
    assert fails(flip(extend(set_up("extension").bob, PSID, CHOICES)[1], at, bit))


def test_message_of_another_session_or_pair_is_refused():
    message = extend(set_up("extension").bob, PSID, CHOICES)[1]
    assert fails(message, psid=TH("test/psid", b"another"))
    assert fails(message, pair="extension, other")


@pytest.mark.parametrize("bit", [0, 455, 456, 583])
def test_consistent_lie_in_one_group_is_detected_unless_delta_is_zero_there(bit):
    """A failed check tells Bob that Alice's two bits of Δ in this group are not zero, so he is banned after it."""
    pair = set_up("extension")
    delta = unpack(pair.alice.delta).reshape(64, 2)
    quiet = [g for g in range(64) if not delta[g].any()][:2]
    loud = [g for g in range(64) if delta[g].tolist() in ([0, 1], [1, 0], [1, 1])][:6]
    assert quiet
    for group in quiet + loud:
        message = reference(pair.bob, PSID, CHOICES, [(group, bit)])[1]
        if group in loud:
            assert fails(message)
        else:
            assert verify(pair.alice, PSID, message).shape == (456, 16)


def test_check_covers_each_column():
    """The check fails if any one of Alice's 128 columns has a wrong bit."""
    pair = set_up("extension")
    delta = unpack(pair.alice.delta)
    message = extend(pair.bob, PSID, CHOICES)[1]
    for column in range(128):
        other = delta.copy()
        other[column] ^= 1
        state = AliceState(np.packbits(other, bitorder="little").tobytes(), pair.alice.leaves)
        with pytest.raises(CheckFailed):
            verify(state, PSID, message)


@pytest.mark.parametrize("forge", [lambda m: b"", lambda m: m[:-1], lambda m: m + b"\x00", lambda m: m[73:]])
def test_wrong_lengths_are_malformed(forge):
    pair = set_up("extension")
    with pytest.raises(Malformed):
        verify(pair.alice, PSID, forge(extend(pair.bob, PSID, CHOICES)[1]))


STATES = {"alice": (AliceState, ALICE_STATE_LENGTH, 3088), "bob": (BobState, BOB_STATE_LENGTH, 4096)}


@pytest.mark.parametrize(("kind", "length", "bytes_"), STATES.values(), ids=STATES)
def test_state_has_a_fixed_length_and_its_repr_shows_no_secret(kind, length, bytes_):
    pair = set_up("extension")
    state = pair.alice if kind is AliceState else pair.bob
    data = state.encode()
    assert len(data) == length == bytes_
    again = kind.decode(data)
    assert again.encode() == data
    assert again.leaves.shape == state.leaves.shape
    assert repr(state) == f"{kind.__name__}(<redacted>)"
    for wrong in (b"", data[:-1], data + b"\x00"):
        with pytest.raises(Malformed):
            kind.decode(wrong)


def test_decoded_state_gives_correct_rows():
    pair = set_up("extension")
    rows, message = extend(BobState.decode(pair.bob.encode()), PSID, bytes(73))
    assert (verify(AliceState.decode(pair.alice.encode()), PSID, message) == rows).all()
