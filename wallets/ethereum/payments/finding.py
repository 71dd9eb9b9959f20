"""The payment that a request means: an earlier one that it repeats, or a new one.

An Idempotency-Key identifies its payments by their content, whatever their places in a batch. It accepts a new payment
only from a request that also has all its earlier ones, such as a corrected batch. Any other is stored as refused, so
that it can't pay under this key after its caller has moved it to another. Identical items are told apart by their
labels (JSON-RPC id and fees), and then by their order. An item that adds a payment's nonce is that payment's speed-up,
and never makes room for a new identical payment.

A bare request, which has neither an Idempotency-Key nor a nonce, can't be told from its retry, because a response can
be lost after it was sent. So it continues the payment with the same user, chain, sender, recipient, value and data.
Only one request gets that payment's hash, which closes it. The others are refused, so that no caller takes one payment
for two. An identical bare request is a new payment once workers no longer watch the earlier one, or that has finally
paid nothing.
"""

from collections import Counter, defaultdict
from dataclasses import replace
from itertools import count
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import F, Q, QuerySet
from django.db.models.functions import Now

from keys.calls.call import check_idempotency_key
from mpc.hashing import TH
from vertex.error_codes import ErrorCode
from vertex.locks import queued
from wallets.ethereum.params import TransactionRequest
from wallets.ethereum.payments import queries
from wallets.ethereum.refusals import UNMATCHED, key_reused
from wallets.json_rpc import Place
from wallets.models import Payment
from wallets.signing import Asker
from wallets.steps import Steps

_NOT_ACCEPTED = {"settled_refusal": key_reused("was used for another payment").body, "is_refusal_final": True}
_UNPAID = (Payment.Outcome.REVERTED, Payment.Outcome.CANCELLED, Payment.Outcome.REPLACED)


