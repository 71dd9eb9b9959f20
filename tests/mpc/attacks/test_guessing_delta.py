"""Attacks on Alice's secret Δ by a cheating Bob, which show why the checks of one pair must not run in parallel.

Each check tells Bob whether his guess of two bits is right. Parallel checks would answer many guesses before his ban.
"""

from __future__ import annotations

import pytest

from mpc.errors import CheckFailed
from mpc.hashing import TH, XOF
from mpc.ot.bits import unpack
from mpc.ot.extension import extend, verify
from tests.mpc.attacks.guessing import GUESSES, cheating
from tests.mpc.pairs import set_up

pytestmark = pytest.mark.check

PAIR = set_up("guessing")


def psid_of(group: int, value: int) -> bytes:
    return TH("test/guess", bytes((group, value)))


def delta_in(group: int) -> int:
    high, low = unpack(PAIR.alice.delta).reshape(64, 2)[group]
    return 2 * int(high) + int(low)


def passes(group: int, value: int) -> bool:
    psid = psid_of(group, value)
    try:
        verify(PAIR.alice, psid, cheating(PAIR.bob, psid, group, value))
    except CheckFailed:
        return False
    return True


def test_192_parallel_checks_would_reveal_delta() -> None:
    """Let Bob continue after wrong guesses, as he could with parallel checks."""
    found = {group: value for group, value in GUESSES if passes(group, value)}
    assert [found.get(group, 0) for group in range(64)] == [delta_in(group) for group in range(64)]


def test_sequential_checks_reveal_at_most_one_wrong_guess() -> None:
    """The attacker is banned after its first wrong guess. Until then it learns only the bits that it guesses right."""
    evaluated = []
    for group, value in GUESSES:
        evaluated.append(passes(group, value))
        if not evaluated[-1]:
            break  # the product bans Bob after a failed check
    assert evaluated.count(False) == 1
    assert len(evaluated) < 20


@pytest.mark.parametrize("bit", range(8))
def test_extension_with_a_flipped_bit_is_refused(bit: int) -> None:
    psid = TH("test/psid", b"flips")
    message = bytearray(extend(PAIR.bob, psid, XOF(73, "test", b"flips"))[1])
    for at in range(bit, len(message), 8):
        message[at] ^= 1 << (at // 8 + bit) % 8
        with pytest.raises(CheckFailed):
            verify(PAIR.alice, psid, bytes(message))
        message[at] ^= 1 << (at // 8 + bit) % 8
    assert verify(PAIR.alice, psid, bytes(message)).shape == (456, 16)
