"""The custodians' use of a kit: opening their pieces, proving that they can, and combining the pieces.

Each kit must come from `mpc.kit.parts.verified`.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Annotated

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey
from msgspec import Meta

from mpc import proofs
from mpc.errors import Malformed
from mpc.hashing import TH
from mpc.kit.encryption import decrypt
from mpc.kit.header import Header
from mpc.kit.parts import Kit, encryptions
from mpc.protocol import SystemRng
from mpc.secret import Secret
from mpc.sharing import evaluate, lagrange
from mpc.wire import Count, Hash, Message, Points, Proof, Scalar, SecretMessage

_LAST_DAY = 100_000  # in the year 2243


class Piece(SecretMessage):
    """One custodian's share of the private key. `kit`: the kit's id. `number`: the custodian's, from 1."""

    kit: Hash
    number: Count
    value: Scalar


class Drill(Message):
    """A custodian's proof that it has opened its piece. It reveals nothing. `points`: those of the whole kit."""

    kit: Hash
    number: Count
    points: Points
    proof: Proof


class DatedDrill(Message):
    """A drill, and a second proof that also covers its day, `days` after 1970-01-01."""

    drill: Drill
    days: Annotated[int, Meta(ge=0, le=_LAST_DAY)]
    proof: Proof


def open_piece(kit: Kit, key: X25519PrivateKey) -> Piece:
    """Return the piece of the custodian with this key. Raises Malformed if the kit has no such custodian."""
    header, public = kit.header, key.public_key().public_bytes_raw()
    keys = [each.key for each in header.custodians]
    if public not in keys:
        raise Malformed("this key belongs to no custodian of the kit")
    index, values = keys.index(public), []
    for party, part in zip(header.parties, kit.parts, strict=True):
        point, label, proof = list(encryptions(header, party, part))[index]
        values.append(decrypt(header.group, point, key, label, proof))
    return Piece(header.id, index + 1, header.group.encode_scalar(header.group.sum_scalars(values)))


def check_piece(kit: Kit, piece: Piece) -> None:
    """Raise Malformed unless the piece fits this kit. A wrong piece can claim any number, so don't blame by that."""
    group = kit.header.group
    _check_place(kit.header, piece)
    if group.base_mul(group.decode_scalar(piece.value)) != evaluate(group, kit.points, piece.number):
        raise Malformed(f"the piece of custodian {piece.number} does not fit the kit")


def recover(kit: Kit, pieces: Iterable[Piece]) -> Secret:
    """Return the private key, encoded as by an export. Raises Malformed for a wrong piece, and for too few."""
    header, group, values = kit.header, kit.header.group, {}
    for piece in pieces:
        check_piece(kit, piece)
        values[piece.number] = group.decode_scalar(piece.value)
    if len(values) < header.threshold:
        raise Malformed(f"the kit needs the pieces of {header.threshold} different custodians, and got {len(values)}")
    terms = (group.mul_add(lagrange(group, number, values), value) for number, value in values.items())
    return Secret(group.encode_scalar(group.sum_scalars(terms)))


def prove_drill(kit: Kit, piece: Piece) -> Drill:
    """Return the proof that a custodian has this piece."""
    points = tuple(point.to_bytes() for point in kit.points)
    return Drill(
        kit.header.id, piece.number, points, _prove(kit.header, piece, TH("kit/drill", kit.header.id, *points))
    )


def prove_dated_drill(kit: Kit, piece: Piece, days: int) -> DatedDrill:
    """Return the proof that a custodian has this piece, `days` after 1970-01-01. Raises Malformed for a wrong day."""
    if not 0 <= days <= _LAST_DAY:
        raise Malformed("the date is out of range: set this machine's clock")
    drill = prove_drill(kit, piece)
    return DatedDrill(drill, days, _prove(kit.header, piece, _dated_subject(drill, days)))


def _prove(header: Header, piece: Piece, subject: bytes) -> bytes:
    rng = SystemRng()
    rng.absorb(piece.value, subject)
    value, key = header.group.decode_scalar(piece.value), header.custodians[piece.number - 1].key
    return proofs.prove_share(header.group, value, key, subject, rng.draw)


def _dated_subject(drill: Drill, days: int) -> bytes:
    return TH("kit/dated-drill", drill.kit, days.to_bytes(4, "big"), *drill.points)


def check_drill(header: Header, drill: Drill) -> None:
    """Raise Malformed unless the drill proves a piece of the header's key. This needs no copy of the kit.

    Invented points allow false drills for up to m − 1 custodians. But m drills with equal points need the private key.
    """
    _check_place(header, drill)
    if len(drill.points) != header.threshold or drill.points[0] != header.public_key:
        raise Malformed("the drill is for another key or threshold")
    _check_proof(header, drill, TH("kit/drill", header.id, *drill.points), drill.proof)


def check_dated_drill(header: Header, dated: DatedDrill) -> None:
    """Do `check_drill`, and check that the custodian has chosen the day. The caller must refuse future days."""
    check_drill(header, dated.drill)
    _check_proof(header, dated.drill, _dated_subject(dated.drill, dated.days), dated.proof)


def _check_proof(header: Header, drill: Drill, subject: bytes, proof: bytes) -> None:
    group, key = header.group, header.custodians[drill.number - 1].key
    point = evaluate(group, list(map(group.decode, drill.points)), drill.number)
    if point.is_identity or not proofs.verify_share(group, point, key, subject, proof):
        raise Malformed(f"the proof in the drill of custodian {drill.number} is wrong")


def _check_place(header: Header, given: Piece | Drill) -> None:
    if given.kit != header.id:
        raise Malformed(f"custodian {given.number} has opened another kit")
    if not 1 <= given.number <= len(header.custodians):
        raise Malformed(f"the kit has no custodian {given.number}")
