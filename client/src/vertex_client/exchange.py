"""The HTTP requests of an API call, without I/O. The blocking and the asynchronous client share this code.

The generator `exchange` yields each request, and the client sends it. A failed request is repeated in two cases:

* There was no connection, so the vertex has not received the request.
* The connection broke, or the vertex or its proxy answered 429, 502, 503 or 504, and the call is idempotent or has an
  Idempotency-Key.

It is repeated `retries` times, and then until `retry_for` seconds after the call's start.

This module also decides whether a failed call may have taken effect, from the outcomes of all its attempts.

A call with a room is retried for at most 30 seconds, because the other parties are waiting.
"""

import logging
import math
import re
import socket
import time
from collections.abc import Generator
from dataclasses import dataclass
from itertools import count
from typing import Any, TypeVar

import httpx
from vertex_input import timeouts

from vertex_client import _error_codes as codes
from vertex_client import access as _access
from vertex_client._effects import Effect, EffectState, current_effects
from vertex_client.answers import PeerOutcome
from vertex_client.arguments import printable
from vertex_client.calls import Call
from vertex_client.decoding import decode
from vertex_client.errors import UNTRUSTED, BadAnswer, Unreachable, VertexError, request_id_notes
from vertex_client.request_ids import HEADER

T = TypeVar("T")
Access = _access.Access  # programs import it from here

FIRST_PAUSE = 0.2  # seconds before a call is repeated for the first time; each further pause is twice as long
LONGEST_PAUSE = 30.0  # seconds; a longer Retry-After is shortened to this
STEADY_PAUSE = 2.0  # seconds; after the `retries`, pauses grow no further, so that a call ends soon after an outage
ROOM_RETRY_FOR = timeouts.ROOM_RETRY_FOR
NOT_SENT = (httpx.ConnectError, httpx.ConnectTimeout, httpx.PoolTimeout)
BUSY = frozenset({429, 502, 503, 504})
REDIRECTS = frozenset({301, 302, 307, 308})
# The statuses that a proxy returns instead of forwarding a request. Any other may have replaced the vertex's response.
NOT_FORWARDED = REDIRECTS | {400, 401, 404, 405, 407, 413, 414, 429, 431}
# Most routes return these only after they have looked up the Idempotency-Key, so they also cover earlier attempts.
VERDICTS = frozenset({"executor_result", "policy_validation_failed"})
MAX_LOCATION = 200  # characters of a redirect's target in an error message

log = logging.getLogger("vertex_client")


@dataclass(frozen=True)
class Pause:
    """A step of `exchange` in which the client must wait for this many seconds."""

    seconds: float


Exchange = Generator[httpx.Request | Pause, Any, T]


def exchange(access: Access, call: Call[T], deadline: float = math.inf) -> Exchange[T]:
    """Yield the HTTP requests and pauses of a call, and return its answer. Raises VertexError if the call fails.

    After each request, pass the response or the httpx.TransportError to the generator's `send`.
    `deadline` is a time of `time.monotonic` that shortens the option `retry_for`."""
    request = access.request(call)
    retry_for = min(access.retry_for, ROOM_RETRY_FOR) if call.has_room else access.retry_for
    effects = current_effects()
    effect = effects.of_call(call.idempotency_key) if call.changes_state else Effect()
    try:
        return (yield from _attempts(access, call, request, min(deadline, time.monotonic() + retry_for), effect))
    except VertexError as error:
        error.may_have_acted = effect.state != "none" if call.changes_state else effects.any_accepted
        if error.may_have_acted:
            error.add_note("the call may have taken effect")
        error.idempotency_key = request.headers.get("Idempotency-Key")
        if not error.request_id:
            error.request_id = request.headers[HEADER]
            error.add_note(*request_id_notes([error]))
        raise


