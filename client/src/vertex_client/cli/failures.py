"""Error messages with advice, and the exit codes."""

import json
import logging
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager

import typer
from rich.console import Console

from vertex_client import _error_codes as codes
from vertex_client._effects import tracking
from vertex_client.arguments import printable
from vertex_client.calls import without_none
from vertex_client.cli.recovery import RunningCommand, running
from vertex_client.config import ConfigError
from vertex_client.errors import (
    BAD_ANSWER,
    DISAGREEMENT,
    UNREACHABLE,
    MoveRejected,
    QuorumError,
    VertexError,
    awaited_decisions,
)
from vertex_client.exchange import REDIRECTS, log

FAILED = 1  # a vertex refused the call, or could not be reached
USAGE = 2
ENDED = 3  # a reshare failed or was aborted
TIMEOUT = 4
REJECTED = 5  # operators have rejected or paused a move
INTERRUPTED = 130  # the exit code of shells for Ctrl-C

_FLAGS = re.compile(r"\b(exports_destroyed|accept_kit_risk)\b")  # the fields that are options of commands
# What to do after each type of error, unless the command may have taken effect: see `recovery.py` for that case.
NEXT_STEPS = {
    UNREACHABLE: "start the vertex or correct its url, then rerun the command, "
    "with the same --idempotency-key if you gave one",
    BAD_ANSWER: "check the vertex's url: something else is responding there, such as a proxy",
    DISAGREEMENT: "don't use any of the responses, and compare the vertices' event logs",
    "access_denied": "the token is unknown or revoked: ask an admin for a new one (vertex-client users create)",
    "already_voted": "see the votes: vertex-client status RID",
    "deletion_not_ready": "rerun the command once all new shares are stored: vertex-client status RID --watch",
    "executor_result": "no share was changed: rerun the command once all parties are responding",
    "key_id_not_exists": "list the keys: vertex-client keys",
    "not_found": "check the id or period (vertex-client status lists the open reshares), or the vertex's url",
    "not_paid": "this payment can never be mined: check which transaction used its nonce, "
    "then make a new payment if it is still due",
    "not_ready": "wait until the vertex is ready: its /health/ready shows which check is failing",
    "policy_validation_failed": "if the request needs operator approval, rerun the command once it is approved, "
    "with the same --idempotency-key if you gave one, unless the error asks for a new one",
    "vertex_stopped": "the vertex is stopped: contact its operators",
    "reshare_conflict": "another reshare of this key is open (vertex-client status): confirm or abort it first",
    "reshare_not_complete": "the new shares can't sign yet: vertex-client status shows whose confirmation is missing",
    "room_creation_problem": "the vertex can't use its relay: check VERTEX_RELAY_URL there, "
    "and that the relay is running",
    "share_erased": "the key has newer shares (vertex-client keys), or a reshare is waiting (vertex-client status)",
    "share_superseded": "the key has newer shares: vertex-client keys",
    "too_many_requests": "wait a little, then rerun the command, with the same --idempotency-key if you gave one",
    "you_have_to_be_admin": "set the admin token with admin_token_env, admin_token_file or VERTEX_CLIENT_ADMIN_TOKEN",
}
# The error types whose advice is also safe after the command may have taken effect.
_ALWAYS_ADVISED = (
    DISAGREEMENT,
    "access_denied",
    "already_voted",
    "deletion_not_ready",
    "vertex_stopped",
    "you_have_to_be_admin",
)
# What to do about a proxy's response with this status.
_PROXY_STEPS = {
    413: "raise the proxy's body size limit, or send a smaller request",
    429: NEXT_STEPS["too_many_requests"],
    **dict.fromkeys(REDIRECTS, "if you trust the redirect's target, correct the vertex's url. Otherwise fix the proxy"),
    **dict.fromkeys((502, 503, 504), "check that the vertex is running and that its proxy can reach it"),
}
# What to do about a peer with this outcome.
PEER_STEPS = {
    "approval": "ask them to decide in their console",
    "refused": "ask its operators for the reason, and whether the key's policy lists this vertex in callers",
    "silent": "ask its operators whether it is running",
    "failed": "if it keeps failing, choose other peers with --signer, and a new --idempotency-key if you gave one. "
    "A restored share needs a reshare first",
    "unreachable": "ask its operators whether it is running, and whether this vertex is an active peer there",
    "clock": "correct the clocks of both vertices",
    "suspended": "two operators can resume it: vertex-client peers resume NAME",
}
_SIGN_REQUEST = "sign the request with enough of the listed keys: add --request-key FILE for each"


