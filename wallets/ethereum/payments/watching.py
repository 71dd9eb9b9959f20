"""The workers' part of payments: they finish signatures, send transactions until they are mined, and fill gaps.

Only gaps that this vertex caused are filled automatically. Otherwise a node reporting too high a nonce could make it
pay for any number of empty transactions.

Workers never raise fees by themselves, because a node could drive them up by withholding transactions.
"""

from collections import defaultdict
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta

import structlog
from celery import shared_task
from django.conf import settings
from django.db.models.functions import Now

from keys import clock
from transactions.ethereum import parse_address
from vertex.celery import enqueue
from vertex.errors import ApiError
from vertex.scheduling import age_backoff, claim_due
from wallets.ethereum.chain import ChainClient
from wallets.ethereum.node import NodeError, NodeUnavailable, PendingCall
from wallets.ethereum.params import TransactionRequest
from wallets.ethereum.payments import approvals, nonces, orders, outcomes, sending, signing
from wallets.ethereum.payments.failures import is_hopeless
from wallets.ethereum.payments.states import STUCK_AFTER
from wallets.ethereum.payments.versions import versions_of
from wallets.models import Payment
from wallets.signing import PATIENCE, Asker
from wallets.steps import Steps, run_together

log = structlog.get_logger(__name__)
CLOSES_AFTER = timedelta(hours=1)  # after its nonce was used, and after its last request
LONGEST_WATCH = timedelta(days=30)  # of a mined payment whose block the node never finalizes
LONGEST_PAUSE = timedelta(minutes=5)
_LEASE = 2 * PATIENCE  # a task first counts its accounts' transactions, and then advances their payments
_AT_ONCE = 200


def sweep() -> None:
    """Have workers check the payments that are due."""
    if not settings.VERTEX_ETHEREUM_NODES:
        return
    due, again_at = defaultdict(list), Now() + timedelta(seconds=_LEASE)
    for chain, payment_id in claim_due(Payment.objects.all(), "chain", "id", limit=_AT_ONCE, due_at=again_at):
        due[chain].append(str(payment_id))
    for ids in due.values():  # one task for each chain, so that a silent node holds few threads
        enqueue(watch_task, ids, expires=_LEASE)


@shared_task(name="wallets.watch")
def watch_task(ids: list[str]) -> None:
    """Take the next step of these payments of one chain. It may run twice, or be lost."""
    watched = Payment.objects.filter(due_at__isnull=False)
    payments, now = list(watched.filter(id__in=ids).select_related("user").order_by("nonce")), clock.now()
    asked: dict[bytes, PendingCall] = {}
    senders = {payment.sender: payment for payment in payments}
    counting = [_chain_for(payment, now, asked).count(sender) for sender, payment in senders.items()]
    counts = dict(zip(senders, run_together(counting), strict=True))
    now = clock.now()
    steps = [_advance(_chain_for(payment, now, asked), payment, counts[payment.sender]) for payment in payments]
    for payment, outcome in zip(payments, run_together(steps), strict=True):
        about = {"chain": payment.chain, "sender": payment.sender, "nonce": payment.nonce}
        if isinstance(outcome, ApiError | NodeError):
            log.warning("payment_waits", **about, why=str(outcome))
        elif isinstance(outcome, Exception):
            log.error("payment_check_failed", **about, exc_info=outcome)
        # A payment that operators have just ordered to change stays due.
        watched.filter(id=payment.id, ordered_at=payment.ordered_at).update(due_at=Now() + _pause(payment, now))
    for sender, count in counts.items():
        if isinstance(count, int):
            nonces.hurry_mined(senders[sender], below=count)


def _pause(payment: Payment, now: datetime) -> timedelta:
    if payment.used_at is not None:
        return age_backoff((now - payment.used_at) * 4, nonces.SOON, LONGEST_PAUSE)
    since = payment.ordered_at or payment.began_at or payment.created_at
    is_urgent = payment.order or (payment.signed is not None and not (payment.is_accepted or payment.refusal))
    return age_backoff((now - since) / 4, nonces.SOON, LONGEST_PAUSE / 5 if is_urgent else LONGEST_PAUSE)


def _chain_for(payment: Payment, now: datetime, asked: dict[bytes, PendingCall]) -> ChainClient:
    return ChainClient(payment.chain, Asker(payment.user, payment.token, now).outlasting(), asked)


