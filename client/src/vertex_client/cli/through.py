"""Calls through one vertex on the command line: the choice of the vertex and the key, and signatures."""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import cache, partial
from typing import Any, TypeVar, cast

import typer
from vertex_input.values import items, unquoted

from vertex_client import _error_codes as codes
from vertex_client import arguments
from vertex_client.answers import SCHEMES, Scheme, Signature
from vertex_client.calls import Call, new_idempotency_key
from vertex_client.cli.failures import (
    FAILED,
    INTERRUPTED,
    NEXT_STEPS,
    PEER_STEPS,
    TIMEOUT,
    error_console,
    print_failure,
)
from vertex_client.cli.recovery import resume_with
from vertex_client.cli.session import SHORTEST_KEY, Session, one_of, one_vertex
from vertex_client.config import example_of
from vertex_client.errors import StillPending, VertexError
from vertex_client.quorum import Key, Quorum
from vertex_client.quorum.finding import NoSuchKey, current_generations, only_import
from vertex_client.quorum.keys import group_by_generation
from vertex_client.routes.signing import ToSign
from vertex_client.vertex import Vertex

T = TypeVar("T")

KEY_ID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
WHOLE_KEY = re.compile(r"(0[23])?[0-9a-f]{64}")
QUIET_WAIT = 3.0  # seconds after which the command prints that it waits
STEPS_AFTER_WAIT = PEER_STEPS | {"approval": "the request has ended, so this decision was withdrawn"}
EXAMPLES = ", ".join(f"example:{each}" for each in SCHEMES)


@dataclass(frozen=True)
class ChosenVertex:
    """The one vertex that a command calls. `at` is its name, if the configuration has several."""

    vertex: Vertex
    at: str | None = field(default=None, kw_only=True)


@dataclass(frozen=True)
class ChosenKey(ChosenVertex):
    """A key, and the vertex that is called about it. `key_id` is the value of that field in the request."""

    scheme: Scheme
    key_id: str


@dataclass(frozen=True)
class ChosenKeys(ChosenVertex):
    """Keys of one user, and the vertex that is called about them. None stands for all keys."""

    key_ids: list[str] | None


def goes_through_one(quorum: Quorum, through: str | None) -> bool:
    """Return whether a command calls one vertex, which asks its peers. Otherwise it calls several, with a room."""
    return through is not None or len(quorum.vertices) == 1


def chosen_vertex(quorum: Quorum, option: str, typed: str | None) -> ChosenVertex:
    """Return the vertex that an option names, by default the only one. Raises ValueError."""
    name = one_vertex(quorum, option, typed)
    return ChosenVertex(quorum.vertices[name], at=name if len(quorum.vertices) > 1 else None)


@contextmanager
def vertex_at(session: Session, at: str | None, steps: Mapping[str, str]) -> Iterator[Vertex]:
    """Yield the client of the chosen vertex. If the `with` block fails, print the error with its step, and exit.

    `steps` has the advice by an error's type.
    """
    with session.quorum(only=at) as quorum:
        chosen = chosen_vertex(quorum, "--at", at)
        try:
            yield chosen.vertex
        except VertexError as error:
            step = steps.get(error.err_type)
            print_failure(error, [step] if step else [], session.json, at=chosen.at)
            raise typer.Exit(FAILED) from error


@contextmanager
def chosen_keys(
    session: Session, quorum: Quorum, words: Sequence[str], through: str | None
) -> Iterator[ChosenKeys | None]:
    """Yield the keys that the words name, like `chosen_key`. No words stand for all keys."""
    if not words:
        chosen = chosen_vertex(quorum, "--through", through) if goes_through_one(quorum, through) else None
        yield None if chosen is None else ChosenKeys(chosen.vertex, None, at=chosen.at)
        return
    typed, *others = [each for word in words for each in items(word)] or [""]
    with chosen_key(session, quorum, typed, through) as first:
        if first is None:
            yield None
            return
        keys, listed = [first], cache(partial(listed_keys, first.vertex))
        for each in others:
            with _example(session, each) as example:
                if example is not None and example.vertex.access != first.vertex.access:
                    raise ValueError(
                        "the example keys and your keys have different owners: use a separate command for each"
                    )
                keys.append(example or _find(first.vertex, each, listed))
        yield ChosenKeys(first.vertex, list(dict.fromkeys(key.key_id for key in keys)), at=first.at)


