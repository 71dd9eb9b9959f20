"""Tests that a kit verifies only if its custodians can recover its key, even if all parties have signed it."""

import pytest
from msgspec.structs import replace

from mpc.errors import Malformed
from mpc.group import SECP256K1 as G
from mpc.kit.parts import Part, adds_up, make_part, verified
from mpc.wire import encode
from tests.mpc.kits import small_kit
from tests.mpc.pairs import Draws
from tests.mpc.simulator import flipped, identities

pytestmark = pytest.mark.check

FIRST = identities("AB")[0]


def signed(points, proofs):
    return Part(points, proofs, FIRST.sign("kit/part", small_kit().header.id, *points, *proofs))


PARTS = {
    "missing": (lambda a, b: (a,), "one part of each"),
    "surplus": (lambda a, b: (a, b, b), "one part of each"),
    "swapped": (lambda a, b: (b, a), "was changed"),
    "of another kit": (lambda a, b: (a, small_kit(1).parts[1]), "was changed"),
    "signature": (lambda a, b: (replace(a, signature=flipped(a.signature)), b), "was changed"),
    "unsigned change": (lambda a, b: (replace(a, points=a.points[::-1]), b), "was changed"),
    "higher degree": (lambda a, b: (signed((*a.points, b.points[0]), a.proofs), b), "another threshold"),
    "lower degree": (lambda a, b: (signed(a.points[:1], a.proofs), b), "another threshold"),
    "invalid point": (lambda a, b: (signed((a.points[0], bytes(33)), a.proofs), b), "not on the curve"),
    "custodian left out": (lambda a, b: (signed(a.points, a.proofs[:1]), b), "each custodian"),
    "custodians swapped": (lambda a, b: (signed(a.points, a.proofs[::-1]), b), "is wrong"),
    "short proof": (lambda a, b: (signed(a.points, (a.proofs[0], a.proofs[1][:-144])), b), "wrong length"),
    "copied from another party": (lambda a, b: (signed(b.points, b.proofs), b), "is wrong"),
    "another secret": (lambda a, b: (make_part(small_kit().header, FIRST, 7, Draws("")), b), "do not add up"),
}


def test_honest_kit_verifies():
    assert verified(encode(small_kit())).header == small_kit().header


@pytest.mark.parametrize(("change", "cause"), PARTS.values(), ids=PARTS)
def test_wrong_part_is_refused(change, cause):
    with pytest.raises(Malformed, match=cause):
        verified(encode(replace(small_kit(), parts=change(*small_kit().parts))))


def test_changed_chain_code_and_consents_are_refused():
    with pytest.raises(Malformed, match="chain code"):
        verified(encode(replace(small_kit(), chain_code=bytes(32))))
    with pytest.raises(Malformed, match="signature"):
        verified(encode(replace(small_kit(), certificate=replace(small_kit().certificate, consents=()))))


def test_parts_that_cancel_to_a_lower_threshold_do_not_add_up():
    a, b = small_kit().parts
    cancelling = replace(b, points=(b.points[0], G.negate(G.decode(a.points[1])).to_bytes()))
    assert not adds_up(replace(small_kit(), parts=(a, cancelling)))
