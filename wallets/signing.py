"""The signatures that wallets ask for. Each is a synchronous call through this vertex, with the wallet's deadline."""

import time
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from http import HTTPStatus
from typing import Any

from django.conf import settings

from keys.calls import operations, performing
from keys.calls.answers import Unfinished
from keys.calls.call import Call, Preference
from keys.models import ApiUser, KeyShare, Operation
from peers.signing.bodies import fields_of
from peers.signing.calls import SigningCall
from peers.signing.cancelling import end_overdue_call, unfinished_error
from vertex import door, liveness
from vertex.errors import ApiError
from vertex.requests import request_id
from wallets.steps import Steps

PATIENCE = door.PATIENCE  # seconds in which a wallet gets its response, including its wait at the door
_SLICE = 0.5  # seconds of one wait in Redis
_AFTER_SIGNING = 1.0  # seconds of these that are kept for the rest, such as sending a transaction


@dataclass(frozen=True)
class Asker:
    """The user for whom this vertex signs. `token` is the public part of its API key, or empty for the vertex itself.

    `time` is the database's time at which the work has begun. The response is due at `ends` (`time.monotonic`). A
    signature may take `signs_for` seconds, which ends before the response unless the work `outlasts` it.
    """

    user: ApiUser
    token: str
    time: datetime
    ends: float = field(default_factory=lambda: time.monotonic() + door.time_left())
    signs_for: float = field(default_factory=lambda: door.time_left() - _AFTER_SIGNING)
    outlasts: bool = False

    def outlasting(self, wait: float | None = None) -> "Asker":
        """Return an asker whose signatures may take as long as a REST request, for work that a retry can join.

        `wait` extends the seconds until the response, up to the same limit.
        """
        limit = settings.VERTEX_SYNC_TIMEOUT
        ends = max(self.ends, time.monotonic() + min(wait, limit)) if wait else self.ends
        return replace(self, ends=ends, signs_for=limit, outlasts=True)

    @property
    def actor(self) -> str:
        return f"user:{self.user.id}"

    @property
    def left(self) -> float:
        """The seconds until the answer is due."""
        return max(0.0, self.ends - time.monotonic())

    @property
    def left_to_sign(self) -> float:
        """The seconds for which a signature is still waited for."""
        return max(0.0, self.left - _AFTER_SIGNING / 2)

    @property
    def deadline(self) -> datetime:
        """The database's time from which no further attempt to sign begins."""
        return self.time + timedelta(seconds=self.signs_for)

    @property
    def preference(self) -> Preference:
        """The preference with which `performing.perform` waits no longer than `wait_for` does."""
        return Preference(respond_async=False, seconds=self.left_to_sign, longest_block=_SLICE)

    def check_time(self) -> None:
        """Raise ApiError `not_ready` if it is too late to begin a signature."""
        if self.left <= _AFTER_SIGNING and not self.outlasts:
            raise ApiError("not_ready", "the request timed out before signing started: retry it")

    def new_operation(self, action: str) -> Operation:
        """Return the row for a call, without storing it. Raise ApiError `not_ready` if it can't begin now."""
        self.check_time()
        liveness.require_worker()
        preference = Preference(respond_async=False, seconds=self.signs_for)
        caller: dict[str, Any] = {"caller": self.actor, "user": self.user, "token": self.token}
        call = Call(action=action, time=self.time, preference=preference, request_id=request_id(), **caller)
        return operations.new_operation(call)

    def call(self, share: KeyShare, body: dict[str, Any], *, only_asks: bool = False) -> SigningCall:
        """Return the call for a body of the route `sign`. Raise ApiError if the body is invalid."""
        fields = fields_of(share, body)
        return SigningCall(self.user, share.scheme, [fields], False, False, self.time, only_asks, means_keys=True)

    def wait_for(self, operation: Operation) -> None:
        """Read a call's state into its row once it has ended, or the time is over, even if Redis is silent."""
        performing.wait_for_end(operation, until=time.monotonic() + self.left_to_sign, longest=_SLICE)

    def result_of(self, operation: Operation, unfinished: Unfinished = unfinished_error) -> dict[str, Any]:
        """Wait for the result of a call that has begun. Raise ApiError if it fails, or doesn't end in time."""
        self.wait_for(operation)
        answer = performing.conclude(
            operation, cancel=None if self.outlasts else end_overdue_call, unfinished=unfinished
        )
        if answer.status != HTTPStatus.OK:
            raise ApiError.from_body(answer.body)
        return dict(answer.body)


def sign(asker: Asker, share: KeyShare, body: dict[str, Any]) -> Steps[dict[str, Any]]:
    """Return the signature for a body of the route `sign`, as that route does. Raise ApiError."""
    call, operation = asker.call(share, body), asker.new_operation(f"{share.scheme}.sign")
    call.start(operation, asker.deadline)
    yield
    return asker.result_of(operation)
