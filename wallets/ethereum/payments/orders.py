"""Operators' orders to speed up or cancel a payment. Two must agree, because a worker then signs for the API user."""

from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Any, ClassVar
from uuid import UUID

from django.db.models.functions import Now

from audit import services as audit
from audit.models import Decision
from audit.services import DecisionKind, Question
from keys import clock
from keys.effects import stored_effects
from transactions.effects import Unreadable
from transactions.ethereum import read
from vertex.errors import ApiError, get_or_refuse
from vertex.retry_advice import ASYNC_ADVICE
from wallets.ethereum.chain import ChainClient
from wallets.ethereum.payments import nonces, replacing
from wallets.ethereum.payments.rivals import fee_ceiling
from wallets.ethereum.payments.states import advice_after_leaving, payments
from wallets.ethereum.payments.versions import Versions, versions_of
from wallets.ethereum.refusals import reason_in
from wallets.models import Payment
from wallets.steps import Steps

Order = Payment.Order
ORDER_LIFE = timedelta(hours=1)  # for which a worker retries, such as while the key's rules wait for an approval


class PaymentOrder(DecisionKind):
    """A kind of decision whose subject is a payment's id."""

    order: ClassVar[str]
    done = (
        "Requested. A worker will sign the transaction if the key's rules allow it. See the payment's page for the "
        "result."
    )

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        first = get_or_refuse(payments(), "not_found", "there is no such payment", id=UUID(subject))
        with nonces.locked(first):
            versions = versions_of(first)
        if obstacle := self.obstacle(versions):
            raise ApiError("bad_request_params", obstacle)
        leader, effects = versions.leader, []
        with suppress(Unreadable):
            effects = [effect for effect in read(bytes(leader.message or b""), None).effects if effect.kind != "fee"]
        statement = {
            "payment_id": subject,
            "user": first.user.name,
            "chain": first.chain,
            "sender": first.sender,
            "nonce": str(first.nonce),
            "replaces_order": versions.first.order,
            "version": versions.kind_of(leader),
            "transaction_hash": leader.hash,
            "effects": stored_effects(effects),
            "max_fee": str(fee_ceiling(versions.rows)),
        }
        return Question(statement, first.user_id)

    def obstacle(self, versions: Versions) -> str:
        """Return the reason why operators can't order this now, or empty text."""
        if versions.leader.used_at is not None:
            return "the payment's nonce has been used, so the payment can no longer be changed"
        if not versions.fixed:
            return "the payment is being signed: try again in a moment"
        if advice := advice_after_leaving(versions):
            return f"this payment can't be changed here. {advice}"
        is_ordered = versions.first.order == self.order and is_pursued(versions.first, clock.now())
        return "operators have already requested this" if is_ordered else ""

    def carry_out(self, decision: Decision) -> None:
        ordered = {"order": self.order, "ordered_at": Now(), "order_error": "", "due_at": Now()}
        Payment.objects.filter(id=decision.subject).update(**ordered)


class SpeedUpPayment(PaymentOrder):
    name, order = "speed_up_payment", Order.SPEED_UP
    title = "Speed up"
    meaning = "The vertex signs this transaction again, with the same nonce and a higher fee. Only one can be mined."


class CancelPayment(PaymentOrder):
    name, order = "cancel_payment", Order.CANCEL
    title = "Cancel the payment"
    meaning = (
        "The vertex signs a zero-value transfer to the same account, with the same nonce and a higher fee. The "
        "original payment could still be mined first, so don't create a new payment until this one is shown as "
        "cancelled and final."
    )


KINDS = (SpeedUpPayment(), CancelPayment())


def is_pursued(first: Payment, now: datetime) -> bool:
    """Return whether workers still try a payment's order. An older order to cancel only holds the payment back."""
    return bool(first.order) and now - (first.ordered_at or now) <= ORDER_LIFE


def obey(chain: ChainClient, first: Payment) -> Steps[None]:
    """Try to carry out the order of a payment's first version. End the order once its version is signed."""
    rows = Payment.objects.filter(id=first.id, ordered_at=first.ordered_at)
    try:
        if (versions := versions_of(first)).order:
            if not is_pursued(first, chain.asker.time):
                return
            yield from replacing.carry_out(chain, versions.leader, versions.order)
    except ApiError as error:
        if versions_of(first).order:
            rows.update(order_error=reason_in(error).replace(ASYNC_ADVICE, ""))
            return
    rows.update(order="", order_error="")


def withdraw_proposals(first: Payment) -> None:
    """End the open decisions about a payment whose nonce is used."""
    about = Decision.objects.filter(kind__in=[kind.name for kind in KINDS], subject=str(first.payment_id))
    for decision in about.filter(state=Decision.State.PROPOSED):
        audit.withdraw([decision.id], asked_by=decision.asked_by)
