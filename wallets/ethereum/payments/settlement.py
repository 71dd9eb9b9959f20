"""The end of a request without a hash: `settle` stores what its response will say, and `error_for` says only that.

The payment keeps its nonce, is refused, or stays open. A retry reopens a refused payment unless the refusal is final,
and only a final refusal advises a new Idempotency-Key.
"""

from typing import Any

from django.db import transaction

from keys import clock
from keys.calls import abandoned
from transactions.ethereum import keccak256
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError
from vertex.outages import cause_of_outage
from vertex.retry_advice import add_sentence
from wallets.ethereum.payments import approvals, nonces
from wallets.ethereum.payments.failures import leaves_open, needs_correction
from wallets.ethereum.payments.states import STUCK_AFTER, status_of
from wallets.ethereum.payments.versions import Versions, is_cancellation, pays_the_same, versions_of
from wallets.ethereum.refusals import UNMATCHED, PaymentError, key_reused, reason_in
from wallets.history.notes import note_versions
from wallets.models import Payment

_WORDS = {
    "repeat": "The vertex is still processing this payment. Retry exactly the same request within an hour; doing so "
    "will not pay twice",
    "replace": "Don't create a new payment, because this one may still be mined. Send it again with nonce {nonce} and "
    "higher fees, or call POST /wallets/payments/{id}/speed-up or /cancel, with a new Idempotency-Key if you use one. "
    "If the node rejects the payment at any fee, cancel it. GET /wallets/payments/{id} shows the outcome",
    "check": "The vertex will not give this payment another nonce. Look up this nonce on the chain. Create a new "
    "payment, with a new Idempotency-Key, only if the transaction that used the nonce is finalized and has a different "
    "recipient, value or data",
}


def settle(payment: Payment, error: Exception, *, in_batch: bool) -> Payment:
    """Store all that the response to a failed request will say, and return the payment's row."""
    release_unbegun(payment, error)
    with transaction.atomic():
        stored = nonces.locked_row(payment)
        if stored.message is not None and not stored.is_fixed:  # its caller may now speed it up with this nonce
            stored.is_released = True
            note_versions([stored])
        elif stored.message is None and not stored.is_refusal_final:
            if stored.settled_refusal is None and isinstance(error, ApiError) and not leaves_open(error):
                stored.settled_refusal = error.body | getattr(error, "facts", {})
            if _becomes_final(stored, in_batch=in_batch):
                stored.is_refusal_final = True
                approvals.withdraw(stored)
        stored.save(update_fields=["is_released", "settled_refusal", "is_refusal_final", "decisions"])
    if stored.reuses_key:  # it may be the correction of a refused payment, and will get a new key
        stored.of_same_key().filter(is_refusal_final=False, settled_refusal__isnull=False).update(is_refusal_final=True)
    return stored


def release_unbegun(payment: Payment, error: Exception) -> Payment:
    """Return a payment's present row. If a fault of this vertex has kept its call from starting, end that call."""
    if not isinstance(error, ApiError) and (operation := nonces.collect(payment).operation):
        abandoned.fail_if_not_begun(operation, cause_of_outage(error) or "the request was interrupted")
    return nonces.collect(payment)


def reopen(payment: Payment) -> None:
    """Forget a refusal that isn't final, so that a retry is checked again."""
    rows = Payment.objects.filter(id=payment.id, is_refusal_final=False)
    if payment.settled_refusal and rows.update(settled_refusal=None):
        payment.settled_refusal = None


def _becomes_final(payment: Payment, *, in_batch: bool) -> bool:
    """A batch is resent for the sake of its other items, so an item that may move to a new key must stay refused."""
    refusal = payment.settled_refusal
    return bool(in_batch and payment.idempotency_key and refusal and needs_correction(ApiError.from_body(refusal)))


class NotReplaced(ApiError):
    """The reason why a retry's new fees were not signed. `names_nonce` is true if the caller meant a speed-up."""

    def __init__(self, cause: ApiError, *, names_nonce: bool) -> None:
        text = f"the version with the new fees was not signed ({reason_in(cause)})"
        super().__init__(cause.err_type, text, code=cause.code, decision_id=cause.decision_id, peers=cause.peers)
        self.keeps_type = names_nonce and cause.err_type == "policy_validation_failed"


class OtherKey(ApiError):
    """The reason against a new Idempotency-Key that may mean an earlier payment's speed-up, or a further payment."""


def duplicate_of(payment: Payment) -> ApiError:
    """Return the response to a bare request whose payment has answered an earlier one."""
    same = [row for row in versions_of(payment).rows if row.signed and pays_the_same(row.unsigned, payment.unsigned)]
    is_paid = payment.outcome == Payment.Outcome.PAID
    sent = payment.mined_hash if is_paid or not same else same[-1].hash
    known = {"transaction_hash": sent, "state": payment.outcome, "mined_hash": payment.mined_hash}
    facts = {"payment_id": str(payment.id), "nonce": payment.nonce, "advice": "check"}
    text = (
        f"an identical payment was already sent as transaction {sent}, so this request paid nothing more. If it was a "
        "retry, use that hash. To make a second, identical payment, give it an Idempotency-Key or a nonce"
    )
    cause = ApiError("executor_result", text)
    facts |= {name: value for name, value in known.items() if value}
    return PaymentError(cause.err_type, text, facts, cause, code=ErrorCode.DUPLICATE_PAYMENT)