def _advance(chain: ChainClient, payment: Payment, count: int | Exception) -> Steps[None]:
    """Take a version one step further. `count` is the number of its account's mined transactions."""
    now = chain.asker.time
    payment = yield from signing.continue_earlier(replace(chain.asker, ends=0.0), payment)  # without waiting
    if payment.operation is not None or payment.due_at is None or payment.nonce is None:
        return
    if isinstance(count, Exception):
        raise count
    is_used = count > payment.nonce
    if payment.message is None:
        payment = yield from _fill(chain, payment, is_used=is_used)
        if not payment.is_fixed:
            return
    elif is_used:
        yield from _record_use(chain, payment, now)
        return
    elif payment.order:  # without the caller's API key, which operators may have revoked
        yield from orders.obey(replace(chain, asker=replace(chain.asker, token="")), payment)
    Payment.objects.filter(id=payment.id).exclude(account_nonce=count).update(account_nonce=count)
    versions = versions_of(payment)
    if payment.used_at is not None:  # a block was undone, or the node has lied
        yield from outcomes.settle(chain, versions)
    if not versions.may_send(payment):
        return
    if payment.signed is None and payment.is_released:
        payment = yield from _sign_again(chain, payment, now)
    if payment.signed is not None:
        yield from sending.send(chain, payment)
    if payment.nonce == count and now - (payment.began_at or now) >= STUCK_AFTER:
        raise NodeUnavailable("the node has the transaction, but it is not being mined: speed it up or cancel it")


def _record_use(chain: ChainClient, payment: Payment, now: datetime) -> Steps[None]:
    """Store the outcome, while the node has the state of that block. Stop watching once it is final and quiet."""
    if payment.original is None:
        orders.withdraw_proposals(payment)
    age = now - (payment.used_at or now)
    has_ended = payment.is_final
    if not has_ended:
        finality, versions = (yield from outcomes.finality_of(chain)), versions_of(payment)
        is_plain = payment.mined_hash is not None and [payment.mined_hash] == [row.hash for row in versions.rows]
        if not is_plain or payment.used_block is None or finality.covers(payment, now):
            with suppress(NodeError):  # a repetition searches again
                yield from outcomes.settle(chain, versions)
            payment.refresh_from_db()
        stays_unknown = not payment.outcome and finality.covers(payment, now)
        has_ended = payment.is_final or stays_unknown or age >= LONGEST_WATCH
    if age >= CLOSES_AFTER and has_ended:
        _close(payment, now)


def _close(payment: Payment, now: datetime) -> None:
    """End the watch, which lets an identical request be a new payment, if requests for this one have long ceased."""
    quiet = {"used_at__lte": now - CLOSES_AFTER, "asked_at__lte": now - CLOSES_AFTER, "operation": None}
    with nonces.locked(payment) as stored:
        if Payment.objects.filter(id=stored.id, **quiet).update(is_closed=True, due_at=None, decisions={}):
            approvals.withdraw(stored)


def _holds_up_others(payment: Payment) -> bool:
    return nonces.holders(payment.chain, payment.sender).filter(nonce__gt=payment.nonce or 0).exists()


def _sign_again(chain: ChainClient, payment: Payment, now: datetime) -> Steps[Payment]:
    """Sign a released payment again. If it can never be signed, and later payments wait, have its nonce filled."""
    payment = yield from signing.sign_again(chain.asker, payment)
    if is_hopeless(payment, now) and _holds_up_others(payment):
        with nonces.locked(payment) as stored:
            if stored.signed is None:
                nonces.add_gap(stored, stored.nonce)
    return payment


def _fill(chain: ChainClient, gap: Payment, *, is_used: bool) -> Steps[Payment]:
    """Sign a transfer of nothing to the account itself with a gap's nonce. Delete a gap that needs none."""
    with nonces.locked(gap) as stored:
        signed = nonces.holders(gap.chain, gap.sender).filter(signed__isnull=False)
        is_covered = any(versions_of(row).may_send(row) for row in signed.filter(nonce=gap.nonce))
        is_needless = is_covered or not _holds_up_others(gap)
        if stored.message is None and is_needless:
            nonces.delete_gap(stored)
        # A gap whose nonce seems used stays, because the node may be wrong.
        if stored.message is not None or is_needless or is_used or not signed.filter(nonce__gt=gap.nonce or 0).exists():
            return gap
    request = TransactionRequest(chain=gap.chain, sender=gap.sender, to=parse_address(gap.sender), nonce=gap.nonce)
    return (yield from signing.sign_new(chain, gap, request))
