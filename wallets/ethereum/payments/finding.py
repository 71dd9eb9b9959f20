"""The payment that a request means: an earlier one that it repeats, or a new one.

Without an Idempotency-Key or nonce, a request continues the oldest open one with the same user, chain, sender,
recipient, value and data. A request stays open after an error or a disconnect. It closes when it returns a hash or
`not_paid`, or an hour after both the use of its nonce and its last retry. An unpaid one stays open until that outcome
is final.
"""

import time
from contextlib import suppress
from dataclasses import replace
from typing import Any
from uuid import UUID

import structlog
from django.db import IntegrityError, connection, transaction
from django.db.models import F, QuerySet
from django.db.models.functions import Now

from keys.calls.call import check_idempotency_key
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError
from vertex.link import LinkState
from vertex.locks import queued
from vertex.outages import despite_outages
from wallets.ethereum.params import TransactionRequest
from wallets.ethereum.payments import queries
from wallets.models import Payment
from wallets.signing import Asker
from wallets.visits import BEAT, Visit

log = structlog.get_logger(__name__)


class Payer:
    """The payments of one HTTP request. No other request continues them until `leave`, unless the client has gone."""

    def __init__(self, asker: Asker, visit: Visit, idempotency_key: str | None) -> None:
        self._asker, self._visit, self._key = asker, visit, idempotency_key
        self._positions = 0
        self._attended: list[UUID] = []
        self._answered: list[UUID] = []

    def next_position(self) -> int:
        """Return the position of a further payment in the request's array."""
        self._positions += 1
        return self._positions - 1

    def find(self, request: TransactionRequest, position: int) -> Payment:
        """Return the payment that a request continues, or a new one. Raise ApiError if that can't be decided."""
        check_idempotency_key(self._key)
        if self._key is None and request.nonce is None:
            return self._attend(request)
        with queued("account", request.chain, request.sender), transaction.atomic():
            queries.lock_account(request.chain, request.sender)
            found = self._with_key(request, position)
            if found is None or not found.is_fixed:
                found = self._with_nonce(request) or found
            if found is None:
                return self._create(request, position)
            self._continue(Payment.objects.filter(id=found.id))
            return found

    def has_other_key(self, payment: Payment) -> bool:
        """Return whether only a nonce that the vertex has chosen ties this request's Idempotency-Key to a payment."""
        return not payment.names_nonce and self._key not in (None, payment.idempotency_key)

    def bind_key(self, version: Payment, position: int) -> None:
        """Let the request's Idempotency-Key name a new version, unless it names an earlier one."""
        rows = Payment.objects.filter(user=self._asker.user)
        if self._key is not None and not rows.filter(idempotency_key=self._key, position=position).exists():
            with suppress(IntegrityError):
                rows.filter(id=version.id, idempotency_key=None).update(idempotency_key=self._key, position=position)

    def record_answer(self, payment: Payment) -> None:
        """Note that the client learns this payment's outcome. Raise ApiError if another request has continued it."""
        if payment.id in self._attended:
            if not Payment.objects.filter(id=payment.id, visit=self._visit.id).exists():
                text = "an identical request took over this payment because this request appeared to have ended"
                raise ApiError("not_ready", f"{text}. If you intended two payments, retry this request")
            self._answered.append(payment.id)

    def leave(self) -> None:
        """Have the payments closed whose outcomes reach the client, and the others opened. The view calls this last."""
        if self._visit.has_begun:
            self._visit.link.after_answer(self._end_visit)

    def _end_visit(self) -> None:
        """Close payments only after the answer was sent, so that a death in between leaves them open."""
        closed = self._answered if self._visit.link.state is LinkState.ANSWERED else []
        own = Payment.objects.filter(id__in=self._attended, visit=self._visit.id)
        try:
            despite_outages(lambda: own.filter(id__in=closed).update(is_closed=True))
            own.filter(id__in=set(self._attended) - set(closed)).update(visit=None)
        except Exception as error:
            log.exception("payments_left_open", payments=list(map(str, closed)), error=type(error).__name__)
        finally:
            self._visit.end()

    def _equal(self, request: TransactionRequest) -> QuerySet[Payment]:
        return Payment.objects.filter(user=self._asker.user, fingerprint=request.fingerprint)

    def _with_key(self, request: TransactionRequest, position: int) -> Payment | None:
        if self._key is None:
            return None
        found = Payment.objects.filter(user=self._asker.user, idempotency_key=self._key, position=position).first()
        if found is None or bytes(found.fingerprint) == request.fingerprint:
            return found
        if bytes(found.fingerprint) == replace(request, nonce=None).fingerprint and found.nonce == request.nonce:
            return found
        raise _key_is_taken()

    def _with_nonce(self, request: TransactionRequest) -> Payment | None:
        """Return the newest equal version with this nonce, whoever has chosen that. Signed ones come first."""
        if request.nonce is None:
            return None
        marks = request.fingerprint, replace(request, nonce=None).fingerprint
        equal = Payment.objects.filter(user=self._asker.user, fingerprint__in=marks, nonce=request.nonce)
        return max(
            equal, key=lambda payment: (payment.is_fixed, payment.message is not None, payment.created_at), default=None
        )

    def _attend(self, request: TransactionRequest) -> Payment:
        self._visit.begin()
        payment = self._oldest_open(request) or self._create(request, 0, visit=self._visit.id)
        self._attended.append(payment.id)
        # From now on a repetition finds the row. One that came earlier has made a payment of its own.
        self._visit.link.catch_up()
        if self._visit.link.state is LinkState.GONE:
            raise ApiError("not_ready", "the client has disconnected")
        return payment

    def _oldest_open(self, request: TransactionRequest) -> Payment | None:
        """Continue the oldest open payment. Return None once it is proven that all equal ones have waiting clients.

        Those with a nonce come first, because they are made even without a repetition.
        """
        unclosed = self._equal(request).filter(is_closed=False, idempotency_key=None).exclude(id__in=self._attended)
        unproven: dict[UUID, UUID | None] = {}
        while True:
            visits = dict(unclosed.order_by(F("nonce").asc(nulls_last=True), "created_at").values_list("id", "visit"))
            ended = Payment.objects.filter(id__in=unproven.keys() - visits.keys(), is_closed=True)
            answered = set(ended.values_list("id", "visit"))  # their clients have waited until the end
            if unproven and not (
                unproven := {payment_id: at for payment_id, at in unproven.items() if (payment_id, at) not in answered}
            ):
                return None
            # All must be proven for one moment. A client that was waiting earlier may since have got an error, repeated
            # its request, and taken this caller's payment instead of its own.
            if not unproven or not unproven.items() <= visits.items():
                unproven = visits
                self._visit.forget_proofs()
            presence = self._visit.presence_of(list({visit for visit in unproven.values() if visit is not None}))
            unproven = {
                payment_id: at for payment_id, at in unproven.items() if at is None or presence[at] != "waiting"
            }
            if not unproven:
                return None
            for payment_id, visit in unproven.items():
                is_open = visit is None or presence[visit] == "gone"
                if is_open and self._continue(unclosed.filter(id=payment_id, visit=visit), visit=self._visit.id):
                    return Payment.objects.get(id=payment_id)
            if self._asker.left < 2 * BEAT:
                raise ApiError(
                    "not_ready",
                    "nothing was signed because an identical request is still in progress: retry this one unchanged",
                )
            connection.close()
            time.sleep(BEAT)

    def _continue(self, rows: QuerySet[Payment], **fields: Any) -> bool:
        return bool(rows.update(token=self._asker.token, asked_at=Now(), **fields))

    def _create(self, request: TransactionRequest, position: int, **fields: Any) -> Payment:
        account = {"user": self._asker.user, "token": self._asker.token, "chain": request.chain}
        marks = {"fingerprint": request.fingerprint, "idempotency_key": self._key, "position": position}
        named = {"nonce": request.nonce, "names_nonce": request.nonce is not None}
        try:
            return Payment.objects.create(**account, **marks, **fields, **named, sender=request.sender)
        except IntegrityError as error:  # a request of another account has the same key
            raise _key_is_taken() from error


def _key_is_taken() -> ApiError:
    advice = (
        "retry that one unchanged with the same Idempotency-Key. Use a new Idempotency-Key only for a separate "
        "payment, or to correct one that was refused and never signed"
    )
    return ApiError(
        "bad_request_params",
        f"this Idempotency-Key was used for another payment; {advice}",
        code=ErrorCode.IDEMPOTENCY_KEY_REUSED,
    )