def failure_data(error: VertexError) -> dict[str, object]:
    """Return a failure as data for `--json`."""
    data: dict[str, object] = {"err_type": error.err_type, "err_msg": error.err_msg, "status": error.status}
    data |= without_none(err_code=error.err_code, retry_key=error.retry_key)
    if error.request_id is not None:
        data["request_id"] = error.request_id
    if error.decision_id is not None:
        data["decision_id"] = error.decision_id
    if error.digests:
        data["digests"] = list(error.digests)
    if error.peers:
        data["peers"] = [without_none(**vars(peer)) for peer in error.peers]
    return data


def _line(vertex: str | None, error: VertexError) -> str:
    text = f"{vertex}: {error}" if vertex else str(error)
    text = _FLAGS.sub(lambda found: "--" + found[1].replace("_", "-"), text).replace("send --", "add --")
    return f"{text} (request id {printable(error.request_id)})" if error.request_id else text


def error_console() -> Console:
    """Return a console for standard error, which prints text as it is."""
    return Console(stderr=True, soft_wrap=True, highlight=False, markup=False, emoji=False)


def _recovery(may_have_acted: bool) -> str | None:
    """Note that the running command's failure is being printed. Return its advice if it may have taken effect."""
    if (command := running.get()) is None:
        return None
    command.failure_printed = True
    return command.advice() if may_have_acted or command.effects.any_unknown else None


def _recovery_data(advice: str | None) -> dict[str, object]:
    return {} if advice is None else {"may_have_acted": True, "advice": advice}


def _safe_steps(errors: Iterable[VertexError]) -> list[str]:
    """Return the advice about the causes of these errors that can't lead to a second effect."""
    err_types = {error.err_type for error in errors}
    return [NEXT_STEPS[err_type] for err_type in _ALWAYS_ADVISED if err_type in err_types]


def _proxy_step(error: VertexError) -> str | None:
    return _PROXY_STEPS.get(error.status) if error.err_type == BAD_ANSWER else None


def print_failure(
    error: VertexError,
    steps: Sequence[str],
    as_json: bool,
    *,
    peer_steps: Mapping[str, str] = PEER_STEPS,
    operation_id: str | None = None,
    at: str | None = None,
    also: Sequence[str] = (),
) -> None:
    """Print the failure of a call to the vertex `at`: the error, each peer with advice, and the next steps.

    If the command may have taken effect, its recovery advice replaces `steps`. The steps in `also` always follow.
    """
    console, recovery = error_console(), _recovery(error.may_have_acted)
    if as_json:
        data = failure_data(error) | without_none(idempotency_key=error.idempotency_key, operation_id=operation_id)
        console.print(json.dumps({"failures": {"": data}, **_recovery_data(recovery)}))
        return
    console.print(printable(_line(at, error)))
    is_unsigned = error.err_code == codes.REQUEST_SIGNATURES_REQUIRED
    if recovery:
        steps = [*_safe_steps([error]), recovery]
    elif proxy_step := _proxy_step(error):
        steps = [proxy_step]
    elif error.err_code == codes.CERTIFICATE_UNTRUSTED:  # the message has the advice
        steps = []
    elif is_unsigned:
        steps = [_SIGN_REQUEST, *steps]
    for peer in error.peers:
        lacks_signatures = is_unsigned and peer.err_type == "policy_validation_failed"
        is_explained = peer.outcome == "refused" and lacks_signatures
        step = None if is_explained else peer_steps.get(peer.outcome)
        console.print(printable(f"  {peer}: {step}" if step else f"  {peer}"))
    for step in (*steps, *also):
        console.print(printable(f"→ {step}"))


@contextmanager
def report_unknown_outcome(command: RunningCommand, as_json: bool) -> Iterator[None]:
    """Track the requests of a command. If it ends early and has printed no advice about their outcome, print that."""

    def report(message: str) -> None:
        if command.may_have_acted and not command.failure_printed:
            error = VertexError("pending", message)
            error.may_have_acted, error.idempotency_key = True, command.idempotency_key
            print_failure(error, [], as_json)

    token = running.set(command)
    try:
        with tracking(command.effects):
            yield
    except KeyboardInterrupt as stopped:
        report("the command was interrupted")
        raise typer.Exit(INTERRUPTED) from stopped
    except Exception as error:
        # A deliberate exit has printed the outcome, unless that is unknown or the result could not be written.
        is_deliberate = isinstance(error, typer.Exit) and not (error.exit_code == USAGE and error.__cause__)
        if command.effects.any_unknown or not is_deliberate:
            report("the command did not finish")
        raise
    finally:
        running.reset(token)


