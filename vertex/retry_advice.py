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

_RETRIED_TYPES = ("not_ready", "too_many_requests", "internal_problem", "may_be_signed")
_RETRY_WORDS = re.compile(r"\b(retry|repeat|again|try later)\b", re.IGNORECASE)


def lacks_advice(body: Any) -> bool:
    """Return whether this is the body of an error that advises a retry without naming the Idempotency-Key."""
    if not isinstance(body, dict) or not isinstance(message := body.get("err_msg"), str):
        return False
    advises_retry = body.get("err_type") in _RETRIED_TYPES or _RETRY_WORDS.search(message) is not None
    return advises_retry and "Idempotency-Key" not in message


def with_advice(body: Any, advice: str) -> Any:
    """Return a response body with `advice` added to its error, or to each error of a batch, if that lacks it."""
    if isinstance(body, list):
        return [with_advice(item, advice) for item in body]
    if isinstance(body, dict) and "Error" in body:
        return body | {"Error": with_advice(body["Error"], advice)}
    return body | {"err_msg": f"{body['err_msg'].removesuffix('.')}. {advice}"} if lacks_advice(body) else body