class Payer:
    """The payments of one HTTP request."""

    def __init__(self, asker: Asker, idempotency_key: str | None) -> None:
        self.asker, self._key = asker, idempotency_key
        self._requests: dict[int, TransactionRequest] = {}
        self._labels: dict[int, str] = {}
        self._keyed: dict[int, Payment] | None = None
        self.guessed: set[UUID] = set()  # identical payments that only their order has matched with items

    def find(self, request: TransactionRequest, place: Place) -> Steps[Payment]:
        """Return the payment that a request continues, or a new one. Raise ApiError if that can't be decided."""
        check_idempotency_key(self._key)
        if self.is_bare(request):
            return self._for_bare(request)
        at = place.position or 0
        self._requests[at], self._labels[at] = request, TH("item", repr([place.id, request.named_fees]).encode()).hex()
        yield  # so that the batch's other payments are known
        own = self._without_key(request) if self._key is None else self._with_key(self._key, at)
        found = own if request.nonce is None or own.is_fixed else self._fixed_with_nonce(request) or own
        for payment in {own, found}:
            self._continue(payment)
        return found

    def has_other_key(self, payment: Payment) -> bool:
        """Return whether only a nonce that the vertex has chosen ties this request's Idempotency-Key to a payment."""
        return not payment.names_nonce and self._key not in (None, payment.idempotency_key)

    def is_bare(self, request: TransactionRequest) -> bool:
        """Return whether only its content identifies a request."""
        return self._key is None and request.nonce is None

    def claim_answer(self, request: TransactionRequest, payment: Payment) -> bool:
        """Return whether this request may report its payment's outcome. Of the bare ones, only the first may."""
        open_row = Payment.objects.filter(id=payment.id, is_closed=False)
        return not self.is_bare(request) or bool(open_row.update(is_closed=True))

    def _equal(self, request: TransactionRequest) -> QuerySet[Payment]:
        return Payment.objects.filter(user=self.asker.user, fingerprint=request.fingerprint)

    def _with_key(self, key: str, position: int) -> Payment:
        if self._keyed is None:
            with queued("idempotency key", self.asker.user.id, key), transaction.atomic():
                queries.lock_key(self.asker.user.id, key)
                matched = self._match_items(key)
            self._keyed = matched  # only after the commit
        if position not in self._keyed:
            raise key_reused(UNMATCHED)
        return self._keyed[position]

    def _match_items(self, key: str) -> dict[int, Payment]:
        """Return the key's payment for each position, and store new ones. Leave out items that we can't tell apart."""
        others = Q(is_refusal_final=True, settled_refusal__err_code=ErrorCode.IDEMPOTENCY_KEY_REUSED)
        others &= ~Q(fingerprint__in=[request.fingerprint for request in self._requests.values()])
        stored = list(Payment.objects.filter(~others, user=self.asker.user, idempotency_key=key).order_by("occurrence"))
        if stored:  # even a request that matches nothing keeps the key alive
            Payment.objects.filter(id=stored[0].id).update(asked_at=Now())
        found = {at: row for at, request in self._requests.items() for row in stored if _adds_its_nonce(request, row)}
        unnamed = [row for row in stored if row not in found.values()]
        exact = {row.id for at, row in found.items() if row.label == self._labels[at]}
        groups: dict[bytes, dict[int, str]] = defaultdict(dict)
        for at in sorted(self._requests.keys() - found.keys()):
            groups[self._requests[at].fingerprint][at] = self._labels[at]
        counts = Counter(bytes(row.fingerprint) for row in unnamed if not row.reuses_key)
        is_whole = all(len(groups.get(fingerprint, ())) >= needed for fingerprint, needed in counts.items())
        # If a stored payment has no label, the key's refused payments may have been deleted, or never stored.
        is_whole = is_whole and all(row.label for row in stored)
        for fingerprint, labels in groups.items():
            equal = [row for row in stored if row.fingerprint == fingerprint]
            if equal and equal[0].names_nonce:  # identical items with one nonce are versions, not twins
                found.update(
                    dict.fromkeys(labels, min(equal, key=lambda row: (not row.is_fixed, row.is_refusal_final)))
                )
                continue
            spare = Counter(labels.values()) - Counter(row.label for row in equal if row in unnamed)
            # These rows belong to items that add their nonces, unless only another item has the row's label.
            taken = [row for row in equal if row not in unnamed and (row.label not in spare or row.id in exact)]
            twins = _candidates([row for row in equal if row not in taken], Counter(labels.values()))
            if taken and len(twins) < len(labels):  # an item may be the retry of a taken payment, or a new twin
                continue
            if Counter(row.label for row in twins) <= Counter(labels.values()):
                refusal = {} if is_whole and not any(row.is_refusal_final for row in equal) else _NOT_ACCEPTED
                missing = Counter(labels.values()) - Counter(row.label for row in twins)
                numbers = count(equal[-1].occurrence + 1 if equal else 0)
                for at in sorted(labels, key=lambda at: any(row.position == at for row in twins)):
                    if missing[labels[at]]:
                        missing[labels[at]] -= 1
                        item = {"idempotency_key": key, "occurrence": next(numbers), "position": at}
                        twins.append(_create(self.asker, self._requests[at], label=labels[at], **item, **refusal))
                twins.sort(key=lambda row: (row.label, row.position))
                found.update(zip(sorted(labels, key=labels.__getitem__), twins, strict=True))
            elif len(twins) == len(labels) and len({row.is_refusal_final for row in twins}) == 1:  # by order alone
                found.update(zip(labels, sorted(twins, key=lambda row: row.position), strict=True))
                self.guessed.update(row.id for row in twins if len(twins) > 1 and not row.is_refusal_final)
                self.guessed.update(row.id for row in twins if taken)
        return found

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

    def _for_bare(self, request: TransactionRequest) -> Payment:
        """Return the payment that a bare request may be retrying, or a new one. It may be closed."""
        is_over = Q(due_at=None) | Q(is_final=True, outcome__in=_UNPAID)
        earlier = self._equal(request).filter(Q(is_closed=False) | ~is_over, idempotency_key=None)
        with queued("account", request.chain, request.sender), transaction.atomic():
            queries.lock_account(request.chain, request.sender)
            found = earlier.order_by(F("began_at").desc(nulls_last=True)).first()
            if found is None:
                return _create(self.asker, request)
            self._continue(found)
            return found

    def _continue(self, payment: Payment) -> None:
        Payment.objects.filter(id=payment.id).update(token=self.asker.token, asked_at=Now())


def _create(asker: Asker, request: TransactionRequest, **fields: Any) -> Payment:
    account = {"user": asker.user, "token": asker.token, "chain": request.chain, "sender": request.sender}
    named = {"nonce": request.nonce, "names_nonce": request.nonce is not None}
    return Payment.objects.create(**account, **named, **fields, fingerprint=request.fingerprint)


def _candidates(twins: list[Payment], labels: Counter[str]) -> list[Payment]:
    """Drop identical payments that the key never accepted, unless a request with these labels has items for them."""
    spare = labels - Counter(row.label for row in twins if not row.reuses_key)
    return [row for row in twins if not row.reuses_key or row.label in spare] or twins


def _adds_its_nonce(request: TransactionRequest, payment: Payment) -> bool:
    has_nonce = payment.is_fixed and payment.nonce == request.nonce
    return has_nonce and payment.fingerprint == replace(request, nonce=None).fingerprint