def _attempts(access: Access, call: Call[T], request: httpx.Request, deadline: float, effect: Effect) -> Exchange[T]:
    """Send a request until its outcome is final. Each repetition has the same bytes and the same Idempotency-Key."""
    where, backoff = f"{call.method} {call.path} at {access.url}", FIRST_PAUSE
    for retries in count():
        before = effect.state
        effect.state = "unknown"  # it stays so if the caller is interrupted while it waits
        outcome: httpx.Response | httpx.TransportError = yield request
        effect.state = _state_after(access, call, outcome, before)
        if not _may_repeat(call, outcome):
            break
        retry_after = _retry_after(outcome)
        if retries < access.retries:
            pause = backoff if retry_after is None else retry_after
        else:
            pause, left = retry_after or min(backoff, STEADY_PAUSE), deadline - time.monotonic()
            if pause > left or _is_wrong_url(outcome):
                break
            if retries == access.retries:
                log.warning("%s: %s. Retrying for up to %.0f s", where, printable(_failure(outcome)), left)
        yield Pause(min(LONGEST_PAUSE, pause))
        backoff = min(LONGEST_PAUSE, backoff * 2)
    if isinstance(outcome, httpx.TransportError):
        if fault := _certificate_fault(outcome):
            raise Unreachable(f"{where}: {_distrust(access, fault)}", err_code=codes.CERTIFICATE_UNTRUSTED) from outcome
        raise Unreachable(f"{where}: {_cause(outcome)}") from outcome
    return _answer(access, call, outcome)


def _state_after(
    access: Access, call: Call[Any], outcome: httpx.Response | httpx.TransportError, before: EffectState
) -> EffectState:
    """Return what is known about a call's effect after an attempt. A rejected retry says nothing about earlier ones."""
    if isinstance(outcome, httpx.TransportError):
        return before if isinstance(outcome, NOT_SENT) else "unknown"
    if outcome.is_success:
        return "accepted"
    error = _refusal(access, call, outcome)
    if isinstance(error, BadAnswer):
        return before if error.status in NOT_FORWARDED else "unknown"
    if leaves_outcome_open(error):
        return "unknown"
    checks_key_first = call.creates and not call.path.startswith("/wallets/payments/")
    return "none" if checks_key_first and error.err_type in VERDICTS else before


def leaves_outcome_open(error: VertexError) -> bool:
    """Return whether a call may have taken effect, although the vertex itself has reported this error."""
    if error.err_type == "not_ready" and error.peers:  # only a call that has ended lists its peers
        return False
    return error.err_type == "may_be_signed" or httpx.codes.is_server_error(error.status)


def _certificate_fault(error: httpx.TransportError) -> str | None:
    """Return OpenSSL's reason if it refused the server's certificate."""
    found = re.search(r"CERTIFICATE_VERIFY_FAILED\]?(?: certificate verify failed: )?(.*?)(?: \(_ssl|$)", str(error))
    return None if found is None else found[1].strip(" .") or "verification failed"


def _distrust(access: Access, fault: str) -> str:
    if "mismatch" in fault:
        advice = "use the certificate's host name in the URL"
    elif "expired" in fault or "not yet valid" in fault:
        advice = "check this machine's clock, or renew the certificate and its copy in ca_file"
    elif access.ca_file is None:
        advice = "set ca_file to a file containing this certificate or its CA certificate"
    else:
        advice = f"ca_file ({access.ca_file}) must contain this certificate or its CA certificate"
    return f"{UNTRUSTED} ({fault}): {advice}"


def _cause(error: httpx.TransportError) -> str:
    """Describe an error of the connection, and what to do about it."""
    text = str(error) or type(error).__name__
    if _speaks_no_https(error):
        return f"the server there does not speak https ({text}): correct the URL's scheme or port"
    if isinstance(error, NOT_SENT):
        return f"could not connect ({text}): check the URL, and that the vertex is running"
    return text


def _speaks_no_https(error: httpx.TransportError) -> bool:
    text = str(error)
    return "[SSL" in text and "CERTIFICATE" not in text and "EOF" not in text  # a server that stops causes an EOF