@contextmanager
def chosen_key(
    session: Session, quorum: Quorum, typed: str, through: str | None, by: str | None = None
) -> Iterator[ChosenKey | None]:
    """Yield the key if the call goes through one vertex, and None if it needs a room."""
    with _example(session, typed) as example:
        if example is None and not goes_through_one(quorum, through):
            yield None
            return
        if by is not None:
            raise ValueError("--by calls several vertices, but this signature goes through one: use --signer PEER")
        if example is None:
            chosen = chosen_vertex(quorum, "--through", through)
            yield replace(_find(chosen.vertex, typed, partial(listed_keys, chosen.vertex)), at=chosen.at)
            return
        if through is not None and one_vertex(quorum, "--through", through) != (first := next(iter(quorum.vertices))):
            raise ValueError(f"the owner of the example keys has an API key only at {first}: use --through {first}")
        yield replace(example, at=next(iter(quorum.vertices)))


@contextmanager
def _example(session: Session, typed: str) -> Iterator[ChosenKey | None]:
    """Yield the test cluster's example key that is named by its public key or as `example:SCHEME`, or else None."""
    word, _, scheme = unquoted(typed).lower().partition(":")
    found = None if session.cluster is None else example_of(session.cluster)
    if found is None:
        if word == "example":
            raise ValueError("only a test cluster of three or more vertices has example keys: use --cluster .cluster")
        yield None
        return
    with session.with_options(found[0]) as vertex:
        public_keys = found[1]
        if word == "example" and not scheme:
            raise ValueError(f"choose one of the example keys: {EXAMPLES}")
        if word == "example":
            typed = public_keys[cast("Scheme", one_of("scheme", scheme, SCHEMES))]
        # Fewer digits could be meant for a key of the client's own user.
        digits = arguments.digits(typed)
        named = [each for each in SCHEMES if len(digits) >= SHORTEST_KEY and public_keys[each].startswith(digits)]
        try:
            yield ChosenKey(vertex, named[0], public_keys[named[0]]) if named else None
        except NoSuchKey as error:
            raise NoSuchKey(f"{error}. This cluster also has example keys: {EXAMPLES}") from None


def listed_keys(vertex: Vertex) -> list[Key]:
    """Return all generations of the keys at a vertex."""
    return group_by_generation({"this vertex": vertex.each(Vertex.keys(limit=1000))})


def key_at(vertex: Vertex, typed: str) -> ChosenKey:
    """Find a key of one vertex by its id, its public key, or the first digits of that."""
    return _find(vertex, typed, partial(listed_keys, vertex))


def _find(vertex: Vertex, typed: str, listed: Callable[[], list[Key]]) -> ChosenKey:
    """Find a key by its id, its public key, or the first digits of that. `listed` returns all keys of the vertex.

    The request names the public key wherever it can, so that a repetition after a reshare is the same request.
    """
    name = arguments.digits(typed)
    if KEY_ID.fullmatch(name):
        return ChosenKey(vertex, cast("Scheme", vertex.key(name).scheme), name)
    if WHOLE_KEY.fullmatch(name):
        try:
            return ChosenKey(vertex, cast("Scheme", vertex.key(name).scheme), name)
        except VertexError as error:
            if error.err_type != "key_id_not_exists":  # 64 digits can also be the beginning of an ECDSA key
                raise
    key = only_import(current_generations(listed(), typed))
    return ChosenKey(vertex, key.scheme, key.shares[0].key_id if ":" in name else key.public_key)


def sign(
    session: Session,
    key: ChosenKey,
    fields: Mapping[str, Any],
    signers: Sequence[str] | None,
    wait: float | None,
    idempotency_key: str | None,
) -> Signature:
    """Sign through the key's vertex. `fields` are those of ToSign. If that fails, print the next steps and exit."""
    only_ecdsa: dict[str, Any] = {} if key.scheme == "ecdsa" else {"hash_algo": None}
    request = ToSign(key.key_id, signers=signer_names(signers), **{**fields, **only_ecdsa})
    return send(
        session, key, lambda name: Vertex.sign(key.scheme, request, idempotency_key=name), wait, idempotency_key
    )


