"""The signatures of a plan, of seats and of passed-on rules. They let the driver forward these, but not change them.

Only workers can sign.
"""

from collections.abc import Mapping, Sequence
from typing import Any

import msgspec
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256

from audit import chain
from keys.models import PartyIdentity
from keys.services.party_lists import is_member
from mpc.hashing import TH
from peers.letters.plan_kinds import Policy, Rules, Seat
from peers.own_keys import own_keys
from peers.parties.exchange import membership
from peers.plans.members import public_key

_PREFIX = b"vertex-plan:"  # no JWS, card or log head begins like this


def _sign(purpose: str, *parts: bytes) -> str:
    return own_keys().identity.sign(_PREFIX + TH(purpose, *parts), ec.ECDSA(SHA256())).hex()


def _is_signed(pem: str | None, signature: str, purpose: str, *parts: bytes) -> bool:
    if pem is None:
        return False
    try:
        public_key(pem).verify(bytes.fromhex(signature), _PREFIX + TH(purpose, *parts), ec.ECDSA(SHA256()))
    except InvalidSignature:
        return False
    return True


def sign_plan(digest: bytes) -> str:
    """Return this vertex's signature as the initiator of the plan with this digest."""
    return _sign("plan initiator", digest)


def is_plan_of(pem: str | None, digest: bytes, signature: str) -> bool:
    """Return whether the vertex with this identity key has signed the plan as its initiator."""
    return _is_signed(pem, signature, "plan initiator", digest)


def sign_seat(digest: bytes, index: int, party: PartyIdentity) -> Seat:
    """Return this vertex's seat in one key of a plan."""
    public = bytes(party.public)
    return Seat(public.hex(), membership(party).hex(), _sign("plan seat", digest, str(index).encode(), public))


def is_seat_of(pem: str | None, digest: bytes, index: int, seat: Seat) -> bool:
    """Return whether a party and the vertex with this identity key have both signed this seat.

    The party's signature alone would not do, because anybody can make a party that claims to belong to a peer.
    """
    party = bytes.fromhex(seat.party)
    by_vertex = _is_signed(pem, seat.signature, "plan seat", digest, str(index).encode(), party)
    return by_vertex and pem is not None and is_member(party, bytes.fromhex(seat.membership), pem)


def sign_rules(digest: bytes, by_key: Sequence[Sequence[Mapping[str, Any]]]) -> Rules:
    """Return the signed policies of each key of a plan. Equal policies are stated once, and grants are dropped."""
    positions: dict[bytes, int] = {}
    listed = [
        [positions.setdefault(msgspec.json.encode(msgspec.convert(each, Policy)), len(positions)) for each in policies]
        for policies in by_key
    ]
    distinct = [msgspec.json.decode(each, type=Policy) for each in positions]
    return Rules(distinct, listed, _sign("plan rules", digest, _encoded(distinct, listed)))


def are_rules_of(pem: str | None, digest: bytes, rules: Rules, *, keys: int) -> bool:
    """Return whether the vertex with this identity key has signed these rules, and operators can decide about them."""
    known = range(len(rules.policies))
    if len(rules.by_key) != keys or any(position not in known for each in rules.by_key for position in each):
        return False
    try:
        return _is_signed(pem, rules.signature, "plan rules", digest, _encoded(rules.policies, rules.by_key))
    except (ValueError, RecursionError):
        return False


def _encoded(policies: list[Policy], by_key: list[list[int]]) -> bytes:
    """Return the signed bytes. They nest the policies as deeply as any statement does, so its hash can't fail later."""
    return chain.canonical(
        {"statement": {"keys": [{"policies": msgspec.to_builtins(policies)}]}, "by": by_key}
    ).encode()
