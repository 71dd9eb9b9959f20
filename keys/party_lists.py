"""Party lists, in which a vertex signs which parties of keys are its own.

Operators can then read the names of vertices instead of parties' ids. Each listed party signs too, so that no vertex
can claim the party of another one.

A party list is a JWT (ES256) of the type `vertex-parties`. `key` is the vertex's identity key, with which it is signed.
"""

import base64
import re
from collections.abc import Iterable
from dataclasses import dataclass
from uuid import UUID

import jwt
import msgspec
from cryptography.exceptions import UnsupportedAlgorithm
from django.conf import settings
from django.db import transaction
from vertex_input.characters import is_printable

from keys import vertex_identity
from keys.calls import operations
from keys.cards.signed import der_of
from keys.cards.signed import digits_of as digits_of
from keys.models import KeyShare, Operation, PartyIdentity
from keys.shares.identities import identity_open
from keys.validation.fields import MAX_NAME
from mpc.identity import PUBLIC_BYTES, SIGNATURE_BYTES, encode_keygen_id, verify
from vertex.errors import ApiError

TYPE = "vertex-parties"
MAX_PARTIES = 1_000  # maximum number of parties in one list
_TAG = "party of vertex"
_ENTRY = PUBLIC_BYTES + SIGNATURE_BYTES
# Other characters could be invisible, or look like a list of vertices.
_NAME = re.compile(r"[A-Za-z0-9_.-]+( [A-Za-z0-9_.-]+)*")
_MAX_NAME = 64


class _Claims(msgspec.Struct, forbid_unknown_fields=True):
    """The content of a party list. `parties` has each party's identity (32 bytes) and signature (64 bytes)."""

    vertex: str
    user: str
    key: str
    parties: bytes


@dataclass(frozen=True)
class PartyList:
    """A verified party list. `user` is the API user to whom the parties belong.

    `digits` identify the vertex's identity key, because anybody can use the vertex's name.
    """

    vertex: str
    user: str
    digits: str
    parties: frozenset[str]  # keygen ids


def answer_with_list(operation_id: UUID) -> None:
    """Answer a call with the signed list of the parties that hold these keys here."""
    calls = Operation.objects.filter(id=operation_id, state=Operation.State.PENDING).select_related("user")
    call = calls.first()
    if call is None or call.user is None:
        return
    shares = KeyShare.objects.filter(user=call.user_id, id__in=call.arguments["key_ids"]).select_related("identity")
    signed = sign_list(call.user.name, shares)
    with transaction.atomic():
        operations.finish(operation_id=call.id, result={"party_list": signed})


def sign_list(user: str, shares: Iterable[KeyShare]) -> str:
    """Return the party list of a user's shares. Called by workers."""
    pem = vertex_identity.ensure_node().public_pem
    identities = {bytes(share.identity.public): share.identity for share in shares}
    parties = b"".join(party + sign_membership(row, pem) for party, row in sorted(identities.items()))
    claims = {"vertex": settings.VERTEX_NAME, "user": user, "key": pem, "parties": base64.b64encode(parties).decode()}
    return vertex_identity.sign_jwt(claims, kind=TYPE)


def sign_membership(party: PartyIdentity, pem: str) -> bytes:
    """Return a party's signature (64 bytes) that it belongs to the vertex with this identity key. Called by workers."""
    return identity_open(party).sign(_TAG, der_of(pem))


def is_member(party: bytes, signature: bytes, pem: str) -> bool:
    """Return whether this is the party's signature that it belongs to the vertex with this identity key."""
    return verify(party, _TAG, (der_of(pem),), signature)


def read_list(signed: str) -> PartyList:
    """Verify a party list. Raise ApiError `bad_request_params` if a signature in it is not valid."""
    try:
        if jwt.get_unverified_header(signed).get("typ") != TYPE:
            raise ValueError("not a party list")
        stated = msgspec.convert(jwt.decode(signed, options={"verify_signature": False}), _Claims)
        claims = msgspec.convert(jwt.decode(signed, jwt.Key.load(stated.key, "ES256"), algorithms=["ES256"]), _Claims)
        key = der_of(claims.key)
    except (jwt.PyJWTError, msgspec.ValidationError, ValueError, TypeError, UnsupportedAlgorithm) as error:
        raise ApiError("bad_request_params", "party_lists: this is not a party list signed by a vertex") from error
    if len(claims.parties) > MAX_PARTIES * _ENTRY:
        raise ApiError("bad_request_params", f"party_lists: a list has more than {MAX_PARTIES} parties")
    if not is_printable(claims.user) or len(claims.user) > MAX_NAME:
        raise ApiError("bad_request_params", "party_lists: a user name is too long or contains invisible characters")
    if len(claims.vertex) > _MAX_NAME or not _NAME.fullmatch(claims.vertex):
        text = (
            f"party_lists: a vertex name must have 1 to {_MAX_NAME} letters, digits, spaces, or any of `_`, `.` and `-`"
        )
        raise ApiError("bad_request_params", text)
    entries = [claims.parties[start : start + _ENTRY] for start in range(0, len(claims.parties), _ENTRY)]
    for entry in entries:
        if not verify(entry[:PUBLIC_BYTES], _TAG, (key,), entry[PUBLIC_BYTES:]):
            text = f"party_lists: a party lacks a valid signature showing that it belongs to {claims.vertex}"
            raise ApiError("bad_request_params", text)
    parties = frozenset(encode_keygen_id(entry[:PUBLIC_BYTES]) for entry in entries)
    return PartyList(claims.vertex, claims.user, digits_of(claims.key), parties)


def own_list(user: str, parties: Iterable[bytes]) -> PartyList:
    """Return parties of a user of this vertex as a list, which needs no signature here."""
    pem = vertex_identity.public_pem()
    if pem is None:
        raise ApiError("not_ready", "this vertex has no identity key yet: start a worker and retry the request")
    return PartyList(settings.VERTEX_NAME, user, digits_of(pem), frozenset(map(encode_keygen_id, parties)))
