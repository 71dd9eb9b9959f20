"""The signatures of a plan, of party proofs, callers and passed-on rules. They let the driver forward these unchanged.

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
from keys.party_lists import is_member
from mpc.hashing import TH
from peers.letters.plan_kinds import Callers, PartyProof, PassedPolicy, PassedRule, Rules
from peers.own_keys import own_keys
from peers.parties.exchange import membership
from peers.plans.members import public_key

_PREFIX = b"vertex-plan:"  # no JWS, card or log head begins like this
_ENCLOSED = "stated_callers"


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


def sign_proof(digest: bytes, index: int, party: PartyIdentity) -> PartyProof:
    """Return this vertex's party proof in one key of a plan."""
    public = bytes(party.public)
    return PartyProof(public.hex(), membership(party).hex(), _sign("plan seat", digest, str(index).encode(), public))


def is_proof_of(pem: str | None, digest: bytes, index: int, proof: PartyProof) -> bool:
    """Return whether a party and the vertex with this identity key have both signed this party proof.

    The party's signature alone would not do, because anybody can make a party that claims to belong to a peer.
    """
    party = bytes.fromhex(proof.party)
    by_vertex = _is_signed(pem, proof.signature, "plan seat", digest, str(index).encode(), party)
    return by_vertex and pem is not None and is_member(party, bytes.fromhex(proof.membership), pem)


def sign_callers(digest: bytes, text: str) -> Callers:
    """Return this vertex's signed statement about its callers in a plan."""
    return Callers(text, _sign("plan callers", digest, text.encode()))


def are_callers_of(pem: str | None, digest: bytes, callers: Callers) -> bool:
    """Return whether the vertex with this identity key has signed this statement."""
    return _is_signed(pem, callers.signature, "plan callers", digest, callers.text.encode())


def enclosed_callers(rules: Rules) -> Callers | None:
    """Return the statement that `sign_rules` has enclosed, or None. Raise msgspec.ValidationError."""
    found = (rule for policy in rules.policies[-1:] for rule in policy.rules if rule.kind == _ENCLOSED)
    return next((msgspec.convert(rule.parameters, Callers) for rule in found), None)


def sign_rules(digest: bytes, by_key: Sequence[Sequence[Mapping[str, Any]]], callers: Callers | None = None) -> Rules:
    """Return the signed policies of each key of a plan. Equal policies are stated once, and grants are dropped.

    `callers` are enclosed as a policy that no key has. A joining vertex needs the rules, so no driver can keep that
    statement from it.
    """
    positions: dict[bytes, int] = {}
    listed = [
        [
            positions.setdefault(msgspec.json.encode(msgspec.convert(policy, PassedPolicy)), len(positions))
            for policy in policies
        ]
        for policies in by_key
    ]
    distinct = [msgspec.json.decode(encoded, type=PassedPolicy) for encoded in positions]
    if callers is not None:
        distinct.append(PassedPolicy("", [PassedRule("", _ENCLOSED, msgspec.to_builtins(callers))]))
    return Rules(distinct, listed, _sign("plan rules", digest, _encoded(distinct, listed)))


def are_rules_of(pem: str | None, digest: bytes, rules: Rules, *, keys: int) -> bool:
    """Return whether the vertex with this identity key has signed these rules, and operators can decide about them."""
    known = range(len(rules.policies))
    if len(rules.by_key) != keys or any(position not in known for positions in rules.by_key for position in positions):
        return False
    try:
        return _is_signed(pem, rules.signature, "plan rules", digest, _encoded(rules.policies, rules.by_key))
    except (ValueError, RecursionError):
        return False


def _encoded(policies: list[PassedPolicy], by_key: list[list[int]]) -> bytes:
    """Return the signed bytes. They nest the policies as deeply as any statement does, so its hash can't fail later."""
    return chain.canonical(
        {"statement": {"keys": [{"policies": msgspec.to_builtins(policies)}]}, "by": by_key}
    ).encode()
