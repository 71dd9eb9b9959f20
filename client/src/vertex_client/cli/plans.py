"""New keys, refreshes, reshares and moves through one vertex on the command line: their requests, and advice."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

import typer
from vertex_input.values import items

from vertex_client import _error_codes as codes
from vertex_client import arguments
from vertex_client.answers import Begun, Scheme
from vertex_client.calls import Call, new_idempotency_key
from vertex_client.cli.failures import FAILED, NEXT_STEPS, error_console, print_failure
from vertex_client.cli.following import PLAN_PEER_STEPS, Follower
from vertex_client.cli.session import Session
from vertex_client.cli.show import as_json
from vertex_client.cli.through import ChosenKey, ChosenVertex
from vertex_client.decoding import read
from vertex_client.errors import VertexError
from vertex_client.vertex import Vertex

STEPS = NEXT_STEPS | {
    "executor_result": "once the cause is fixed, rerun the command, with a new --idempotency-key if you gave one",
    "reshare_conflict": "`vertex-client moves` and `vertex-client status` show what is open: wait for it, or end it",
}


@dataclass(frozen=True)
class Request:
    """The vertex that is asked, and the options that the commands share."""

    session: Session
    chosen: ChosenVertex
    idempotency_key: str | None
    watch: bool
    timeout: float | None
    typed_callers: str | None = None
    reason: str | None = None

    @property
    def callers(self) -> list[str] | None:
        """The vertices that are proposed as callers, or None for the default."""
        return None if self.typed_callers is None else names("--callers", [self.typed_callers])


def keygen(request: Request, scheme: Scheme, parties: Sequence[str], threshold: int, name: str | None) -> None:
    """Generate a key. With `--json`, print only the result, as a key generation with a room does."""
    if not parties:
        known = "".join(f"; {each}" for each in _known_names(request.chosen.vertex))
        raise ValueError(f"list the vertices that will hold a share, including this one{known}")
    call = Vertex.generate_key(
        scheme, names("the list", parties), threshold, name=name, callers=request.callers, reason=request.reason
    )
    run(request, call, only_result=True)


def refresh(request: Request, key: ChosenKey) -> None:
    """Refresh a key."""
    run(request, Vertex.refresh_key(key.scheme, key.key_id, reason=request.reason))


def reshare(request: Request, key: ChosenKey, to: str, threshold: int, absent: str | None) -> None:
    """Change the quorum of a key."""
    away = names("--absent", [absent]) if absent else None
    new = names("--to", [to])
    run(
        request,
        Vertex.change_quorum(
            key.scheme, key.key_id, new, threshold, absent=away, callers=request.callers, reason=request.reason
        ),
    )


def move(request: Request, leaving: str, joining: str, key_ids: Sequence[str] | None, *, absent: bool) -> None:
    """Replace one vertex by another in these keys, or in all."""
    leaving, joining = _one_name("--from", leaving), _one_name("--to", joining)
    away = [leaving] if absent else None
    run(
        request,
        Vertex.move_keys(
            leaving, joining, key_ids=key_ids, absent=away, callers=request.callers, reason=request.reason
        ),
    )


def names(option: str, words: Sequence[str]) -> list[str]:
    """Return the names in words such as `a,b` and `a b`. The vertex checks them. Raises ValueError for none."""
    if not (found := [name for word in words for name in items(word)]):
        raise ValueError(f"{option} must include a vertex: see `vertex-client peers list`")
    return found


def _one_name(option: str, typed: str) -> str:
    first, *others = names(option, [typed])
    if others:
        raise ValueError(f"{option} takes one vertex: rerun the command for each")
    return first


def run(request: Request, call: Call[Any], *, only_result: bool = False) -> None:
    """Send the request, and follow it to its end. If that fails, print the next steps and exit."""
    session = request.session
    follower = Follower(session, request.chosen, request.timeout, only_result=only_result)
    answer = _begin(request, call)
    if (operation_id := read(Begun)(answer).operation_id) is None:  # a repetition of a request that is done
        follower.print_result(answer)
    elif request.watch:
        follower.operation(operation_id)
    elif session.json:
        session.line(as_json(answer))
    else:
        session.line(arguments.printable(operation_id))
        for line in follower.ways_on(operation_id):
            error_console().print(line)


def _begin(request: Request, call: Call[Any]) -> Any:
    """Start a call, and return the JSON of the answer. The vertex keeps the request open as long as it allows."""
    key = arguments.idempotency_key("--idempotency-key", request.idempotency_key) or new_idempotency_key()
    json, (vertex, at) = request.session.json, (request.chosen.vertex, request.chosen.at)
    try:
        return vertex.send(replace(call, prefer="respond-async", idempotency_key=key, read=lambda data: data))
    except VertexError as error:
        print_failure(error, _steps(vertex, error), json, peer_steps=PLAN_PEER_STEPS, at=at)
        raise typer.Exit(FAILED) from error


def _steps(vertex: Vertex, error: VertexError) -> list[str]:
    """Return what to do after the vertex has refused a request at once."""
    if error.err_code == codes.INVALID_VERTEX:
        return _known_names(vertex)
    return [STEPS[error.err_type]] if error.err_type in STEPS else []


def _known_names(vertex: Vertex) -> list[str]:
    """Return the advice with the names that the vertex knows, which may differ from those in the configuration."""
    with suppress(VertexError):
        peers = [
            each.name if each.state == "active" else f"{each.name} ({each.state})" for each in vertex.peers().results
        ]
        known = f"its peers are {', '.join(peers)}" if peers else "it has no peers"
        return [arguments.printable(f"this vertex is named {vertex.card().name}, and {known}")]
    return []
