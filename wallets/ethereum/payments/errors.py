"""The errors about a payment that has a nonce. Each says what its caller must do, so that it pays once."""

from typing import Any, Literal
from uuid import UUID

from transactions.ethereum import keccak256
from vertex.errors import ApiError
from wallets.ethereum.payments.versions import is_cancellation, versions_of
from wallets.ethereum.refusals import reason_in
from wallets.models import Payment

Advice = Literal["repeat", "replace", "check", "none"]
_OUTCOME = "GET /wallets/payments/{id} shows the outcome"
_WORDS: dict[Advice, str] = {
    "repeat": (
        "The vertex is still processing this payment. Retry exactly the same request within an hour; doing so will "
        "not pay twice"
    ),
    "replace": (
        "Don't create a new payment, because this one may still be mined. Send it again with nonce {nonce} and higher "
        "fees, or call POST /wallets/payments/{id}/speed-up or /cancel, with a new Idempotency-Key if you use one. If "
        "the node rejects the payment at any fee, cancel it. "
    )
    + _OUTCOME,
    "check": (
        "The vertex will not give this payment another nonce. Look up this nonce on the chain. Create a new payment, "
        "with a new Idempotency-Key, only if the transaction that used the nonce is finalized and has a different "
        "recipient, value or data"
    ),
}


def _public_id(version: Payment) -> UUID:
    return version.id if version.original is None else versions_of(version).origin_of(version).id


class PaymentError(ApiError):
    """An error whose `facts` name the payment, and have the `advice` for programs."""

    def __init__(
        self, err_type: str, text: str, payment: Payment, advice: Advice, cause: ApiError | None = None
    ) -> None:
        decision_id, peers = (cause.decision_id, cause.peers) if cause else (None, [])
        super().__init__(err_type, text, decision_id=decision_id, peers=peers)
        known = {"transaction_hash": payment.hash, "state": payment.outcome, "mined_hash": payment.mined_hash}
        self.facts: dict[str, Any] = {"payment_id": str(_public_id(payment)), "nonce": payment.nonce, "advice": advice}
        self.facts |= {name: value for name, value in known.items() if value}

    @property
    def body(self) -> dict[str, Any]:
        return super().body | {"advice": self.facts["advice"]}


class Unconfirmed(PaymentError):
    """The error for a payment that may be made although its caller gets no hash."""

    def __init__(self, payment: Payment, why: str, advice: Advice = "repeat", cause: ApiError | None = None) -> None:
        signed = f"transaction {payment.hash} is signed" if payment.signed else "the payment may be signed"
        words = _WORDS[advice].format(nonce=payment.nonce, id=_public_id(payment))
        text = f"{signed}, with nonce {payment.nonce}, but {why}. {words}"
        super().__init__("may_be_signed", text, payment, advice, cause)
        self.digests = [keccak256(bytes(payment.message or b"")).hex()]


def not_paid(payment: Payment) -> PaymentError:
    """Return the error for a version whose nonce a different transaction has used."""
    mined = f"transaction {payment.mined_hash} has used nonce {payment.nonce}"
    if is_cancellation(payment.unsigned, payment.sender):
        return PaymentError("executor_result", f"the cancellation came too late: {mined}", payment, "none")
    text = f"the payment was {payment.outcome}, and nothing was paid: {mined}"
    if payment.is_final:
        return PaymentError(
            "not_paid",
            f"{text}. A new payment needs a new Idempotency-Key or nonce, if you specify one",
            payment,
            "none",
        )
    wait = (
        "This outcome is not final yet, so don't create a new payment. Retry this request every minute until it "
        "returns not_paid"
    )
    return PaymentError("not_ready", f"{text}. {wait}", payment, "repeat")


def not_replaced(payment: Payment, cause: ApiError, *, names_nonce: bool) -> PaymentError:
    """Return the error for a repetition whose new fees were not signed."""
    waits = cause.err_type not in ("executor_result", "policy_validation_failed") or cause.decision_id or cause.peers
    advice: Advice = "repeat" if waits else "replace"
    if names_nonce and cause.err_type == "policy_validation_failed":
        text = f"{cause.message}. The payment may still be mined with its earlier fees, so keep its nonce"
        return PaymentError(cause.err_type, text, payment, advice, cause)
    return Unconfirmed(payment, f"the version with the new fees was not signed ({reason_in(cause)})", advice, cause)


def other_key(payment: Payment) -> PaymentError:
    """Return the error for a new Idempotency-Key that may mean an earlier payment's speed-up, or a further payment."""
    state = f"was mined as {payment.mined_hash}" if payment.mined_hash else "offers at least these fees"
    text = f"nonce too low: an identical payment without this Idempotency-Key has nonce {payment.nonce} and {state}"
    advice = "Use a different nonce only if you intend to pay a second time"
    return PaymentError("executor_result", f"{text}. {advice}", payment, "check")
