"""The code `shares_changing`, which every signer in a room gets if a reshare has overtaken their signature.

Holders switch to their new shares at slightly different times, and an erasure can end a session at any step. The errors
keep their types. The code is the same at all signers, so that each can move on to the next room without asking others.
"""

from keys.models import KeyShare, ProtocolSession
from keys.sessions.faults import WaitEnded
from keys.shares.generations import BEHIND, OTHER_GENERATION, share_standing_for
from keys.shares.queries import share_state
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError
from vertex.retry_advice import add_sentence

_ADVICE = "A reshare is replacing the shares: sign the same message in a new room, with a new Idempotency-Key if any"
# Another signer's report, and the parameters in which the hellos of two generations can differ. A room admits only
# signers that have the same key.
_CAUSES = (ErrorCode.SHARES_CHANGING, "t_differs", "identities_differs", "gid_differs")
# The errors of a session whose own share is replaced or erased while it runs.
_OWN_ERRORS = (*OTHER_GENERATION, "executor_result", "internal_problem")


def awaits_reshare(share: KeyShare, error: ApiError) -> bool:
    """Return whether a share has refused to sign only because its reshare is not complete yet."""
    return error.err_type == BEHIND and share.is_incoming


def is_overtaken(session: ProtocolSession, error: ApiError) -> bool:
    """Return whether a reshare explains a session's error, and the key's next shares can sign instead."""
    if isinstance(error, WaitEnded) and error.cause != "protocol_aborted":  # other signers know the same cause
        return error.cause in _CAUSES
    if error.code is not None or error.err_type not in _OWN_ERRORS:
        return False
    if share_state(session.share_id) not in KeyShare.ENDED:
        return False
    present = share_standing_for(session.share)
    return present.state in KeyShare.SIGNING or present.is_incoming


def mark_retryable(error: ApiError) -> None:
    """Give an error the code and its advice. The room changes the request's body, so the retry needs a new key."""
    error.code, error.retry_key = ErrorCode.SHARES_CHANGING, "new"
    error.message = add_sentence(error.message, _ADVICE)
