"""Routes about the payments of all chains, and those that a vertex sends for `eth_sendTransaction`."""

from datetime import date

from vertex_client import arguments
from vertex_client.answers import Page, Payment, PaymentRecord
from vertex_client.calls import Call, Route, path, without_none
from vertex_client.decoding import read


class PaymentRoutes:
    """Payments. `payment` is a payment's id, or the hash of any of its versions, as text or bytes.

    Prices are wei for a gas. The vertex chooses the fees that are left out.
    """

    @Route
    def payment_history(
        self,
        *,
        q: str | None = None,
        key: str | None = None,
        chain: int | str | None = None,
        outcome: str | None = None,
        caller: str | None = None,
        since: date | str | None = None,
        until: date | str | None = None,
        limit: int | None = None,
        after: str | None = None,
    ) -> Call[Page[PaymentRecord]]:
        """List the payments of all chains, the newest first. `q` is an address, a hash, an id or a key's name.

        The period includes both ends. A time without a zone is in UTC.
        """
        filters = without_none(q=q, key=key, chain=chain, outcome=outcome, caller=caller, since=since, until=until)
        query = without_none(**{name: str(value) for name, value in filters.items()}, limit=limit, after=after)
        return Call("GET", "/payments", read(Page[PaymentRecord]), query=query, idempotent=True)

    @Route
    def payments(
        self, *, state: str | None = None, limit: int | None = None, after: str | None = None
    ) -> Call[Page[Payment]]:
        """List the caller's payments, or all for an admin."""
        query = without_none(state=state, limit=limit, after=after)
        return Call("GET", "/wallets/payments", read(Page[Payment]), query=query, idempotent=True)

    @Route
    def payment(self, payment: str | bytes) -> Call[Payment]:
        """Return a payment's state and versions."""
        return Call("GET", _path(payment), read(Payment), idempotent=True)

    @Route
    def speed_up_payment(
        self,
        payment: str | bytes,
        *,
        gas: int | None = None,
        max_fee_per_gas: int | None = None,
        max_priority_fee_per_gas: int | None = None,
        idempotency_key: str | None = None,
    ) -> Call[Payment]:
        """Send the newest version again with higher fees, also if it is a cancellation.

        Each call raises the fees, unless it repeats an `idempotency_key`. So the client retries only a call with one.
        """
        fees = _fees(gas, max_fee_per_gas, max_priority_fee_per_gas)
        return _new_version(f"{_path(payment)}/speed-up", fees, idempotency_key)

    @Route
    def cancel_payment(
        self,
        payment: str | bytes,
        *,
        gas: int | None = None,
        max_fee_per_gas: int | None = None,
        max_priority_fee_per_gas: int | None = None,
        idempotency_key: str | None = None,
    ) -> Call[Payment]:
        """Send a self-transfer of nothing with the payment's nonce. The payment can still be mined first."""
        fees = _fees(gas, max_fee_per_gas, max_priority_fee_per_gas)
        return _new_version(f"{_path(payment)}/cancel", fees, idempotency_key)


def _new_version(route: str, fees: dict[str, object], idempotency_key: str | None) -> Call[Payment]:
    """Return the call. It is retried only if the caller has chosen an Idempotency-Key."""
    key = arguments.idempotency_key("idempotency_key", idempotency_key)
    return Call("POST", route, read(Payment), fees, creates=key is not None, idempotency_key=key)


def _path(payment: str | bytes) -> str:
    name = payment.hex() if isinstance(payment, bytes) else str(payment)
    if not name.strip():
        raise ValueError("payment is empty: pass a payment id or a transaction hash")
    return path("wallets", "payments", name)


def _fees(gas: int | None, price: int | None, tip: int | None) -> dict[str, object]:
    prices = without_none(max_fee_per_gas=price, max_priority_fee_per_gas=tip)
    return without_none(gas=gas) | {name: str(wei) for name, wei in prices.items()}
