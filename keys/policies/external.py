"""Rules that an external server decides.

The vertex signs its question with its ES256 key. The server signs its answer with the key that the rule names. Only
workers can sign questions. The web process waits for a worker's signature, then calls the server itself, so that this
call blocks no worker.
"""

import asyncio
import hmac
import time
import uuid
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

import httpx2
import jwt
import structlog
from celery import shared_task
from cryptography.hazmat.primitives.asymmetric.ec import SECP256R1, EllipticCurvePublicKey
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey
from cryptography.hazmat.primitives.serialization import load_pem_public_key
from django.conf import settings
from django.db import connection, transaction

from keys import clock, vertex_identity
from keys.calls import wakes
from keys.models import Rule, RuleRequest
from keys.policies.request import GuardedCall
from vertex import certificate_faults, outbound
from vertex.celery import enqueue_on_commit
from vertex.errors import ApiError
from vertex.waiting_places import WaitingPlaces

log = structlog.get_logger()
ALGORITHMS = ("ES256", "RS256")
LIFE = 60  # seconds until a signed question expires
KEPT = timedelta(days=1)
LEEWAY = 10  # seconds by which an answer may be too early or too late
MAX_AHEAD = 600  # seconds by which a server's clock may differ from ours, if its header `Date` shows that
MAX_ANSWER = 16_384  # maximum length of a server's answer, in bytes
MIN_RSA = 2048  # minimum length of a server's RSA key, in bits
# At most half of a process's threads can wait for rule servers, and about a third for the same server.
_places = WaitingPlaces(32)


class NoServerApproval(Exception):
    """The error for a call that a rule's server has not approved, with a reason for the caller."""


class ServerBusy(NoServerApproval):
    """The error for a call whose rule server was not asked, because too many other calls are waiting for it."""


@dataclass(frozen=True)
class _Answer:
    """A server's answer. `ahead`: the seconds by which its clock is ahead of this vertex's, or 0 if that is unknown."""

    status: int
    body: bytes
    ahead: int

    def refusal(self, why: str) -> NoServerApproval:
        """Return the error for this answer. It names the clocks if they differ by too much."""
        if abs(self.ahead) > MAX_AHEAD:
            why += (
                f"; its clock and this vertex's differ by {abs(self.ahead)} seconds, but at most {MAX_AHEAD} are "
                "allowed"
            )
        return NoServerApproval(why)


def check_key(pem: str, algorithm: str) -> None:
    """Raise ValueError if a PEM text is not a public key for this algorithm."""
    try:
        key = load_pem_public_key(pem.encode())
    except Exception as error:
        raise ValueError("not a public key in PEM") from error
    fits = (
        isinstance(key, EllipticCurvePublicKey) and isinstance(key.curve, SECP256R1)
        if algorithm == "ES256"
        else isinstance(key, RSAPublicKey) and key.key_size >= MIN_RSA
    )
    if not fits:
        raise ValueError(
            f"not a key for {algorithm}: ES256 needs one on P-256, RS256 an RSA key of at least {MIN_RSA} bits"
        )


def ask_server(rule: Rule, call: GuardedCall, *, dry_run: bool = False, by_worker: bool = False) -> int:
    """Ask a rule's server to approve a call. Return the time at which the approval expires, in Unix seconds.

    Raise NoServerApproval if the server doesn't approve the call. Don't call this inside a transaction, because it
    closes the database connection. ``dry_run`` tells the server that no action follows. ``by_worker``: this process is
    a worker, which signs the question itself.
    """
    question = RuleRequest(id=uuid.uuid4(), rule=rule, claims={})
    try:
        answer = _ask(question, _claims(question, call, dry_run=dry_run), by_worker=by_worker)
        if answer.status != httpx2.codes.OK and LEEWAY < abs(answer.ahead) <= MAX_AHEAD:
            # By the server's clock the question may have expired, or may not be valid yet.
            question = RuleRequest(id=uuid.uuid4(), rule=rule, claims={})
            answer = _ask(question, _claims(question, call, dry_run=dry_run, ahead=answer.ahead), by_worker=by_worker)
        return _check_answer(rule, question, answer)
    except NoServerApproval as refused:
        log.info("rule_server_did_not_approve", rule=rule.name, request_id=str(question.id), why=str(refused))
        raise


def _ask(question: RuleRequest, claims: dict[str, Any], *, by_worker: bool) -> _Answer:
    """Sign a question with these claims, send it to its rule's server, and return the answer."""
    question.claims, url = claims, str(question.rule.parameters["url"])
    try:
        if (why := outbound.url_problem(url, hosts="VERTEX_RULE_HOSTS")) is not None:
            raise NoServerApproval(f"the rule server can't be contacted: {why}")
        if by_worker:
            question.token = vertex_identity.sign_jwt(question.claims)
        else:
            _wait_for_signature(question)
        try:
            with _places.take(url):
                return _post(url, question.token)
        except ApiError as busy:
            raise ServerBusy("too many calls are waiting for the rule server; retry the request later") from busy
    finally:
        # Delete the question, so that the data of the call is not kept.
        RuleRequest.objects.filter(id=question.id).delete()


