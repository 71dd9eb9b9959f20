"""The signed messages by which parties ask for proofs of possession, and give them. This needs no Django.

A message is ``msgpack(["possession", payload, signature])``.
"""

import os
from enum import StrEnum
from functools import lru_cache
from typing import Annotated, Final, Literal

import msgspec

from mpc.group import Point
from mpc.hashing import TH
from mpc.identity import Identity, verify
from mpc.proofs import prove_share, verify_share
from mpc.schemes import group_of
from mpc.shares import Share

TAG: Final = "possession"
# A field in the body of STORED. An absent old holder on 0.7.0 challenges only the holders that set it.
ANNOUNCEMENT = "proofs"
MAX_BYTES = 1_024
_Id = Annotated[bytes, msgspec.Meta(min_length=32, max_length=32)]
_Number = Annotated[int, msgspec.Meta(ge=0, lt=1 << 57)]


class ShareState(StrEnum):
    """A holder's word about its share. The last three can hold a reshare, and the others are warnings."""

    READY = "ready"
    STOPPED = "stopped"
    SUSPENDED = "suspended"
    RULES_NOT_ATTACHED = "rules_not_attached"
    UNPAIRED = "pair_state_missing"
    MISSING = "missing"
    ERASED = "erased"  # it has accepted a ballot, which it says only when asked, or its user has deleted the share


class Challenge(msgspec.Struct, frozen=True, array_like=True, tag="challenge"):
    """A party's request that all holders of a generation prove their shares. `topics.Topic` explains `subject`.

    Each answer repeats the signed challenge, so the asker gets its own `asked_at` back and needs to remember nothing.
    """

    party: _Id
    subject: _Id
    serial: _Number  # orders the party's challenges
    asked_at: _Number  # Unix microseconds on the asker's clock
    nonce: _Id


class Report(msgspec.Struct, frozen=True, array_like=True, tag="report"):
    """A holder's word about its share of the generation `gid`. An answer that vouches for it has a proof."""

    party: _Id
    gid: _Id
    serial: _Number  # orders the party's reports
    state: ShareState
    challenge: bytes = b""
    proof: bytes = b""


def sign(identity: Identity, message: Challenge | Report) -> bytes:
    """Return the encoded message, signed by its party."""
    payload = msgspec.msgpack.encode(message)
    return msgspec.msgpack.encode((TAG, payload, identity.sign(TAG, payload)))


def parse(encoded: bytes) -> Challenge | Report | None:
    """Return the message, or None unless it is well formed and signed by the party that it names."""
    return _verified(encoded) if len(encoded) <= MAX_BYTES else None


@lru_cache(maxsize=256)  # each answer repeats its challenge
def _verified(encoded: bytes) -> Challenge | Report | None:
    try:
        _, payload, signature = msgspec.msgpack.decode(encoded, type=tuple[Literal["possession"], bytes, bytes])
        message: Challenge | Report = msgspec.msgpack.decode(payload, type=Challenge | Report)
    except (msgspec.MsgspecError, UnicodeError, RecursionError):
        return None
    if msgspec.msgpack.encode((TAG, payload, signature)) != encoded:
        return None  # answers repeat a challenge's bytes, so a carrier could void them with a second encoding
    return message if verify(message.party, TAG, (payload,), signature) else None


def prove(share: Share, digest: bytes, challenge: bytes, state: ShareState) -> bytes:
    """Return a Schnorr proof of the share that is valid only for this attempt, signed challenge and state."""
    context = _context(digest, challenge, state)
    return prove_share(share.group, share.scalar, share.identity, context, lambda _, size: os.urandom(size))


def has_valid_proof(report: Report, *, scheme: str, public_share: Point, digest: bytes) -> bool:
    """Return whether a report proves its party's share in answer to the challenge that it repeats."""
    context = _context(digest, report.challenge, report.state)
    return verify_share(group_of(scheme), public_share, report.party, context, report.proof)


def _context(digest: bytes, challenge: bytes, state: ShareState) -> bytes:
    return TH("held", digest, challenge, state.encode())
