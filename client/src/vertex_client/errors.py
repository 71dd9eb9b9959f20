"""Errors of a single vertex, and of a call to several."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from vertex_client._error_codes import APPROVAL_REQUIRED
from vertex_client.answers.common import PeerOutcome

UNREACHABLE = "unreachable"
BAD_ANSWER = "bad_answer"
NOT_WAITED_FOR = "not_waited_for"
DISAGREEMENT = "disagreement"
UNTRUSTED = "the vertex's certificate is not trusted"  # in the `err_msg` of such an Unreachable


class VertexError(Exception):
    """A failed call.

    * `err_code`: the cause, for some errors (see docs/reference/errors.md), or None.
    * `retry_key`: "same" or "new" if the vertex says which `idempotency_key` a retry needs, or None.
    * `status`: the HTTP status, or 0 if there was no answer.
    * `request_id`: the id by which the vertices' logs name the call. Tracebacks show it.
    * `decision_id`: the id of the decision that operators must take first.
    * `digests`: hashes (hex) of messages for which another party may already have a signature. Retry exactly these
      messages, with the same `idempotency_key` unless `retry_key` is "new". Sign no others in their place.
    * `peers`: what each peer did, if a call through one vertex has failed.
    * `idempotency_key`: the call's Idempotency-Key. If the answer was lost, retry with the same one to get the outcome.
    * `may_have_acted`: True if the call may have taken effect despite this error, for example because a response was
      lost. Retry only with the same `idempotency_key`, or check the vertex's state first.
    """

    def __init__(
        self,
        err_type: str,
        err_msg: str,
        status: int = 0,
        *,
        request_id: str | None = None,
        decision_id: str | None = None,
        digests: Sequence[str] = (),
        peers: Sequence[PeerOutcome] = (),
        err_code: str | None = None,
        retry_key: str | None = None,
    ) -> None:
        super().__init__(f"{err_type}: {err_msg}")
        self.err_type = err_type
        self.err_msg = err_msg
        self.err_code = err_code
        self.retry_key = retry_key
        self.status = status
        self.request_id = request_id
        if request_id:
            self.add_note(*request_id_notes([self]))
        self.decision_id = decision_id
        self.digests = tuple(digests)
        self.peers = tuple(peers)
        self.idempotency_key: str | None = None
        self.may_have_acted = err_type == "may_be_signed"


def request_id_notes(errors: Iterable[VertexError]) -> list[str]:
    """Return a line for each distinct request id of these errors."""
    return [f"request id: {each}" for each in dict.fromkeys(error.request_id for error in errors) if each]


class Unreachable(VertexError):
    """A call without an answer: there was no connection, it broke, or the time ran out."""

    def __init__(self, err_msg: str, *, err_code: str | None = None) -> None:
        super().__init__(UNREACHABLE, err_msg, err_code=err_code)


class BadAnswer(VertexError):
    """An answer that does not have the form of docs/openapi.json."""

    def __init__(self, err_msg: str, status: int = 0) -> None:
        super().__init__(BAD_ANSWER, err_msg, status)


class StillPending(TimeoutError):
    """A call that goes on at the vertex after the client's wait for it has ended.

    To wait again, repeat the call with the same `idempotency_key`. Sign nothing in its place."""

    def __init__(self, message: str, operation_id: str = "", idempotency_key: str | None = None) -> None:
        super().__init__(message)
        self.operation_id = operation_id
        self.idempotency_key = idempotency_key


class QuorumError(Exception):
    """The failure of a call to several vertices. `failures` and `answers` have the vertices' names as keys."""

    def __init__(
        self, what: str, failures: Mapping[str, VertexError], answers: Mapping[str, Any] | None = None
    ) -> None:
        super().__init__(f"{what}: " + "; ".join(f"{name}: {error}" for name, error in failures.items()))
        self.what = what
        self.failures = dict(failures)
        self.answers = dict(answers or {})
        for note in request_id_notes(failures.values()):
            self.add_note(note)

    @property
    def may_have_acted(self) -> bool:
        """True if the call may have taken effect at a vertex in `failures`. It did succeed at those in `answers`."""
        return any(error.may_have_acted for error in self.failures.values())

    @property
    def err_types(self) -> dict[str, str]:
        """The `err_type` of each failure, by the vertex's name."""
        return {name: error.err_type for name, error in self.failures.items()}

    @property
    def decisions(self) -> dict[str, str]:
        """The id of each decision that operators must approve before a retry, by the vertex's name."""
        return awaited_decisions(self.failures)


def awaited_decisions(failures: Mapping[str, VertexError]) -> dict[str, str]:
    """Return the ids of the open decisions that these failures name. A rejected decision is not among them."""
    waiting = {name: error for name, error in failures.items() if error.err_code == APPROVAL_REQUIRED}
    return {name: error.decision_id for name, error in waiting.items() if error.decision_id}


class Unanswered(QuorumError, ValueError):
    """A key or a share that was not found, perhaps because the vertices in `failures` did not list their shares."""


class TooFewSigners(QuorumError, ValueError):
    """A key with fewer usable shares than its threshold. `failures` are the vertices that did not list their shares."""

    def __init__(self, message: str, failures: Mapping[str, VertexError]) -> None:
        super().__init__("sign", failures)
        self.args = ("; ".join([message, *(f"{name}: {error}" for name, error in failures.items())]),)


class MoveRejected(ValueError):
    """A move that a vertex's operators have rejected or paused."""
