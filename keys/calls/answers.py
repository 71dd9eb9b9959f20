"""The answers to calls, and the sealed secrets in their stored results.

`answer_of` chooses every answer of a stored call, from its rows alone. For a signature, the first matching row wins:

| stored state | answer | its Idempotency-Key |
| --- | --- | --- |
| signed | the signature | kept |
| this vertex's signature share has left, or still can | `may_be_signed` | kept |
| nothing has left or can leave, after an outage here or at the relays | `not_ready` | freed |
| a rule, a person or a peer has refused, or too few peers have answered | that error | kept, unless operators decide |

The transaction that ends a call's last session stores the error, and so makes a release impossible.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any
from uuid import UUID

import msgspec

from audit.peer_names import name_peers_in
from keys.calls import operations, sealed_secrets
from keys.calls.sealed_secrets import AnswerKey
from keys.models import Operation, ProtocolSession
from vertex.contacts import cut_off_clause
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError

SEALED = "sealed"  # name of the field for an encrypted secret in a result
State = Operation.State
Unfinished = Callable[[UUID], ApiError]  # reads the work of a pending call, and returns its error


@dataclass(frozen=True)
class Answer:
    """The result or the error of a call that has ended, as JSON. `status` is 200, or the error's `ApiError.status`."""

    body: Any = field(repr=False)  # it may contain a secret
    status: int = 200
    operation_id: UUID | None = field(default=None, compare=False)  # set by `performing.conclude`


@dataclass(frozen=True)
class Pending:
    """The answer to an async call that goes on. The caller finds the result later, under the operation's id."""

    operation_id: UUID


def unfinished_error(operation_id: UUID) -> ApiError:
    """Return the error for a call that signs nothing, and still goes on when its caller's wait is over.

    If its session is parked, the error names the parties for which it waits.
    """
    running = ProtocolSession.objects.filter(operation_id=operation_id, state=ProtocolSession.State.RUNNING)
    present, awaits = running.values_list("round", "params__awaits").first() or (None, None)
    parties = awaits["parties"] if awaits and awaits["round"] == present else ""
    if clause := cut_off_clause():  # the parties may have answered meanwhile
        parties = f": {clause}"
    text = f"not finished in time{parties}; the request may still be in progress: see /operations/{operation_id}"
    return ApiError("executor_result", text, code=ErrorCode.IN_PROGRESS)


def answer_of(
    operation: Operation, answer_key: AnswerKey | None = None, *, unfinished: Unfinished = unfinished_error
) -> Answer:
    """Return the answer that a call's rows give now, including its secret if ``answer_key`` is given.

    Each request of a batch has an answer of its own.
    """
    if operation.state == State.PENDING:
        parts = list(Operation.objects.filter(parent=operation.id).order_by("index"))
        of_parts = [answer_of(part, unfinished=unfinished) for part in parts]
        error = None if parts else name_peers_in(unfinished(operation.id))
        # Read the call last, because its work is deleted when it ends.
        if operations.read_again(operation).state == State.PENDING:
            if error is not None:
                return Answer(error.body, error.status)
            return Answer([operations.batch_item(answer.status, answer.body) for answer in of_parts])
    result, sealed = public_result(operation), _sealed(operation)
    if sealed is not None and answer_key is not None:
        result |= msgspec.json.decode(answer_key.open(bytes.fromhex(sealed), operation.id.bytes))
        Operation.objects.filter(id=operation.id).update(result=public_result(operation))
    return Answer(result, operation.status or 200)


def with_earlier_signature(error: operations.KeyReused, unfinished: Unfinished) -> ApiError:
    """Return the error for a reused Idempotency-Key, with a warning if the key's call may have signed something.

    The new request may be the same payment with other coins or a new blockhash, so a new key could pay it twice.
    """
    earlier = error.earlier
    if not earlier.action.endswith((".sign", ".batch-sign")):
        return error
    body = answer_of(earlier, unfinished=unfinished).body
    outcomes = [item.get("Error", item) for item in body] if isinstance(body, list) else [body]
    has_failed = all(outcome.get("err_type") not in (None, "may_be_signed") for outcome in outcomes)
    if has_failed and earlier.state != State.PENDING:
        return error
    signed = "its message"
    if earlier.action == "bitcoin.sign" and (txid := body.get("txid") or "".join(body.get("digests", ()))):
        signed = f"transaction {txid}"
    advice = (
        f", which may have signed {signed}: see /operations/{earlier.id}. A rebuilt payment could pay twice, so retry "
        "that request unchanged. Only if this one is separate, choose a new key"
    )
    return operations.KeyReused(earlier, advice)


def seal_answer(operation_id: UUID, secret: dict[str, str], *, public: bytes) -> dict[str, Any]:
    """Encrypt a secret for the view that waits for this call, and return it as the call's result. Called by workers."""
    return {SEALED: sealed_secrets.seal(public, msgspec.json.encode(secret), "answer", operation_id.bytes).hex()}


def public_result(operation: Operation) -> Any:
    """Return an operation's result without its sealed secret."""
    result = operation.result
    return {name: part for name, part in result.items() if name != SEALED} if isinstance(result, dict) else result


def _sealed(operation: Operation) -> str | None:
    return operation.result.get(SEALED) if isinstance(operation.result, dict) else None
