"""The payment that a request means: an earlier one that it repeats, or a new one.

An Idempotency-Key identifies its payments by their content, whatever their places in a batch. It accepts a new payment
only from a request that also has all its earlier ones, such as a corrected batch. Any other is stored as refused, so
that it can't pay under this key after its caller has moved it to another.

Without an Idempotency-Key or nonce, a request continues the oldest open one with the same user, chain, sender,
recipient, value and data. A request stays open after an error or a disconnect. It closes when it returns a hash or
`not_paid`, or an hour after both the use of its nonce and its last retry. An unpaid one stays open until that outcome
is final.
"""

import time
from collections import Counter, defaultdict
from dataclasses import replace
from functools import partial
from typing import Any
from uuid import UUID

import structlog
from django.db import connection, transaction
from django.db.models import F, Q, QuerySet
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
from wallets.steps import Steps
from wallets.visits import BEAT, Visit

log = structlog.get_logger(__name__)
_REUSED = partial(ApiError, "bad_request_params", code=ErrorCode.IDEMPOTENCY_KEY_REUSED)


class Payer:
    """The payments of one HTTP request. No other request continues them until `leave`, unless the client has gone."""

    def __init__(self, asker: Asker, visit: Visit, idempotency_key: str | None) -> None:
        self.asker, self._visit, self._key = asker, visit, idempotency_key
        self._requests: dict[int, TransactionRequest] = {}
        self._keyed: dict[int, Payment] | None = None
        self._attended: list[UUID] = []
        self._answered: list[UUID] = []

    def find(self, request: TransactionRequest, position: int) -> Steps[Payment]:
        """Return the payment that a request continues, or a new one. Raise ApiError if that can't be decided."""
        check_idempotency_key(self._key)
        if self._key is None and request.nonce is None:
            return self._attend(request)
        self._requests[position] = request
        yield  # so that the batch's other payments are known
        found = self._without_key(request) if self._key is None else self._with_key(self._key, position)
        if request.nonce is not None and not (found.is_fixed or found.is_refusal_final):
            found = self._fixed_with_nonce(request) or found
        self._continue(Payment.objects.filter(id=found.id))
        return found

    def has_other_key(self, payment: Payment) -> bool:
        """Return whether only a nonce that the vertex has chosen ties this request's Idempotency-Key to a payment."""
        return not payment.names_nonce and self._key not in (None, payment.idempotency_key)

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
        return Payment.objects.filter(user=self.asker.user, fingerprint=request.fingerprint)

    def _with_key(self, key: str, position: int) -> Payment:
        if self._keyed is None:
            self._keyed = _payments_of_key(self.asker, key, self._requests)
        if position not in self._keyed:
            raise _REUSED("this Idempotency-Key has more such payments than this request: resend the original batch")
        return self._keyed[position]

    def _without_key(self, request: TransactionRequest) -> Payment:
        with queued("account", request.chain, request.sender), transaction.atomic():
            queries.lock_account(request.chain, request.sender)
            found = self._fixed_with_nonce(request) or self._equal(request).filter(idempotency_key=None).first()
            return found or _create(self.asker, request)

    def _fixed_with_nonce(self, request: TransactionRequest) -> Payment | None:
        """Return the newest equal version that keeps this nonce, whoever has chosen that."""
        marks = request.fingerprint, replace(request, nonce=None).fingerprint
        equal = Payment.objects.filter(user=self.asker.user, fingerprint__in=marks, nonce=request.nonce)
        return next((payment for payment in equal.order_by("-began_at") if payment.is_fixed), None)

    def _attend(self, request: TransactionRequest) -> Payment:
        self._visit.begin()
        payment = self._oldest_open(request) or _create(self.asker, request, visit=self._visit.id)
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
            if self.asker.left < 2 * BEAT:
                text = "nothing was signed because an identical request is still in progress: retry this one unchanged"
                raise ApiError("not_ready", text)
            connection.close()
            time.sleep(BEAT)

    def _continue(self, rows: QuerySet[Payment], **fields: Any) -> bool:
        return bool(rows.update(token=self.asker.token, asked_at=Now(), **fields))


def _create(asker: Asker, request: TransactionRequest, **fields: Any) -> Payment:
    account = {"user": asker.user, "token": asker.token, "chain": request.chain, "sender": request.sender}
    named = {"nonce": request.nonce, "names_nonce": request.nonce is not None}
    return Payment.objects.create(**account, **named, **fields, fingerprint=request.fingerprint)


def _payments_of_key(asker: Asker, key: str, requests: dict[int, TransactionRequest]) -> dict[int, Payment]:
    """Return the payment for each position of one HTTP request, and store the new ones.

    Leave out identical items of which the key has more than the request, because we can't tell which are meant.
    """
    others = Q(is_refusal_final=True, settled_refusal__err_code=ErrorCode.IDEMPOTENCY_KEY_REUSED)
    others &= ~Q(fingerprint__in=[request.fingerprint for request in requests.values()])
    with queued("idempotency key", asker.user.id, key), transaction.atomic():
        queries.lock_key(asker.user.id, key)
        stored = list(Payment.objects.filter(~others, user=asker.user, idempotency_key=key))
        found = {at: row for at, request in requests.items() for row in stored if _adds_its_nonce(request, row)}
        places = defaultdict(list)
        for at in sorted(requests.keys() - found.keys()):
            places[requests[at].fingerprint].append(at)
        accepted = (row for row in stored if not row.reuses_key and row not in found.values())
        counts = Counter(bytes(row.fingerprint) for row in accepted)
        is_whole = all(len(places.get(fingerprint, ())) >= count for fingerprint, count in counts.items())
        refusal = _REUSED("this Idempotency-Key was used for another payment").body
        refused = {} if is_whole else {"settled_refusal": refusal, "is_refusal_final": True}
        for fingerprint, positions in places.items():
            twins = [row for row in stored if row.fingerprint == fingerprint]
            if len(twins) > len(positions):
                continue
            added = [at for at in positions if all(row.position != at for row in twins)]
            for at in added[: len(positions) - len(twins)]:
                place = {"position": at, "occurrence": max((row.occurrence + 1 for row in twins), default=0)}
                twins.append(_create(asker, requests[at], idempotency_key=key, **place, **refused))
            found.update(zip(positions, sorted(twins, key=lambda row: row.position), strict=True))
    return found


def _adds_its_nonce(request: TransactionRequest, payment: Payment) -> bool:
    has_nonce = payment.is_fixed and payment.nonce == request.nonce
    return has_nonce and payment.fingerprint == replace(request, nonce=None).fingerprint