def error_for(payment: Payment, cause: ApiError, *, is_guess: bool = False) -> ApiError:
    """Return the response for a settled payment. Its row chooses the advice, and `cause` gives the reason."""
    if is_guess and (payment.is_refusal_final or payment.used_at):  # the advice to pay again may be for its twin
        return key_reused(UNMATCHED)
    if payment.message is None:
        return cause if payment.settled_refusal is None else _refusal(payment, payment.settled_refusal)
    versions = versions_of(payment)
    is_unpaid = payment.outcome in (Payment.Outcome.CANCELLED, Payment.Outcome.REPLACED)
    sendable = (row for row in versions.rows[::-1] if pays_the_same(row.unsigned, payment.unsigned))
    shown = payment if payment.used_at else next(filter(versions.may_send, sendable), payment)
    public_id = str(shown.id if shown.original is None else versions.origin_of(shown).id)
    known = {"transaction_hash": shown.hash, "state": shown.outcome, "mined_hash": shown.mined_hash}
    facts = {"payment_id": public_id, "nonce": shown.nonce} | {name: value for name, value in known.items() if value}
    mined = f"transaction {payment.mined_hash} has used nonce {payment.nonce}"
    unpaid = f"the payment was {payment.outcome}, and nothing was paid: {mined}"
    if isinstance(cause, OtherKey):
        state = f"was mined as {payment.mined_hash}" if payment.mined_hash else "offers at least these fees"
        text = f"nonce too low: {cause.message} has nonce {payment.nonce} and {state}. Change it only to pay again"
        err_type, advice = "executor_result", "check"
    elif is_unpaid and is_cancellation(payment.unsigned, payment.sender):
        err_type, advice, text = "executor_result", "none", f"the cancellation came too late: {mined}"
    elif is_unpaid and payment.is_final:
        err_type, advice = "not_paid", "none"
        text = f"{unpaid}. A new payment needs a new Idempotency-Key or nonce, if you specify one"
    elif is_unpaid:
        err_type, advice = "not_ready", "repeat"
        text = f"{unpaid}. This outcome is not final yet, so don't create a new payment. Retry this request every "
        text += "minute until it returns not_paid"
    else:
        err_type = cause.err_type if isinstance(cause, NotReplaced) and cause.keeps_type else "may_be_signed"
        advice, why = _advice(payment, versions, cause)
        signed = f"transaction {shown.hash} is signed" if shown.signed else "the payment may be signed"
        words = _WORDS[advice].format(nonce=shown.nonce, id=public_id)
        text = f"{signed}, with nonce {shown.nonce}, but {why}. {words}"
    digests = [keccak256(bytes(shown.message or b"")).hex()] if err_type == "may_be_signed" else []
    return PaymentError(err_type, text, facts | {"advice": advice}, cause, digests=digests)


def _advice(payment: Payment, versions: Versions, cause: ApiError) -> tuple[str, str]:
    """Return the advice for a payment that may still be mined, or may have been, and the reason for it."""
    if payment.outcome == Payment.Outcome.UNKNOWN:
        why = f"this nonce was used by an identical transaction, {payment.mined_hash}, that this vertex did not send"
        return "check", f"{why}. That is either your own speed-up or an earlier payment"
    if payment.outcome:  # it isn't final, and the node can't confirm it now
        return "repeat", reason_in(cause)
    if payment.used_at is not None:
        is_lasting = not payment.outcome and clock.now() - payment.used_at >= STUCK_AFTER
        why = "the node reports this nonce as used without showing which transaction used it"
        return "check" if is_lasting else "repeat", why
    is_leading = versions.origin_of(versions.leader) == versions.origin_of(payment)
    is_stuck = is_leading and status_of(versions).needs_new_version
    needs_other_fees = isinstance(cause, NotReplaced) and needs_correction(cause)
    return "replace" if is_stuck or needs_other_fees else "repeat", reason_in(cause)


def _refusal(payment: Payment, body: dict[str, Any]) -> PaymentError:
    refusal, sentence = ApiError.from_body(body), ""
    facts: dict[str, Any] = {name: body[name] for name in ("data", "advice") if name in body}
    if refusal.code == ErrorCode.NONCE_TOO_LOW:  # its message says when a new key is safe
        facts |= {"nonce": payment.nonce, "advice": "check"}
    elif payment.reuses_key and _key_may_pay(payment):
        facts["advice"] = "conflict"
        sentence = "Retry that one unchanged. Only if this one is separate, send it alone with a new Idempotency-Key"
    elif payment.is_refusal_final and "advice" not in facts:
        facts["advice"], sentence = "new_key", "This key will never pay it, so use a new Idempotency-Key"
    elif payment.idempotency_key and not payment.is_refusal_final and needs_correction(refusal):
        sentence = "Once the cause is fixed, retry with the same Idempotency-Key"
    text = add_sentence(refusal.message, sentence) if sentence else refusal.message
    return PaymentError(refusal.err_type, text, facts, refusal, code=refusal.code)


def _key_may_pay(payment: Payment) -> bool:
    """Return whether a payment of this key is not finally refused, or was made with its nonce under another key."""
    rows = payment.of_same_key()
    made = Payment.objects.filter(user=payment.user_id, names_nonce=True, fingerprint__in=rows.values("fingerprint"))
    return rows.filter(is_refusal_final=False).exists() or made.exclude(message=None).exists()
