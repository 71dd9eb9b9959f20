"""The codes that refine an error's type. `make reference` copies the comments into docs/reference/errors.md.

Add a code when a program must tell errors of the same type apart, so that it doesn't have to match on their messages.
"""

from enum import StrEnum


class ErrorCode(StrEnum):
    """A value of `err_code`."""

    #: The request has ended because the API key that made it was revoked or has expired.
    API_KEY_REVOKED = "api_key_revoked"
    #: The request needs an approval from operators or a rule server. The message says which.
    APPROVAL_REQUIRED = "approval_required"
    #: The request was cancelled.
    CANCELLED = "cancelled"
    #: The payment can no longer be sped up or cancelled, because it was mined or another one is replacing it.
    CANNOT_REPLACE = "cannot_replace"
    #: Another vertex has a result that this vertex lacks. Check the key's current quorum instead of retrying.
    DONE_ELSEWHERE = "done_elsewhere"
    #: An identical payment without an `Idempotency-Key` or nonce was already sent. `transaction_hash` names it.
    DUPLICATE_PAYMENT = "duplicate_payment"
    #: The `Idempotency-Key` belongs to a different request.
    IDEMPOTENCY_KEY_REUSED = "idempotency_key_reused"
    #: The vertex stopped waiting, but the request may still succeed. Check its operation, and don't send another.
    IN_PROGRESS = "in_progress"
    #: The request names a vertex that is unknown, suspended, or can't have that role in the quorum.
    INVALID_VERTEX = "invalid_vertex"
    #: The other vertices may have finished the quorum change without this one. Check the key's current quorum.
    MAY_BE_DONE_ELSEWHERE = "may_be_done_elsewhere"
    #: A mined transaction has used the payment's nonce. Check whether it was this payment before you pay again.
    NONCE_TOO_LOW = "nonce_too_low"
    #: The payment request was refused before it was signed. The message says what to correct.
    NOTHING_SIGNED = "nothing_signed"
    #: A peer that the signature needs did not respond. This is usually temporary, so retry later.
    PEER_UNAVAILABLE = "peer_unavailable"
    #: The request lacks enough valid request signatures. See docs/use/signed-requests.md.
    REQUEST_SIGNATURES_REQUIRED = "request_signatures_required"
    #: A reshare is replacing the key's shares. All signers in the room get this code, and should sign the same message
    #: in a new room. See docs/use/rooms.md#signing-through-a-reshare.
    SHARES_CHANGING = "shares_changing"
    #: Only in stored results: a joining vertex could not verify the key's signed requests.
    SIGNED_REQUESTS_UNSUPPORTED = "signed_requests_unsupported"
    #: The request has ended because a party or an operator did not respond in time.
    TIMED_OUT = "timed_out"
    #: The message names a party that must upgrade. Once it has upgraded, retry with a new `Idempotency-Key`.
    UPGRADE_REQUIRED = "upgrade_required"
