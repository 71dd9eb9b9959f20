"""Invoices, and the requests that pay them."""

from dataclasses import dataclass, replace

from tests.wallets.pool import ETHER, SENDER


@dataclass(eq=False)
class Invoice:
    """One debt. Its recipient identifies it on the chain, unless it has a twin. `request` is its latest whole one."""

    to: str
    number: int
    has_twin: bool = False
    request: "Request | None" = None
    hash: str | None = None


@dataclass(frozen=True)
class Item:
    """One call. If it has `other_to`, it doesn't pay its invoice. The callers ignore its reply if it `is_aside`."""

    invoice: Invoice
    nonce: int | None = None
    value: int = ETHER
    price: int | None = None
    flaw: str = ""
    gas: int | None = None
    id_offset: int = 0
    other_to: str | None = None
    is_aside: bool = False

    def call(self):
        payment = {"from": SENDER, "to": self.other_to or self.invoice.to, "value": self.value, "nonce": self.nonce}
        payment |= {"maxFeePerGas": self.price, "maxPriorityFeePerGas": self.price and self.price // 4}
        payment |= {"gas": "many" if self.flaw == "field" else self.gas}
        call_id = None if self.flaw == "id" else self.invoice.number + self.id_offset
        return {"id": call_id, "method": "eth_sendTransaction", "params": [payment]}


@dataclass(frozen=True)
class Request:
    """The callers ignore the response to a request that `is_aside`, such as a speed-up from a wallet."""

    key: str | None
    items: tuple[Item, ...]
    is_array: bool = False
    is_aside: bool = False

    def corrected(self):
        return replace(self, items=tuple(replace(item, flaw="") for item in self.items))
