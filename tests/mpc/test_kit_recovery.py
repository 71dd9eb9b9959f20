"""Tests that any m custodians recover a key and fewer don't, and that a drill proves an opened piece."""

from itertools import combinations

import pytest
from msgspec.structs import replace

from mpc import proofs
from mpc.errors import Malformed
from mpc.group import SECP256K1 as G
from mpc.hashing import TH
from mpc.kit.recovery import Drill, check_drill, drilled, open_piece, prove_drill, recover
from mpc.sharing import lagrange
from tests.mpc.kits import custodian_key, kit, small_kit
from tests.mpc.pairs import Draws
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


def test_invented_drill_does_not_complete_the_threshold():
    header = small_kit().header
    first, second = (prove_drill(small_kit(), piece) for piece in pieces_of(small_kit()))
    points = (header.public_key, G.subtract(G.base_mul(7), G.decode(header.public_key)).to_bytes())
    proof = proofs.prove_share(G, 7, header.custodians[0].key, TH("kit/drill", header.id, *points), Draws(""))
    invented = Drill(header.id, 1, points, proof)
    for each in (first, second, invented):
        check_drill(header, each)
    assert [len(drilled(each)) for each in ([], [invented, second], [invented, second, first])] == [0, 1, 2]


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
