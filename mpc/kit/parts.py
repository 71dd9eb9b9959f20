"""A whole kit: the certificate, each party's part, and the chain code. Guard it like an extended public key."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Annotated, Final

from msgspec import Meta

from mpc.errors import Malformed
from mpc.group import Draw, Point
from mpc.hashing import TH
from mpc.identity import Identity, verify
from mpc.kit import encryption
from mpc.kit.header import MAX_CUSTODIANS, Certificate, Header, check_certificate
from mpc.shares import chain_code_hash
from mpc.sharing import Polynomial, add_commitments, evaluate
from mpc.wire import MAX_PARTIES, Hash, Points, SecretMessage, Signature, decode

MAX_KIT_BYTES: Final = MAX_PARTIES * (MAX_CUSTODIANS * encryption.PROOF_BYTES + 1_024)


class Part(SecretMessage):
    """One party's polynomial: its Feldman points, and its value for each custodian, verifiably encrypted."""

    points: Points
    proofs: Annotated[tuple[bytes, ...], Meta(max_length=MAX_CUSTODIANS)]
    signature: Signature


class Kit(SecretMessage):
    """A recovery kit of one key. `parts` are in the order of the header's parties."""

    certificate: Certificate
    parts: Annotated[tuple[Part, ...], Meta(max_length=MAX_PARTIES)]
    chain_code: Hash

    @property
    def header(self) -> Header:
        return self.certificate.header

    @property
    def points(self) -> tuple[Point, ...]:
        """The Feldman points of the sum of all polynomials, whose values are the custodians' pieces."""
        group = self.header.group
        return add_commitments(group, [list(map(group.decode, part.points)) for part in self.parts])


def make_part(header: Header, me: Identity, summand: int, draw: Draw) -> Part:
    """Return the part that shares this party's summand of the private key among the custodians."""
    polynomial = Polynomial.random(header.group, header.threshold, draw, constant=summand)
    points = tuple(point.to_bytes() for point in polynomial.commit())
    proofs = tuple(
        encryption.encrypt(
            header.group, polynomial.at(number), each.key, _label(header, me.public, number, points), draw
        )
        for number, each in enumerate(header.custodians, 1)
    )
    return Part(points, proofs, me.sign("kit/part", header.id, *points, *proofs))


def encryptions(header: Header, party: bytes, part: Part) -> Iterator[tuple[Point, bytes, bytes]]:
    """Yield for each custodian the point of its value in this part, the label, and the proof."""
    points = list(map(header.group.decode, part.points))
    for number, proof in enumerate(part.proofs, 1):
        yield evaluate(header.group, points, number), _label(header, party, number, part.points), proof


def check_part(header: Header, party: bytes, part: Part, *, is_stored: bool = False) -> None:
    """Raise Malformed unless this party has signed the part, and each custodian can decrypt its value."""
    if len(part.points) != header.threshold:
        raise Malformed("a part of the kit is for another threshold")
    if len(part.proofs) != len(header.custodians):
        raise Malformed("a part of the kit does not have one encryption for each custodian")
    if not verify(party, "kit/part", (header.id, *part.points, *part.proofs), part.signature):
        raise Malformed("a part was changed, or belongs to another kit or party")
    for custodian, (point, label, proof) in zip(header.custodians, encryptions(header, party, part), strict=True):
        encryption.verify(header.group, point, custodian.key, label, proof, is_stored=is_stored)


def adds_up(kit: Kit) -> bool:
    """Return whether checked parts share the header's key, with exactly the header's threshold."""
    points = kit.points
    return not any(point.is_identity for point in points) and points[0].to_bytes() == kit.header.public_key


def verified(encoded: bytes) -> Kit:
    """Return the kit in these bytes, if any `threshold` of its custodians can recover its key. Raises Malformed.

    The caller must compare the header's public key, custodians and threshold with those that its user expects.
    """
    kit = decode(Kit, encoded)
    header = check_certificate(kit.certificate)
    if chain_code_hash(kit.chain_code) != header.chain_code_hash:
        raise Malformed("the kit's chain code was changed")
    if len(kit.parts) != len(header.parties):
        raise Malformed("the kit does not have one part of each party")
    for party, part in zip(header.parties, kit.parts, strict=True):
        check_part(header, party, part, is_stored=True)
    if not adds_up(kit):
        raise Malformed("the kit's parts do not add up to its public key")
    return kit


def _label(header: Header, party: bytes, number: int, points: tuple[bytes, ...]) -> bytes:
    return TH("kit/label", header.id, party, bytes((number,)), *points)
