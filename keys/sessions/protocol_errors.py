"""The errors and causes that the caller and the other parties get for an exception that has ended a protocol."""

import re

from keys.sessions.failure_notices import PartyFailed
from keys.sessions.faults import (
    OLD_MULTIPLICATION,
    ExplainedRefusal,
    HellosDiffer,
    NothingChanged,
    PartyFault,
    ProvenFault,
)
from keys.sessions.message_log import RolledBack
from keys.sessions.runner import RefusedInRoom, TimedOut
from keys.shares.storage import ShareUnusable
from keystore import KeystoreError, KeystoreUnavailable
from mpc.errors import Abort, Blame, ParameterMismatch, ProtocolError, UnsupportedSigners
from mpc.identity import encode_keygen_id
from relay.client import RelayRefused, RelayUnavailable
from vertex.errors import ApiError
from vertex.outages import cause_of_outage, is_backend_down

# Errors that can end a protocol without a bug in the code. No stack trace is logged for them.
EXPECTED = (ProtocolError, RefusedInRoom, RolledBack, ShareUnusable, RelayRefused, RelayUnavailable, ApiError)
# The names that error messages use for the protocol's parameters.
PARAMETER_NAMES = {
    "t": "threshold",
    "n": "num_parties",
    "identities": "the keygen ids",
    "public_key": "the key that key_id refers to",
    "gid": "the generation of the share that key_id refers to",
    "new_t": "new_threshold",
    "new_identities": "the keygen ids",
    "deletions_required": "deletions_required (all parties that set it must use the same value)",
}
# Temporary errors of this host or its keystore. As in an outage, sessions that can be replayed are then retried.
TRANSIENT_ERRORS = (OSError, KeystoreUnavailable)
_CAUSES = (
    (PartyFailed, "another_party_failed"),
    (Blame, "blames_a_party"),
    (UnsupportedSigners, OLD_MULTIPLICATION),
    (ProtocolError, "protocol_aborted"),
    (RolledBack, "restored_or_upgraded"),
    (KeystoreError | ShareUnusable, "keystore_error"),
    (RelayRefused | RelayUnavailable, "relay_error"),
)


def api_error(error: Exception) -> ApiError:
    """Return the error that the client gets for an exception that ended a protocol.

    Where known, its message names the round and the parties that were missing or to blame.
    """
    if isinstance(error, ApiError):
        return error
    if isinstance(error, Blame):
        names = ", ".join(sorted(encode_keygen_id(culprit) for culprit in error.culprits))
        return ProvenFault(f"{error.reason}; to blame: {names}", "invalid_message", error.culprits)
    if isinstance(error, UnsupportedSigners):
        names = ", ".join(sorted(encode_keygen_id(signer) for signer in error.signers))
        text = f"these signers offer only the old multiplication protocol, and must upgrade: {names}"
        return ProvenFault(f"{text}. Until then, sign with other parties", OLD_MULTIPLICATION, error.signers)
    if isinstance(error, ParameterMismatch):
        field = PARAMETER_NAMES.get(error.field, error.field)
        if isinstance(error, HellosDiffer):
            field += f" ({error.groups})"
        return PartyFault(
            f"parameters differ: {field}. Retry in a new room, with the same parameters at all parties", cause_of(error)
        )
    if isinstance(error, Abort):
        return PartyFault(f"aborted, and no party could be blamed: {error}", "protocol_aborted")
    if isinstance(error, RefusedInRoom):
        return PartyFault(str(error), error.error.cause, error.error.suspects, error.error.attendance)
    if isinstance(error, RelayUnavailable | RelayRefused):
        return ApiError("executor_result", f"the relay did not deliver the messages of this session: {error}")
    if isinstance(error, EXPECTED):
        return ApiError("executor_result", str(error))
    if isinstance(error, KeystoreUnavailable):
        return NothingChanged("not_ready", "the keystore is not responding")
    if isinstance(error, TRANSIENT_ERRORS) or is_backend_down(error):
        cause = cause_of_outage(error) or "this vertex could not use its disk"
        return ApiError("executor_result", f"{cause}; retry the request with a new room")
    return NothingChanged("internal_problem", "an internal error ended the session: see the worker's log")


def cause_of(error: Exception) -> str:
    """Return the code that the other parties get. It has no details, because policies are each company's own matter."""
    if isinstance(error, TimedOut | ExplainedRefusal):
        return error.cause
    if isinstance(error, ParameterMismatch):
        return f"{re.split('[^a-z_]', error.field)[0]}_differs"
    return next((cause for kind, cause in _CAUSES if isinstance(error, kind)), api_error(error).err_type)
