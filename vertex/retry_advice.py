"""The advice on which Idempotency-Key to use for a retry: the field `retry_key`, and a sentence in the message.

The code that raises an error usually can't know this. For example, a signing route replays a stored failure until it
gets a new key, while an Ethereum payment resumes under its key, and a new one would pay again. So messages only advise
the retry, and the advice is added to the response. It depends on an error's fields, and never on its message, which may
quote a chain's node or a rule server.

A request without a key gets no advice, because adding a key to its retry would make that a different request.
"""

import re
from typing import Any

from vertex.error_codes import ErrorCode
from vertex.errors import ApiError

SAME_KEY = "To retry, use the same Idempotency-Key"
NEW_KEY = "To retry, use a new Idempotency-Key"
# A key names all payments of a JSON-RPC array, so a new key would pay each of them again.
SAME_ARRAY = "To retry, send the whole array with the same Idempotency-Key"
ONLY_THIS_PAYMENT = "With a new Idempotency-Key, send only this payment, or the rest of the array is paid again"
# Wallets can't follow this advice, so their routes remove it from messages, including stored ones.
ASYNC_ADVICE = ", or use Prefer: respond-async"

# The errors after which the same request may succeed.
_RETRIED_TYPES = (
    "deletion_not_ready",
    "executor_result",
    "internal_problem",
    "may_be_signed",
    "not_ready",
    "reshare_conflict",
    "too_many_requests",
    "vertex_stopped",
)
_RETRIED_CODES = (ErrorCode.APPROVAL_REQUIRED, ErrorCode.IN_PROGRESS)
# A stored error with one of these codes gets no advice, because another request would do no good or act twice.
_FINAL_CODES = (ErrorCode.DONE_ELSEWHERE, ErrorCode.IN_PROGRESS)
# The same request can't succeed until its caller has corrected something.
_CORRECTED_CODES = (
    ErrorCode.CANNOT_REPLACE,
    ErrorCode.IDEMPOTENCY_KEY_REUSED,
    ErrorCode.NONCE_TOO_LOW,
    ErrorCode.NOTHING_SIGNED,
)
# Only for the reasons in a result's `failed`, which are stored as plain text.
_RETRY_WORDS = re.compile(r"\b(retry|repeat|again|try later)\b", re.IGNORECASE)


def lacks_advice(body: Any, *, is_replayed: bool = False) -> bool:
    """Return whether this is the body of an error that must name the Idempotency-Key, and doesn't.

    A replayed error must do so whatever its type, because callers keep their key unless an error asks for a new one.
    """
    if not isinstance(body, dict) or not isinstance(body.get("err_msg"), str) or "retry_key" in body:
        return False
    if "advice" in body:
        return bool(body["advice"] == "repeat")
    if body.get("err_code") in _CORRECTED_CODES:
        return False
    if is_replayed:
        return body.get("err_code") not in _FINAL_CODES
    return body.get("err_type") in _RETRIED_TYPES or body.get("err_code") in _RETRIED_CODES


def with_advice(body: Any, advice: str) -> Any:
    """Return a response body with `advice` added to each of its errors that lacks it.

    Pass NEW_KEY only for a body that its Idempotency-Key replays.
    """
    is_replayed = advice == NEW_KEY
    if isinstance(body, list):
        return [with_advice(item, advice) for item in body]
    if not isinstance(body, dict):
        return body
    if "Error" in body:
        return body | {"Error": with_advice(body["Error"], advice)}
    if is_replayed and isinstance(failed := body.get("failed"), dict):  # the keys left out of a move or a kit request
        advised = {key: add_sentence(why, advice) for key, why in failed.items() if _RETRY_WORDS.search(why)}
        return body | {"failed": failed | advised}
    if lacks_advice(body, is_replayed=is_replayed):
        return body | {"err_msg": add_sentence(body["err_msg"], advice), "retry_key": "new" if is_replayed else "same"}
    return body


def copy_advice(body: dict[str, Any], error: ApiError) -> None:
    """Give an error the advice that `with_advice` has added to its body."""
    error.message, error.retry_key = body["err_msg"], body.get("retry_key")


def add_sentence(message: str, sentence: str) -> str:
    """Return the message with the sentence at its end."""
    return f"{message.removesuffix('.')}. {sentence}"
