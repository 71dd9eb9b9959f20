"""The outline of a transaction that the rule `ethereum` judges: types 0 and 2, with data that is not interpreted."""

from dataclasses import dataclass
from functools import lru_cache

from transactions.ethereum.errors import Unsupported
from transactions.ethereum.unsigned import Unsigned, type_of

_OTHER_TYPES = {1: "EIP-2930, with an access list", 3: "EIP-4844, with blobs", 4: "EIP-7702, with authorizations"}


@dataclass(frozen=True)
class Transaction:
    """An unsigned transaction.

    ``to`` is None if the transaction creates a contract. ``chain_id`` is None in a legacy transaction without EIP-155.
    ``value`` and ``max_fee`` (gas limit times the highest price) are in wei.
    """

    chain_id: int | None
    to: bytes | None
    value: int
    max_fee: int
    data: bytes

    @property
    def cost(self) -> int:
        """The most wei that the sender can lose: the value plus the highest fee.

        The fee is included, because a thief who proposes the block receives the fee, and could set it very high.
        """
        return self.value + self.max_fee


@lru_cache(maxsize=8)  # because several rules parse the same transaction, each time a call is checked
def parse_transaction(message: bytes) -> Transaction:
    """Parse an unsigned transaction. Raise NotATransaction if the bytes are not a transaction of type 0 or 2."""
    kind = type_of(message)
    if kind is not None and kind != 2:
        known = f" ({_OTHER_TYPES[kind]})" if kind in _OTHER_TYPES else ""
        raise Unsupported(
            f"transactions of type {kind}{known} are not supported: send a legacy one, or type 2 (EIP-1559)"
        )
    unsigned = Unsigned.decode(message)
    return Transaction(unsigned.chain_id, unsigned.to, unsigned.value, unsigned.max_fee, unsigned.data)


def describe(transaction: Transaction) -> dict[str, str | int]:
    """Return a transaction's chain, recipient, value, highest fee and data size, for people who decide about it."""
    return {
        "chain": transaction.chain_id if transaction.chain_id is not None else "any",
        "to": f"0x{transaction.to.hex()}" if transaction.to is not None else "a new contract",
        "value": format_ether(transaction.value),
        "fee_at_most": format_ether(transaction.max_fee),
        "bytes_of_data": len(transaction.data),
    }


def format_ether(wei: int) -> str:
    """Return an amount of wei as text in ETH."""
    whole, rest = divmod(wei, 10**18)
    return f"{whole}.{rest:018d}".rstrip("0").rstrip(".") + " ETH"
