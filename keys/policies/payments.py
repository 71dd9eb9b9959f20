"""The facts about an Ethereum transaction that a signing session keeps after its message is deleted."""

from typing import Any

from transactions.ethereum import NotATransaction, Transaction, parse_transaction


def transaction_in(message: bytes, hash_algo: str | None) -> Transaction | None:
    """Return the Ethereum transaction that a request would sign, or None if it signs something else."""
    try:
        return parse_transaction(message) if hash_algo == "keccak256" else None
    except NotATransaction:
        return None


def payment_of(transaction: Transaction) -> dict[str, Any]:
    """Return a transaction's chain, recipient (hex), value (wei) and size of data as JSON. Large numbers are text."""
    return {
        "chain": str(transaction.chain_id) if transaction.chain_id is not None else None,
        "to": transaction.to.hex() if transaction.to is not None else None,
        "value": str(transaction.value),
        "bytes_of_data": len(transaction.data),
    }


def payment_params(message: bytes, hash_algo: str | None) -> dict[str, Any]:
    """Return the entry `payment` for the parameters of a signing session. Empty if the message is no transaction."""
    transaction = transaction_in(message, hash_algo)
    return {"payment": payment_of(transaction)} if transaction is not None else {}
