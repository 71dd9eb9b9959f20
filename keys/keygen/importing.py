"""Import of an existing private key. One party, the importer, deals shares of it to all parties.

The importer keeps the private key, sealed to the workers' key pair, until its own share is stored.
"""

import os
from contextlib import suppress
from datetime import timedelta
from typing import Any, ClassVar, NotRequired, cast
from uuid import UUID

from keys.calls.sealed_secrets import open_in_worker, seal_to_workers
from keys.keygen.handler import KeygenHandler, KeygenParams
from keys.keygen.start import generation_open
from keys.models import ProtocolSession
from keys.selectors import share_of_user
from keys.sessions.lease import Lease
from keys.sessions.rooms import Room
from keys.shares.identities import identity_open
from mpc.errors import Malformed
from mpc.identity import decode_keygen_id, encode_keygen_id
from mpc.importing import ExpectedImport, ImportedKey, KeyFormat, import_key, scalar_of
from mpc.keygen import KeygenResult
from mpc.protocol import Protocol, Rng
from mpc.schemes import scheme_of
from mpc.secret import Secret
from vertex.errors import ApiError

_PURPOSE, _SCALAR = "import", 32


class ImportParams(KeygenParams):
    """The parameters of an import, in hex. A recipient accepts only this `importer` and the `expected` public key."""

    importer: str | None
    expected: str | None
    sealed: NotRequired[str]  # the importer's private key and chain code, until the protocol has ended


def _params(session: ProtocolSession) -> ImportParams:
    """Return the parameters of an import."""
    return cast("ImportParams", session.params)


def importer_request(
    *, private_key: bytes, key_format: KeyFormat, chain_code: bytes | None = None, **call: Any
) -> None:
    """Join the room for an import as the party that has the private key (32 bytes).

    Raise ApiError before anything starts if the key is invalid, or if `expected_pubkey` or `importer_keygen_id` differ.
    """
    scheme = call["scheme"]
    key = parse_private_key(scheme, private_key, key_format)
    if (expected := call.pop("expected_pubkey", None)) is not None and not _has_public_key(scheme, key, expected):
        hint = _other_format(scheme, private_key, key_format, expected)
        raise ApiError("bad_request_params", f"expected_pubkey is not the public key of private_key{hint}")
    if (importer := call.pop("importer_keygen_id", None)) is not None:
        own = share_of_user(user=call["user"], key_id=call["key_id"], scheme=scheme).identity.public
        if importer != encode_keygen_id(bytes(own)):
            raise ApiError("bad_request_params", "importer_keygen_id must be the keygen id of this key_id")
    import_request(dealt=ImportedKey(key, Secret(chain_code or os.urandom(32))), **call)


def _has_public_key(scheme: str, scalar: Secret, expected: bytes) -> bool:
    group = scheme_of(scheme).group
    return scheme_of(scheme).matches_key(group.base_mul(group.decode_scalar(scalar.reveal())).to_bytes(), expected)


def _other_format(scheme: str, private_key: bytes, used: KeyFormat, expected: bytes) -> str:
    """Return a hint if the private key has the expected public key in the other `key_format`, else an empty string."""
    other: KeyFormat = "scalar" if used == "seed" else "seed"
    with suppress(Malformed):
        if _has_public_key(scheme, scalar_of(scheme, private_key, other), expected):
            return f' as a {used}, but as a {other}: send key_format "{other}"'
    return ""


def import_request(
    *,
    key_id: UUID,
    scheme: str,
    room: Room,
    dealt: ImportedKey | None = None,
    importer_keygen_id: str | None = None,
    expected_pubkey: bytes | None = None,
    **parameters: Any,
) -> None:
    """Join the room for the import of a private key. A worker starts when the room is full.

    Only the importer gives ``dealt``, the private key. The recipients may give ``importer_keygen_id`` and
    ``expected_pubkey``, to accept only this importer and this key. Raise ApiError if a parameter is invalid.
    """
    params = ImportParams(importer=None, expected=None)
    if dealt is not None:
        secret = dealt.key.reveal() + dealt.chain_code.reveal()
        params["sealed"] = seal_to_workers(secret, _PURPOSE, key_id.bytes, room.uuid.encode()).hex()
    if importer_keygen_id is not None:
        try:
            params["importer"] = decode_keygen_id(importer_keygen_id).hex()
        except ValueError as error:
            raise ApiError("bad_request_params", f"importer_keygen_id: {error}") from error
    if expected_pubkey is not None:
        if len(expected_pubkey) not in scheme_of(scheme).key_lengths:
            raise ApiError("bad_request_params", f"expected_pubkey has the wrong length for {scheme}")
        params["expected"] = expected_pubkey.hex()
    generation_open(kind="import", more=params, key_id=key_id, scheme=scheme, room=room, **parameters)


def parse_private_key(scheme: str, given: bytes, key_format: KeyFormat) -> Secret:
    """Return the scalar of a private key that a caller sent. Raise ApiError if the private key is invalid."""
    try:
        return scalar_of(scheme, given, key_format)
    except Malformed as error:
        raise ApiError("bad_request_params", f"private_key: {error}") from error


class ImportHandler(KeygenHandler):
    name: ClassVar[str] = "import"
    time_limit: ClassVar[timedelta] = timedelta(hours=1)

    def protocol(self, session: ProtocolSession, rng: Rng) -> Protocol[KeygenResult]:
        params = _params(session)
        expected = ExpectedImport(
            bytes.fromhex(params["importer"]) if params["importer"] else None,
            bytes.fromhex(params["expected"]) if params["expected"] else None,
        )
        me, config = identity_open(session.share.identity), self._config(session)
        return import_key(me, config, rng, imported=_dealt(session), expected=expected)

    def finish(self, session: ProtocolSession, lease: Lease, result: KeygenResult) -> None:
        super().finish(session, lease, result)
        lease.update(params=_without_secret(session))

    def handle_failure(self, session: ProtocolSession) -> bool:
        ProtocolSession.objects.filter(id=session.id).update(params=_without_secret(session))
        return super().handle_failure(session)


def _dealt(session: ProtocolSession) -> ImportedKey | None:
    if "sealed" not in _params(session):
        return None
    place = session.share_id.bytes, session.room.encode()
    secret = open_in_worker(bytes.fromhex(_params(session)["sealed"]), _PURPOSE, *place)
    return ImportedKey(Secret(secret[:_SCALAR]), Secret(secret[_SCALAR:]))


def _without_secret(session: ProtocolSession) -> ImportParams:
    params = _params(session).copy()
    params.pop("sealed", None)
    return params