@contextmanager
def report_retries(as_json: bool) -> Iterator[None]:
    """Print to standard error when a call of the `with` block begins to wait for its vertex, unless output is JSON."""
    handler = logging.NullHandler() if as_json else logging.StreamHandler()
    handler.setFormatter(logging.Formatter("%(message)s (Ctrl-C or --retry-for 0 stops retrying)"))
    log.addHandler(handler)
    try:
        yield
    finally:
        log.removeHandler(handler)


@contextmanager
def report_failures(as_json: bool) -> Iterator[None]:
    """Print errors of the `with` block to standard error, and exit with the code for the error."""
    console = error_console()
    try:
        yield
    except MoveRejected as error:
        console.print(str(error))
        raise typer.Exit(REJECTED) from error
    except UnicodeEncodeError as error:
        console.print("an argument is not UTF-8, or the terminal can't show the output: set both to UTF-8")
        raise typer.Exit(USAGE) from error
    except (ConfigError, ValueError, ImportError, QuorumError) as error:
        if isinstance(error, QuorumError) and error.failures:
            if not as_json:
                unknown = _may_have_acted(error.failures)
                console.print(f"{error.what}: the outcome is unknown" if unknown else f"{error.what} failed")
            print_failures(console, error.failures, as_json)
            raise typer.Exit(FAILED) from error
        console.print(str(error))
        raise typer.Exit(USAGE) from error
    except TimeoutError as error:
        console.print(str(error))
        console.print(
            "→ the reshare is still in progress: vertex-client status RID --watch, "
            "or vertex-client confirm RID VERTEX …"
        )
        raise typer.Exit(TIMEOUT) from error
    except OSError as error:  # a file that can't be read or written
        console.print(f"{error.filename}: {error.strerror}" if error.filename else error.strerror or str(error))
        if isinstance(error, FileExistsError):
            console.print("→ choose a new file name, because this command never overwrites files")
        raise typer.Exit(USAGE) from error
    except VertexError as error:
        print_failures(console, {"": error}, as_json)
        raise typer.Exit(FAILED) from error


def _may_have_acted(failures: Mapping[str, VertexError]) -> bool:
    """Return whether the running command may have taken effect, at these vertices or at others."""
    command = running.get()
    return command is not None and (command.may_have_acted or any(each.may_have_acted for each in failures.values()))


def print_failures(console: Console, failures: Mapping[str, VertexError], as_json: bool) -> None:
    """Print each vertex's failure, and advice for each type of error."""
    recovery = _recovery(_may_have_acted(failures))
    if as_json:
        data = {name: failure_data(error) for name, error in failures.items()}
        console.print(json.dumps({"failures": data, **_recovery_data(recovery)}))
        return
    for name, error in failures.items():
        console.print(_line(name, error))
    for step in [*_safe_steps(failures.values()), recovery] if recovery else _next_steps(failures):
        console.print(printable(f"→ {step}"))


def _next_steps(failures: Mapping[str, VertexError]) -> Iterator[str]:
    """Yield the advice for the failures of a command that had no effect."""
    unadvised = [error for error in failures.values() if error.err_code != codes.CERTIFICATE_UNTRUSTED]
    err_types = dict.fromkeys(error.err_type for error in unadvised if error.err_type in NEXT_STEPS)
    # Any error other than a timeout is the cause, and waiting doesn't fix it.
    if len(err_types) > 1 or any(error.err_code != codes.TIMED_OUT for error in unadvised):
        err_types.pop("executor_result", None)
    err_codes = {error.err_code for error in unadvised}
    if codes.REQUEST_SIGNATURES_REQUIRED in err_codes:
        yield _SIGN_REQUEST
    if err_codes & {codes.REQUEST_SIGNATURES_REQUIRED, codes.SIGNED_REQUESTS_UNSUPPORTED}:  # no approval would help
        err_types.pop("policy_validation_failed", None)
    yield from _approval_steps(failures)
    advised = [error for error in unadvised if error.err_type in err_types]
    yield from dict.fromkeys(_proxy_step(error) or NEXT_STEPS[error.err_type] for error in advised)


def _approval_steps(failures: Mapping[str, VertexError]) -> Iterator[str]:
    """Yield whose operators must approve a call to several vertices, and how."""
    if (command := running.get()) is None:
        return
    for name, decision_id in awaited_decisions(failures).items():
        if name:
            approve = command.command_line("decisions", "approve", decision_id, at=name)
            yield f"the operators of {name} must approve, in their console or with: {approve}"