def _is_wrong_url(outcome: httpx.Response | httpx.TransportError) -> bool:
    """Return whether the host's name does not exist, or its port has another protocol. No restart causes that."""
    if not isinstance(outcome, httpx.ConnectError):
        return False
    return f"[Errno {socket.EAI_NONAME}]" in str(outcome) or _speaks_no_https(outcome)


def _failure(outcome: httpx.Response | httpx.TransportError) -> str:
    """Describe the outcome of a request that is repeated."""
    if isinstance(outcome, httpx.TransportError):
        return _cause(outcome)
    try:
        return f"status {outcome.status_code} ({outcome.json()['err_msg']})"
    except (ValueError, LookupError, TypeError):
        return f"status {outcome.status_code}"


def _may_repeat(call: Call[Any], outcome: httpx.Response | httpx.TransportError) -> bool:
    if isinstance(outcome, httpx.TransportError):
        return not _certificate_fault(outcome) and (isinstance(outcome, NOT_SENT) or call.repeatable)
    return outcome.status_code in BUSY and call.repeatable


def _retry_after(outcome: httpx.Response | httpx.TransportError) -> float | None:
    text = outcome.headers.get("Retry-After", "") if isinstance(outcome, httpx.Response) else ""
    return float(text) if text.isascii() and text.isdigit() and len(text) < 10 else None


def _answer(access: Access, call: Call[T], response: httpx.Response) -> T:
    if not response.is_success:
        raise _refusal(access, call, response)
    try:
        data = response.text if call.plain_text else response.json()
    except ValueError as error:
        raise _foreign_response(call, response) from error
    return call.read(data)


def _foreign_response(call: Call[Any], response: httpx.Response) -> BadAnswer:
    """Return the error for a response that no vertex would send. Its body is left out, because it may echo a token."""
    status = response.status_code
    if response.has_redirect_location:
        target = re.sub(r"(?<=//)[^/?#]*@|[?#].*", "", response.headers["Location"])  # these parts may be secret
        cause = f"redirected to {printable(target[:MAX_LOCATION])}, but the client does not follow redirects"
    elif status == httpx.codes.REQUEST_ENTITY_TOO_LARGE:
        cause = "the request exceeds a proxy's body size limit (client_max_body_size in nginx)"
    elif response.is_success:
        cause = "the response is not JSON"
    else:
        cause = "the response is not a Vertex error, so it probably comes from a proxy"
    status_line = f"{status} {httpx.codes.get_reason_phrase(status)}".strip()
    return BadAnswer(f"{call.method} {call.path}: status {status_line}: {cause}", status)


def _refusal(access: Access, call: Call[Any], response: httpx.Response) -> VertexError:
    try:
        body = response.json()
        err_type, err_msg = body["err_type"], body["err_msg"]
    except (ValueError, LookupError, TypeError):
        return _foreign_response(call, response)
    if not isinstance(err_type, str) or not isinstance(err_msg, str):
        return _foreign_response(call, response)
    if response.status_code == httpx.codes.NOT_FOUND and (path := httpx.URL(access.url).path.strip("/")):
        err_msg += f"; if the vertex is not served under /{path}, remove that from its URL"
    return VertexError(
        err_type,
        err_msg,
        response.status_code,
        request_id=response.headers.get(HEADER),
        decision_id=body.get("decision_id"),
        digests=body.get("digests", ()),
        peers=_peers(body),
        err_code=body.get("err_code"),
        retry_key=body.get("retry_key"),
    )


def _peers(body: dict[str, Any]) -> tuple[PeerOutcome, ...]:
    """Return the `peers` of an error. Ignore an unreadable list, because BadAnswer would hide `may_be_signed`."""
    try:
        peers: tuple[PeerOutcome, ...] = decode(tuple[PeerOutcome, ...], body.get("peers", ()), "peers")
    except BadAnswer:
        return ()
    return peers