def _claims(question: RuleRequest, call: GuardedCall, *, dry_run: bool, ahead: int = 0) -> dict[str, Any]:
    now = int(clock.now().timestamp()) + ahead
    return {
        "iss": settings.VERTEX_NAME,
        "iat": now,
        "exp": now + LIFE,
        "request_id": str(question.id),
        "action": call.action,
        "request": call.request,
        "extra_data": call.extra_data,
        "key_id": str(call.share.id),
        "user_id": str(call.share.user_id),
        "dry_run": dry_run,
        **call.origin,
    }


def _wait_for_signature(question: RuleRequest) -> None:
    """Wait until a worker has signed the question."""
    with transaction.atomic():
        question.save(force_insert=True)
        enqueue_on_commit(question_task, str(question.id), queue="sign")
    until = time.monotonic() + settings.VERTEX_RULE_TIMEOUT
    while not question.token:
        if (left := until - time.monotonic()) <= 0:
            raise ApiError("not_ready", "no worker signed the query to the rule server: retry the request")
        wakes.wait_for(question.id, seconds=left)
        question.refresh_from_db()


@shared_task(name="keys.rule_question")
def question_task(identifier: str) -> None:
    """Sign a question in a worker, and wake the process that waits for it. Idempotent."""
    question = RuleRequest.objects.filter(id=identifier, token="").first()
    if question is None:
        return
    with transaction.atomic():
        RuleRequest.objects.filter(id=question.id).update(token=vertex_identity.sign_jwt(question.claims))
        transaction.on_commit(lambda: wakes.wake(question.id))


def _post(url: str, token: str) -> _Answer:
    """Send a signed question to a rule's server, and return its answer."""
    connection.close()
    try:
        status, body, date = outbound.run(_exchange(url, token))
    except (httpx2.HTTPError, httpx2.InvalidURL, TimeoutError) as error:
        if problem := certificate_faults.problem_in(error):
            certificate_faults.record({url: problem})
            raise NoServerApproval(f"the rule server can't be contacted, because its {problem}") from error
        raise NoServerApproval("the rule server did not respond") from error
    certificate_faults.record({url: ""})
    return _Answer(status, body, 0 if date is None else round(date - clock.now().timestamp()))


async def _exchange(url: str, token: str) -> tuple[int, bytes, float | None]:
    # Refuse compressed answers, because a few bytes could expand to very many before their length is checked.
    headers = {"Content-Type": "application/jwt", "Accept-Encoding": "identity"}
    body = bytearray()
    async with (
        asyncio.timeout(settings.VERTEX_RULE_TIMEOUT),  # for the whole exchange; httpx2's timeout restarts at each byte
        outbound.client(timeout=settings.VERTEX_RULE_TIMEOUT) as client,
        client.stream("POST", url, content=token, headers=headers) as response,
    ):
        if response.status_code != httpx2.codes.OK:
            return response.status_code, b"", clock.date_of(response)
        async for chunk in response.aiter_raw():
            body += chunk
            if len(body) > MAX_ANSWER:
                raise NoServerApproval("the rule server's response is too long")
    return response.status_code, bytes(body), clock.date_of(response)


def _check_answer(rule: Rule, question: RuleRequest, answer: _Answer) -> int:
    """Verify a server's approval. Return the time at which it expires, in Unix seconds.

    Raise NoServerApproval if the answer is too old, doesn't approve this question, or isn't signed with the rule's key
    and algorithm.
    """
    if answer.status != httpx2.codes.OK:
        raise answer.refusal(f"the rule server returned HTTP {answer.status}")
    algorithm = str(rule.parameters["jwt_alg"])
    try:
        claims: dict[str, Any] = jwt.decode(
            answer.body.strip(),
            jwt.Key.load(str(rule.parameters["pubkey"]), algorithm),
            algorithms=[algorithm],
            options={
                "require": ["exp"],
                "verify_aud": False,
                "verify_exp": False,
                "verify_iat": False,
                "verify_nbf": False,
            },
        )
        expires = _expiry(claims, answer.ahead)
    except (jwt.PyJWTError, ValueError, TypeError, OverflowError) as error:
        raise answer.refusal("the rule server's response has no valid signature, or is too old") from error
    answered = claims.get("request_id")
    if not isinstance(answered, str) or not hmac.compare_digest(
        answered.encode(errors="replace"), str(question.id).encode()
    ):
        raise NoServerApproval("the rule server's response is for a different request")
    if claims.get("verdict") != "approve":
        raise NoServerApproval("the rule server denied the request")
    return expires


def _expiry(claims: dict[str, Any], ahead: int) -> int:
    """Return when an answer expires by this vertex's clock. Raise ValueError if it is valid by neither clock.

    The header `Date` is not signed. It can't revive an old answer, because each answer names a new question's id.
    """
    now, ends = clock.now().timestamp(), int(claims["exp"]) + LEEWAY
    begins = max(int(claims.get(name, 0)) for name in ("iat", "nbf")) - LEEWAY
    offsets = (ahead, 0) if LEEWAY < abs(ahead) <= MAX_AHEAD else (0,)
    for offset in offsets:
        if begins <= now + offset < ends:
            return ends - offset
    raise ValueError("the answer has expired, or is not valid yet")


def delete_old_questions() -> None:
    """Delete questions that no process waits for any more. Idempotent."""
    RuleRequest.objects.filter(created_at__lt=clock.now() - KEPT).delete()
