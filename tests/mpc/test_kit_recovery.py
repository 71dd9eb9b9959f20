"""Tests that any m custodians recover a key and fewer don't, and that a drill proves an opened piece."""

from itertools import combinations

import pytest
from msgspec.structs import replace

from mpc.errors import Malformed
from mpc.kit.recovery import check_dated_drill, check_drill, open_piece, prove_dated_drill, prove_drill, recover
from mpc.sharing import lagrange
from tests.mpc.kits import custodian_key, kit, small_kit
from tests.mpc.simulator import flipped

pytestmark = pytest.mark.check


def pieces_of(made):
    return [open_piece(made, custodian_key(number + 1)) for number in range(len(made.header.custodians))]


PIECES = {
    "twice the same": (lambda a, b: [a, a], "2 different custodians, and got 1"),
    "mixed kits": (lambda a, b: [a, pieces_of(small_kit(1))[1]], "custodian 2 has opened another kit"),
    "relabelled": (lambda a, b: [a, replace(pieces_of(small_kit(1))[1], kit=a.kit)], "custodian 2 does not fit"),
    "number 0": (lambda a, b: [a, replace(b, number=0)], "no custodian 0"),
    "number 3": (lambda a, b: [a, replace(b, number=3)], "no custodian 3"),
}


@pytest.mark.parametrize(("given", "cause"), PIECES.values(), ids=PIECES)
def test_wrong_piece_is_named(given, cause):
    with pytest.raises(Malformed, match=cause):
        recover(small_kit(), given(*pieces_of(small_kit())))


def test_stranger_opens_nothing():
    with pytest.raises(Malformed, match="no custodian"):
        open_piece(small_kit(), custodian_key(3))


DRILLS = {
    "kit": (lambda d: replace(d, kit=flipped(d.kit)), "another kit"),
    "number": (lambda d: replace(d, number=2), "is wrong"),
    "proof": (lambda d: replace(d, proof=flipped(d.proof)), "is wrong"),
    "key": (lambda d: replace(d, points=d.points[::-1]), "another key"),
    "threshold": (lambda d: replace(d, points=d.points * 2), "threshold"),
    "piece of zero": (lambda d: replace(d, points=(d.points[0], flipped(d.points[0], 0))), "is wrong"),
}


@pytest.mark.parametrize(("change", "cause"), DRILLS.values(), ids=DRILLS)
def test_changed_drill_is_refused(change, cause):
    with pytest.raises(Malformed, match=cause):
        check_drill(small_kit().header, change(prove_drill(small_kit(), pieces_of(small_kit())[0])))


DATED = {
    "later day": (lambda d: replace(d, days=d.days + 1), "is wrong"),
    "proof without the date": (lambda d: replace(d, proof=d.drill.proof), "is wrong"),
    "dated proof in both places": (lambda d: replace(d, drill=replace(d.drill, proof=d.proof)), "is wrong"),
    "other custodian": (lambda d: replace(d, drill=prove_drill(small_kit(), pieces_of(small_kit())[1])), "2 is wrong"),
}


@pytest.mark.parametrize(("change", "cause"), DATED.values(), ids=DATED)
def test_changed_dated_drill_is_refused(change, cause):
    dated = prove_dated_drill(small_kit(), pieces_of(small_kit())[0], 0)
    check_dated_drill(small_kit().header, dated)
    with pytest.raises(Malformed, match=cause):
        check_dated_drill(small_kit().header, change(dated))


def test_last_day_is_in_range():
    assert prove_dated_drill(small_kit(), pieces_of(small_kit())[0], 100_000).days == 100_000


@pytest.mark.parametrize("days", [-1, 100_001])
def test_day_out_of_range_is_refused(days):
    with pytest.raises(Malformed, match="out of range"):
        prove_dated_drill(small_kit(), pieces_of(small_kit())[0], days)


@pytest.mark.parametrize(
    ("scheme", "threshold", "owners"), [("ecdsa", 2, "AB-"), ("ed25519", 3, "AAB-"), ("bip340", 1, "AB")]
)
def test_every_m_custodians_recover_the_key_and_fewer_do_not(scheme, threshold, owners):
    made = kit(scheme, "AB", threshold, owners)
    group, pieces = made.header.group, pieces_of(made)
    [secret] = {
        group.decode_scalar(recover(made, each).reveal()) for each in (pieces, *combinations(pieces, threshold))
    }
    assert group.base_mul(secret).to_bytes() == made.header.public_key
    for fewer in combinations(pieces, threshold - 1):
        values = {each.number: group.decode_scalar(each.value) for each in fewer}
        assert sum(lagrange(group, x, values) * value for x, value in values.items()) % group.order != secret
        with pytest.raises(Malformed, match="different custodians"):
            recover(made, fewer)
