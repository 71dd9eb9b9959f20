"""The command `cancel`, for a call through one vertex that still waits."""

import time
from dataclasses import replace
from typing import Annotated

import typer

from vertex_client import _error_codes as codes
from vertex_client import arguments
from vertex_client.answers import Operation
from vertex_client.calls import Call
from vertex_client.cli.failures import FAILED, TIMEOUT, print_failure
from vertex_client.cli.session import Reason, Session, one_vertex
from vertex_client.cli.show import as_json
from vertex_client.config import example_of
from vertex_client.errors import VertexError
from vertex_client.vertex import Vertex

POLL = 0.2  # seconds between two requests for the operation's state
ENDS_WITHIN = 10.0  # seconds to wait until a worker has ended a cancelled request for a key or a move


def cancel(
    context: typer.Context,
    operation: Annotated[str, typer.Argument(help="The operation id, as printed by the command that started it")],
    at: Annotated[
        str | None, typer.Option(help="The vertex that received the request, if several are configured")
    ] = None,
    admin: Annotated[bool, typer.Option("--admin", help="Use the admin token to cancel any user's request")] = False,
    reason: Reason = None,
) -> None:
    """Cancel a request that is waiting. Exits with 1 if it succeeded or may have, or 4 if still running."""
    session: Session = context.obj
    with session.quorum(only=at) as quorum:
        if not (operation_id := arguments.digits(operation)):
            raise ValueError("the operation id is empty: use the id printed by the command that started it")
        call = replace(Vertex.cancel_operation(operation_id, reason=reason), as_admin=admin)
        try:
            answer = _send(session, quorum.vertices[one_vertex(quorum, "--at", at)], call)
        except VertexError as error:
            if error.err_type != "not_found":
                raise
            advice = [
                "check the id and the vertex. To cancel another user's request, add --admin",
                "use the operation id, not the move id. Operators can also cancel a move on its page in the console",
            ]
            print_failure(error, advice, session.json)
            raise typer.Exit(FAILED) from error
        text, code = _outcome(answer)
        session.line(as_json(answer) if session.json else arguments.printable(text))
    raise typer.Exit(code)


def _send(session: Session, vertex: Vertex, call: Call[Operation]) -> Operation:
    """Send the call. In a test cluster, the operation may belong to the owner of the example keys."""
    try:
        return _cancel(vertex, call)
    except VertexError as error:
        if error.err_type != "not_found" or session.cluster is None or not (example := example_of(session.cluster)):
            raise
    with example[0] as owner:
        return _cancel(owner, call)


def _cancel(vertex: Vertex, call: Call[Operation]) -> Operation:
    """Cancel an operation, and return it. Only a signature ends at once, so wait a little for the end of the others."""
    operation, deadline = vertex.send(call), time.monotonic() + ENDS_WITHIN
    while operation.finished_at is None and not operation.action.endswith("sign") and time.monotonic() < deadline:
        time.sleep(POLL)
        operation = vertex.send(replace(Vertex.operation(operation.operation_id), as_admin=call.as_admin))
    return operation


def _outcome(operation: Operation) -> tuple[str, int]:
    """Return the line and the exit code for an operation. The code is 0 only if the call has ended without effect."""
    if operation.error is not None:
        error = operation.error
        goes_on = error.err_code in (codes.DONE_ELSEWHERE, codes.MAY_BE_DONE_ELSEWHERE, codes.IN_PROGRESS)
        may_have_effect = error.err_type == "may_be_signed" or goes_on
        return f"the request has ended: {error.err_msg}", FAILED if may_have_effect else 0
    if operation.finished_at is None and not operation.action.endswith("sign"):
        return (
            "part of the request had already started and is still running: follow it with `vertex-client watch`",
            TIMEOUT,
        )
    if operation.finished_at is None:
        return (
            "signing is already in progress and may succeed within seconds: rerun the command to see the result",
            TIMEOUT,
        )
    if operation.action == "move":
        return "the move has ended, and some or all of its keys have moved: `vertex-client watch` shows which", FAILED
    if not operation.action.endswith("batch-sign"):
        return "the request has already succeeded, so nothing was cancelled", FAILED
    if operation.result is None:
        return "the batch has ended, and only its user can see which requests were signed", FAILED
    signed = sum("Error" not in each or each["Error"]["err_type"] == "may_be_signed" for each in operation.result)
    text = f"the batch has ended: {signed} of its {len(operation.result)} requests are or may be signed"
    return text, FAILED if signed else 0