def signer_names(words: Sequence[str] | None) -> list[str] | None:
    """Return the peers that `--signer` names, or None for any. Raises ValueError if it is empty."""
    names = None if words is None else [name for each in words for name in items(each)]
    if names == []:
        raise ValueError("--signer must include a peer: see `vertex-client peers list`")
    return names


def send(
    session: Session,
    key: ChosenKey,
    call_named: Callable[[str], Call[T]],
    wait: float | None,
    idempotency_key: str | None,
) -> T:
    """Send a call that signs. `call_named` makes it for an Idempotency-Key. If it fails, print advice and exit."""
    if wait == 0:
        raise ValueError("--wait must be more than 0: give a time such as 2h, or omit it")
    name = arguments.idempotency_key("--idempotency-key", idempotency_key) or new_idempotency_key()
    call = call_named(name)
    resume = resume_with(name)
    operation_id = None
    try:
        if wait is None:
            return key.vertex.send(call)
        # The first wait is only for the operation's id, which the advice after Ctrl-C needs.
        for timeout in (0,) if session.json else (0, QUIET_WAIT):
            try:
                return key.vertex.wait_for(call, seconds=wait, timeout=timeout)
            except StillPending as begun:
                operation_id = begun.operation_id
        if not session.json:
            waits = (
                f"operation {operation_id} is waiting for approvals or peers, "
                "and continues even if you exit this command"
            )
            for line in (f"{waits}. To resume waiting, {resume}", *_cancelling(session, key, operation_id)):
                error_console().print(line)
        return key.vertex.wait_for(call, seconds=wait)
    except VertexError as error:
        if error.err_type == "not_ready":
            steps = [f"{resume}, and don't sign a replacement"]
        else:
            steps = _steps(error, idempotency_key, waited=wait is not None)
        if error.err_type == "may_be_signed":
            also = ["if you keep getting this error, sign exactly this message with a new --idempotency-key"]
        else:
            also = _cancelling(session, key, operation_id) if error.may_have_acted else []
        peer_steps = PEER_STEPS if wait is None else STEPS_AFTER_WAIT
        print_failure(error, steps, session.json, peer_steps=peer_steps, also=also)
        raise typer.Exit(FAILED) from error
    except (StillPending, KeyboardInterrupt) as stopped:
        is_pending = isinstance(stopped, StillPending)
        pending = VertexError("pending", str(stopped) or "the command was interrupted")
        pending.may_have_acted, pending.idempotency_key = True, name
        cancelling = _cancelling(session, key, operation_id)
        print_failure(pending, [], session.json, operation_id=operation_id, also=cancelling)
        raise typer.Exit(TIMEOUT if is_pending else INTERRUPTED) from stopped


def _cancelling(session: Session, key: ChosenKey, operation_id: str | None) -> list[str]:
    """Return the advice with the command that cancels an operation, or no advice if its id is unknown."""
    if operation_id is None:
        return []
    return [f"to cancel the request: {session.command('cancel', operation_id, at=key.at)}"]


def _steps(error: VertexError, idempotency_key: str | None, *, waited: bool) -> list[str]:
    """Return what to do after the vertex has refused a signature, or has found no quorum for it.

    If the call has `waited`, its end has withdrawn its decisions, so no operator can approve them.
    """
    which = "the same" if error.retry_key == "same" else "a new"
    again = "rerun the command" + ("" if idempotency_key is None else f" with {which} --idempotency-key")
    if error.err_code == codes.CANCELLED:
        return [f"nothing was signed: if you still want the signature, {again}"]
    needs_approval = error.decision_id or any(peer.outcome == "approval" for peer in error.peers)
    if waited and needs_approval and error.err_code == codes.TIMED_OUT:
        return ["nothing was signed: rerun the command with a longer --wait and a new --idempotency-key"]
    if needs_approval and not waited:
        own = [f"this vertex's operators must approve decision {error.decision_id}"] if error.decision_id else []
        return [*own, f"{again} after the approvals, or with --wait 2h to wait for them"]
    if error.err_type in ("executor_result", "policy_validation_failed"):
        return [f"nothing was signed: once the cause is fixed, {again}"]
    return [NEXT_STEPS[error.err_type]] if error.err_type in NEXT_STEPS else []
