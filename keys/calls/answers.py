"""The answers to calls, and the sealed secrets in their stored results."""

from dataclasses import dataclass, field
from typing import Any
from uuid import UUID

import msgspec

from keys.calls import sealed_secrets
from keys.calls.sealed_secrets import AnswerKey
from keys.models import Operation

SEALED = "sealed"  # name of the field for an encrypted secret in a result


@dataclass(frozen=True)
class Answer:
    """The result or the error of a call that has ended, as JSON. `status` is 200, or the error's `ApiError.status`."""

    body: Any = field(repr=False)  # it may contain a secret
    status: int = 200


@dataclass(frozen=True)
class Pending:
    """The answer to an async call that goes on. The caller finds the result later, under the operation's id."""

    operation_id: UUID


def answer_of(operation: Operation, answer_key: AnswerKey | None = None) -> Answer:
    """Return a finished operation's result or error, including its secret if ``answer_key`` is given."""
    result, sealed = public_result(operation), _sealed(operation)
    if sealed is not None and answer_key is not None:
        result |= msgspec.json.decode(answer_key.open(bytes.fromhex(sealed), operation.id.bytes))
        Operation.objects.filter(id=operation.id).update(result=public_result(operation))
    return Answer(result, operation.status or 200)


def seal_answer(operation_id: UUID, secret: dict[str, str], *, public: bytes) -> dict[str, Any]:
    """Encrypt a secret for the view that waits for this call, and return it as the call's result. Called by workers."""
    return {SEALED: sealed_secrets.seal(public, msgspec.json.encode(secret), "answer", operation_id.bytes).hex()}


def public_result(operation: Operation) -> Any:
    """Return an operation's result without its sealed secret."""
    result = operation.result
    return {name: part for name, part in result.items() if name != SEALED} if isinstance(result, dict) else result


def _sealed(operation: Operation) -> str | None:
    return operation.result.get(SEALED) if isinstance(operation.result, dict) else None
