"""The sender of webhook messages. It sends the messages of a batch concurrently, and records each answer.

If a sender dies, the next one sends its messages again. So an endpoint may get a message twice, with the same
`webhook-id`.
"""

import asyncio
import secrets
import time
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import timedelta
from threading import BoundedSemaphore
from typing import Any

import httpx2
import structlog
from django.db import connection, transaction
from django.db.models import F
from django.db.models.functions import Now

from audit import services as audit
from keys import clock
from keys.models import WebhookDelivery, WebhookEndpoint
from keys.notifications.webhooks import queries, signing
from keys.notifications.webhooks.endpoints import endpoints_disable
from keys.notifications.webhooks.events import request_sending
from vertex import certificate_faults, outbound, shutdown
from vertex.scheduling import exponential_backoff

log = structlog.get_logger()
State = WebhookDelivery.State
BATCH = 20
SENDERS = 4  # maximum number of a worker's threads that send messages; the other threads can sign meanwhile
TIMEOUT = 20.0  # seconds for one attempt to send a message; less than `LEASE`, and than a worker gets to stop
LEASE = timedelta(seconds=60)
GONE = 410
DISABLED = "the endpoint is disabled, because it returned HTTP 410 or its creator lost access"
# Seconds before the next attempt: 5, 20, 80, … up to a day. The last attempt comes after some three days.
FIRST, FACTOR, LONGEST = 5, 4, 86_400
MAX_ATTEMPTS = 11
_JITTER = 0.1
_senders = BoundedSemaphore(SENDERS)


@dataclass(frozen=True)
class DeliveryResult:
    """The result of an attempt to send a message: the HTTP status, or the reason why there is none."""

    status: int | None = None
    error: str = ""
    certificate_problem: str = ""
    retry_after: str = ""  # the header `Retry-After`
    date: float | None = None  # the header `Date`, in Unix seconds

    @property
    def accepted(self) -> bool:
        return self.status is not None and 200 <= self.status < 300


def send_until_done() -> None:
    """Send webhook messages until none is due. Do nothing if `SENDERS` threads of this worker send already."""
    if _senders.acquire(blocking=False):
        try:
            while send_due() and not shutdown.has_begun():
                pass
        finally:
            _senders.release()


def schedule_due_deliveries() -> bool:
    """Queue the task that sends webhook messages if a message is due. Return whether one is due.

    The periodic sweep calls this.
    """
    due = queries.has_due_delivery(clock.now())
    if due:
        request_sending()
    return due


def send_due() -> int:
    """Send one batch of due webhook messages, which takes at most `TIMEOUT` seconds. Return the number of messages."""
    claimed = _claim()
    if claimed:
        connection.close()  # hold no database connection while waiting for endpoints
        problems: dict[str, str] = {}
        for delivery, answer in zip(claimed, outbound.run(_send_all(claimed)), strict=True):
            _record_answer(delivery, answer)
            if answer.status is not None or answer.certificate_problem:
                problems[delivery.endpoint.url] = answer.certificate_problem
        certificate_faults.record(problems)
    return len(claimed)


@transaction.atomic
def _claim() -> list[WebhookDelivery]:
    due = WebhookDelivery.objects.filter(state=State.PENDING, next_at__lte=Now()).select_related("endpoint")
    rows = list(due.select_for_update(skip_locked=True, of=("self",)).order_by("next_at")[:BATCH])
    WebhookDelivery.objects.filter(id__in=[row.id for row in rows]).update(
        next_at=Now() + LEASE, attempts=F("attempts") + 1
    )
    for row in rows:
        row.attempts += 1
    return rows


async def _send_all(deliveries: Iterable[WebhookDelivery]) -> list[DeliveryResult]:
    async with outbound.client(timeout=TIMEOUT) as client:
        return await asyncio.gather(*(_send(client, delivery) for delivery in deliveries))


async def _send(client: httpx2.AsyncClient, delivery: WebhookDelivery) -> DeliveryResult:
    endpoint, payload = delivery.endpoint, delivery.payload.encode()
    if endpoint.disabled_at is not None:
        return DeliveryResult(error=DISABLED)
    try:
        secret = signing.unseal(bytes(endpoint.sealed_secret), endpoint=endpoint.id)
    except signing.Unsealable:
        return DeliveryResult(
            error="the secret was encrypted with a different VERTEX_SECRET_KEY: create the endpoint again"
        )
    signed = signing.headers(secret, message_id=f"msg_{delivery.id.hex}", timestamp=int(time.time()), payload=payload)
    return await post(client, endpoint.url, payload, signed)


