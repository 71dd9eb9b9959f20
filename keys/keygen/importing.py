"""Import of an existing private key. One party, the importer, deals shares of it to all parties.

The importer keeps the private key, sealed to the workers' key pair, until its own share is stored.
"""

import os
from contextlib import suppress
from datetime import timedelta
from typing import ClassVar, NotRequired, cast, get_args

from keys.calls.sealed_secrets import open_in_worker, seal_to_workers
from keys.keygen.handler import KeygenHandler, KeygenParams
from keys.keygen.start import start_keygen
from keys.models import ProtocolSession
from keys.requests import ImportRequest
from keys.selectors import keygen_id
from keys.sessions.lease import Lease
from keys.sessions.start import Participant
from keys.shares.identities import identity_open
from mpc.errors import Malformed
from mpc.identity import decode_keygen_id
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


def start_import(party: Participant, request: ImportRequest) -> None:
    """Join the room for the import of a private key. Raise ApiError if the request is invalid.

    The importer checks `importer_keygen_id` and `expected_pubkey` immediately, and a recipient during the protocol.
    """
    if request.private_key is None:
        params = _recipient_params(party.scheme, request)
    else:
        params = _importer_params(party, request, request.private_key.reveal())
    start_keygen(party, request.quorum, import_params=params)


def _importer_params(party: Participant, request: ImportRequest, private_key: bytes) -> ImportParams:
    key = parse_private_key(party.scheme, private_key, request.key_format)
    if request.expected_pubkey is not None and not _has_public_key(party.scheme, key, request.expected_pubkey):
        hint = _other_format(party.scheme, private_key, request.key_format, request.expected_pubkey)
        raise ApiError("bad_request_params", f"expected_pubkey is not the public key of private_key{hint}")
    if request.importer_keygen_id not in (None, keygen_id(party.share)):
        raise ApiError("bad_request_params", "importer_keygen_id must be the keygen id of this key_id")
    chain_code = os.urandom(32) if request.chain_code is None else request.chain_code.reveal()
    sealed = seal_to_workers(key.reveal() + chain_code, _PURPOSE, party.share.id.bytes, party.room.uuid.encode())
    return ImportParams(importer=None, expected=None, sealed=sealed.hex())


def _recipient_params(scheme: str, request: ImportRequest) -> ImportParams:
    params = ImportParams(importer=None, expected=None)
    if request.importer_keygen_id is not None:
        try:
            params["importer"] = decode_keygen_id(request.importer_keygen_id).hex()
        except ValueError as error:
            raise ApiError("bad_request_params", f"importer_keygen_id: {error}") from error
    if request.expected_pubkey is not None:
        if len(request.expected_pubkey) not in scheme_of(scheme).key_lengths:
            raise ApiError("bad_request_params", f"expected_pubkey has the wrong length for {scheme}")
        params["expected"] = request.expected_pubkey.hex()
    return params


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


def _scalar_of_pair(private_key: bytes, public_key: bytes) -> Secret:
    for key_format in get_args(KeyFormat):
        if _has_public_key("ed25519", scalar := scalar_of("ed25519", private_key, key_format), public_key):
            return scalar
    raise Malformed("the second half of these 64 bytes is not the public key of the first: copy them again")


def parse_private_key(scheme: str, given: bytes, key_format: KeyFormat) -> Secret:
    """Return the scalar of a private key that a caller sent. Raise ApiError if the private key is invalid.

    An Ed25519 key may be followed by its public key, which then determines its format.
    """
    try:
        if scheme == "ed25519" and len(given) > _SCALAR:
            return _scalar_of_pair(given[:_SCALAR], given[_SCALAR:])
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
