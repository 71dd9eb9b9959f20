"""An account's message as a request of the route `sign`, and that route's signature as a signed transaction."""

from typing import Any
from uuid import UUID

from keys.serializers.ethereum import MAX_RECIPIENT_STEPS, RECIPIENT_INDICES
from transactions.effects import Unreadable
from transactions.ethereum import Unsigned, read
from wallets.ethereum.accounts import Signer, path_of


def body_of(
    signer: Signer, message: bytes, *, document: bytes | None = None, payment: tuple[UUID, int] | None = None
) -> dict[str, Any]:
    """Return the body of the request. `payment` has the id and the highest fee (wei) that an approval binds."""
    body = {
        "msg": message.hex(),
        "hash_algo": "keccak256",
        "derivation_path": signer.path or None,
        "recipient_path": _recipient_path(signer, message, document),
        "document": document.decode() if document is not None else None,
        "payment": {"id": str(payment[0]), "max_fee": str(payment[1])} if payment is not None else None,
    }
    return {name: value for name, value in body.items() if value is not None}


def _recipient_path(signer: Signer, message: bytes, document: bytes | None) -> list[int] | None:
    """Return the recipient's path, if it is a registered account of the same key that other vertices can derive."""
    try:
        recipient = next((effect.to for effect in read(message, document).effects if effect.to), None)
    except Unreadable:  # the rules decide about such a message
        return None
    path = path_of(signer.share.user, bytes(signer.share.public_key or b""), recipient) if recipient else None
    return path if path and len(path) <= MAX_RECIPIENT_STEPS and max(path) < RECIPIENT_INDICES else None


def round_fee(wei: int) -> int:
    """Return the lowest amount of the series 1, 2, 5, 10, 20, … that is at least `wei`."""
    power: int = 10 ** (len(str(wei)) - 1)
    return next(step * power for step in (1, 2, 5, 10) if step * power >= wei)


def signed_bytes(transaction: Unsigned, signature: dict[str, Any]) -> bytes:
    """Return a transaction with a signature of the route `sign`, as nodes take it."""
    return transaction.signed(int(signature["r"], 16), int(signature["s"], 16), signature["v"])