async def post(client: httpx2.AsyncClient, url: str, payload: bytes, signed: Mapping[str, str]) -> DeliveryResult:
    """Post JSON with the headers `signed`, if the URL's host is allowed. No error contains the URL."""
    if (why := outbound.url_problem(url, hosts="VERTEX_WEBHOOK_HOSTS")) is not None:
        return DeliveryResult(error=why)
    headers = {"content-type": "application/json", "user-agent": "vertex-webhooks", **signed}
    try:
        async with (
            asyncio.timeout(TIMEOUT),
            client.stream("POST", url, content=payload, headers=headers) as response,
        ):
            # Don't read the body, which may be endless.
            retry_after = response.headers.get("retry-after", "")
            return DeliveryResult(status=response.status_code, retry_after=retry_after, date=clock.date_of(response))
    except TimeoutError:
        return DeliveryResult(error=f"no response within {TIMEOUT:.0f} s")
    except (httpx2.HTTPError, httpx2.InvalidURL, OSError, ValueError) as error:
        if problem := certificate_faults.problem_in(error):
            return DeliveryResult(error=f"the endpoint's {problem}", certificate_problem=problem)
        return DeliveryResult(error=type(error).__name__)


@transaction.atomic
def _record_answer(delivery: WebhookDelivery, answer: DeliveryResult) -> None:
    """Record an endpoint's answer.

    Do nothing if this sender's lease ran out and another sender has taken over the message.
    """
    fields: dict[str, Any] = {"status": answer.status, "error": answer.error[:200]}
    gone = answer.status == GONE
    if answer.accepted:
        fields |= {"state": State.DELIVERED, "finished_at": Now()}
    elif gone or delivery.endpoint.disabled_at is not None or delivery.attempts >= MAX_ATTEMPTS:
        fields |= {"state": State.FAILED, "finished_at": Now()}
    else:
        fields["next_at"] = Now() + pause_after(delivery.attempts, answer)
    mine = WebhookDelivery.objects.filter(id=delivery.id, state=State.PENDING, attempts=delivery.attempts)
    if not mine.update(**fields):
        return
    log.info(
        "webhook_sent",
        delivery=str(delivery.id),
        attempts=delivery.attempts,
        state=fields.get("state", State.PENDING),
        status=answer.status,
        error=answer.error,
    )
    if gone:
        _disable(delivery.endpoint)


def pause_after(attempts: int, answer: DeliveryResult, *, longest: timedelta = timedelta(seconds=LONGEST)) -> timedelta:
    """Return the time until the next attempt. It grows up to `longest`, and the answer can ask for more.

    It varies by 10 % at random, so that messages aren't all repeated at the same time.
    """
    seconds = exponential_backoff(attempts - 1, FIRST, longest.total_seconds(), factor=FACTOR)
    scatter = 1 + _JITTER * (secrets.randbelow(2001) - 1000) / 1000
    return max(timedelta(seconds=seconds * scatter), _requested_pause(answer))


def _requested_pause(answer: DeliveryResult) -> timedelta:
    """Return the time for which `Retry-After` asks (RFC 9110, section 10.2.3), up to a day. An invalid value is 0."""
    seconds = 0.0
    if answer.retry_after.isascii() and answer.retry_after.isdigit():
        seconds = float(answer.retry_after)
    elif (moment := clock.http_date(answer.retry_after)) is not None:
        seconds = moment - (answer.date or clock.now().timestamp())  # the endpoint's clock may differ from ours
    return timedelta(seconds=min(max(seconds, 0), LONGEST))


def _disable(endpoint: WebhookEndpoint) -> None:
    """Disable an endpoint that answered 410, and mark its pending deliveries as failed."""
    with audit.recorded_last():
        endpoints_disable(WebhookEndpoint.objects.filter(id=endpoint.id), actor="system")
        endpoint.deliveries.filter(state=State.PENDING).update(state=State.FAILED, finished_at=Now(), error=DISABLED)
