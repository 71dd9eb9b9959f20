"""The values of `err_code` that the client acts on, and their derivation for errors without that field.

Releases up to 0.4.0 send no code, and the results that they stored have none. Only this module reads error messages.
"""

import re
from collections.abc import Iterable

CANCELLED = "cancelled"
DONE_ELSEWHERE = "done_elsewhere"
IN_PROGRESS = "in_progress"
INVALID_VERTEX = "invalid_vertex"
MAY_BE_DONE_ELSEWHERE = "may_be_done_elsewhere"
REQUEST_SIGNATURES_REQUIRED = "request_signatures_required"
SIGNED_REQUESTS_UNSUPPORTED = "signed_requests_unsupported"
TIMED_OUT = "timed_out"
# No vertex sends these codes.
CERTIFICATE_UNTRUSTED = "certificate_untrusted"
DATED_DRILLS_UNSUPPORTED = "dated_drills_unsupported"
ROOM_REQUIRED = "room_required"

_BAD = ("bad_request_params",)
_FAILED = ("executor_result", "policy_validation_failed")
# Each code, the error types that can have it (empty for any), and the released wording. The first match counts.
_RELEASED = (
    (DONE_ELSEWHERE, (), "reports it as done|has gone on without this vertex"),
    (MAY_BE_DONE_ELSEWHERE, (), "Others may have finished the move"),
    (CANCELLED, _FAILED, "cancelled by"),
    (REQUEST_SIGNATURES_REQUIRED, _FAILED, "request is not signed|request signature|too few of the listed keys"),
    (SIGNED_REQUESTS_UNSUPPORTED, _FAILED, "requires signed requests"),
    (IN_PROGRESS, _FAILED, "see /operations/|its work goes on"),
    (TIMED_OUT, _FAILED, " in time"),
    (ROOM_REQUIRED, _BAD, r"room_uuid\W.*required|\bkeys\W+This field is required"),
    (DATED_DRILLS_UNSUPPORTED, _BAD, "^a drill is not valid here: not a Drill$"),
    (INVALID_VERTEX, _BAD, r"\b(parties|from|to|absent|callers):|\bno peer\b"),
)


def derived_code(err_type: str, message: str) -> str | None:
    """Return the code for an error that has none, or None if its message doesn't show one."""
    for code, err_types, pattern in _RELEASED:
        if (not err_types or err_type in err_types) and re.search(pattern, message):
            return code
    return None


def derived_retry_key(message: str) -> str | None:
    """Return `retry_key` for an error that has none. Releases named the key only for a signature in progress."""
    return "same" if ", or use the same Idempotency-Key" in message else None


def ignores_new_custodians(message: str, names: Iterable[str]) -> bool:
    """Return whether release 0.3.0 has ignored a request's `new_custodians`, which have these names."""
    return any(f'"{name}" is not enrolled' in message for name in names)
