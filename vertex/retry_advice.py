"""The sentence that tells a caller which Idempotency-Key to use for a retry.

The code that raises an error can't know this. For example, a signing route replays a stored failure until it gets a new
key, while an Ethereum payment resumes under its key, and a new one would pay again. So messages only advise the retry,
and the sentence is added to the response.

A request without a key gets no sentence, because adding a key to its retry would make that a different request.
"""

import re
from typing import Any

SAME_KEY = "To retry, use the same Idempotency-Key"
NEW_KEY = "To retry, use a new Idempotency-Key"
# Payments in a JSON-RPC array are identified by the key and their position.
SAME_ARRAY = "To retry, send the whole array with the same Idempotency-Key"
ONLY_THIS_PAYMENT = "With a new Idempotency-Key, send only this payment, or the rest of the array is paid again"

_RETRIED_TYPES = ("not_ready", "too_many_requests", "internal_problem", "may_be_signed")
_RETRY_WORDS = re.compile(r"\b(retry|repeat|again|try later)\b", re.IGNORECASE)


def lacks_advice(body: Any, *, is_replayed: bool = False) -> bool:
    """Return whether this is the body of an error that must name the Idempotency-Key, and doesn't.

    A replayed error must do so whatever its words, because callers keep their key unless an error asks for a new one.
    """
    if not isinstance(body, dict) or not isinstance(message := body.get("err_msg"), str):
        return False
    if body.get("advice") == "repeat":  # a payment's message may quote any text from the chain's node
        return True
    advises_retry = body.get("err_type") in _RETRIED_TYPES or _RETRY_WORDS.search(message) is not None
    return (advises_retry or is_replayed) and "Idempotency-Key" not in message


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
        return body | {"err_msg": add_sentence(body["err_msg"], advice)}
    return body


def add_sentence(message: str, sentence: str) -> str:
    """Return the message with the sentence at its end."""
    return f"{message.removesuffix('.')}. {sentence}"
