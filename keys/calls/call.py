"""A call as a plain value: its caller, its action, and how to recognise a repetition. Nothing here needs HTTP."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

import msgspec
from django.conf import settings

from keys.models import ApiUser
from mpc.hashing import TH
from vertex.errors import ApiError

MAX_KEY = 200  # maximum length of an Idempotency-Key, in characters


@dataclass(frozen=True)
class Preference:
    """The caller's wishes: whether to get an answer at once, and the seconds that the work may take."""

    respond_async: bool
    seconds: float
    wait: int | None = None  # the seconds that the caller has stated, without the settings' limit
    lifetime: float | None = None  # the seconds after which the caller or its API key's expiry ends the request
    longest_block: float | None = None  # the seconds of one wait in Redis, for a caller that times out early


NO_WAIT = Preference(respond_async=False, seconds=0)  # for calls that need no worker


@dataclass(frozen=True, kw_only=True)
class Call:
    """One call of an authenticated caller.

    A call with an `idempotency_key` needs a `digest`. A later call with the same caller and key gets the first call's
    answer if the digests are equal, and is refused otherwise. A malformed key raises ApiError.
    """

    caller: str  # name in the audit log, such as `user:<id>`
    action: str  # such as `ecdsa.sign`
    time: datetime  # the database's time at which the call was accepted
    preference: Preference
    user: ApiUser | None = None
    token: str = ""  # public part of the API key that must still be valid when the call takes effect
    idempotency_key: str | None = None
    digest: bytes | None = None  # from `call_digest`
    request_id: str = ""

    def __post_init__(self) -> None:
        check_idempotency_key(self.idempotency_key)
        if self.idempotency_key is not None and self.digest is None:
            raise ValueError("this call has an idempotency key but no digest: compute one with `call_digest`")

    @property
    def deadline(self) -> datetime:
        """The time by which the call's work must have ended."""
        return self.time + timedelta(seconds=self.preference.seconds)


def check_idempotency_key(name: str | None) -> None:
    """Raise ApiError if an Idempotency-Key is malformed."""
    if name is not None and not (0 < len(name) <= MAX_KEY and name.isascii() and name.isprintable()):
        raise ApiError("bad_request_params", f"an Idempotency-Key must have 1 to {MAX_KEY} printable ASCII characters")


def call_digest(
    action: str, body: Any, *, query: Sequence[tuple[str, list[str]]] = (), path: Mapping[str, Any] | None = None
) -> bytes:
    """Return the 32-byte hash of a call's content. Its format must not change, because stored calls contain it.

    ``body`` is JSON. ``query`` has the values of each query parameter, and ``path`` has the ids in the URL's path.
    """
    parts = (msgspec.json.encode(part, order="deterministic") for part in (_unsigned(body), query, path or {}))
    # Include a key in the hash. Otherwise anybody who reads the hash could test guesses of a secret in the request.
    return TH("request", settings.SECRET_KEY.encode(), action.encode(), *parts)


def _unsigned(body: Any, *, in_batch: bool = False) -> Any:
    """Return a body without `request_signatures`, because a request that is signed again is the same request."""
    if not isinstance(body, dict):
        return body
    kept = {name: value for name, value in body.items() if name != "request_signatures"}
    if not in_batch and isinstance(requests := body.get("sign_requests"), list):
        kept["sign_requests"] = [_unsigned(request, in_batch=True) for request in requests]
    return kept
