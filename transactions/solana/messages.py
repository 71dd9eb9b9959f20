"""The strict decoding of a transaction's message, in the formats legacy, v0 and v1 (SIMD-0385).

solders has the chain's own decoder. That decoder accepts trailing bytes and any index, so this module also makes the
checks that a validator makes before it runs a transaction.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, NamedTuple

from transactions.effects import Unreadable
from transactions.libraries import solders
from transactions.solana.programs import KNOWN_PROGRAMS

if TYPE_CHECKING:
    from solders.message import VersionedMessage

MAX_INSTRUCTIONS = 64  # the runtime executes no more
_V1 = 0x81  # the first byte of a message in format v1
_MAX_SIZE, _MAX_SIZE_V1 = 1232, 4096  # bytes of a transaction with its signatures


class Instruction(NamedTuple):
    """One call of a program. An account is None if it comes from a lookup table, whose content only the chain knows.

    Such an account is never the signer, because the runtime refuses a transaction that loads an account twice.
    """

    number: int  # from 1
    program: str
    accounts: tuple[str | None, ...]
    data: bytes

    def refusal(self, fault: str) -> Unreadable:
        """Return the error for a fault of this instruction."""
        return Unreadable(f"instruction {self.number} ({KNOWN_PROGRAMS.get(self.program, self.program)}) {fault}")

    def require(self, name: str, *, size: int, accounts: int = 0) -> None:
        """Raise Unreadable unless the data has exactly `size` bytes, and there are at least this many accounts."""
        if len(self.data) != size:
            raise self.refusal(f"has {len(self.data):,} bytes of data, but {name} requires {size}")
        if len(self.accounts) < accounts:
            raise self.refusal(f"has too few accounts: {name} needs {accounts}")

    def account(self, position: int, role: str) -> str:
        """Return an account on which an effect depends. Raise Unreadable if it comes from a lookup table."""
        address = self.accounts[position]
        if address is None:
            raise self.refusal(f"takes {role} from a lookup table, which a vertex can't read: put it in the message")
        return address


class Message(NamedTuple):
    """A message that a validator would accept."""

    signers: tuple[str, ...]  # the first pays the fee
    instructions: tuple[Instruction, ...]
    priority_fee: int  # lamports, from the configuration of format v1


def transaction_id(raw: bytes, signer: str, signature: bytes) -> str:
    """Return a transaction's id, which is its fee payer's signature (64 bytes). Empty text for any other signer."""
    return str(solders.signature.Signature(signature)) if decode(raw).signers[0] == signer else ""


def decode(raw: bytes) -> Message:
    """Return the message of a transaction, from the bytes that are signed. Raise only Unreadable."""
    message = _sanitized(raw)
    keys = [str(key) for key in message.account_keys]
    if len(set(keys)) < len(keys):
        raise Unreadable(f"the transaction lists the account {max(keys, key=keys.count)} more than once")
    compiled = message.instructions
    if len(compiled) > MAX_INSTRUCTIONS:
        raise Unreadable(f"the transaction has {len(compiled)} instructions, but the limit is {MAX_INSTRUCTIONS}")
    listed = dict(enumerate(keys))
    instructions = tuple(
        Instruction(number, keys[each.program_id_index], tuple(map(listed.get, each.accounts)), each.data)
        for number, each in enumerate(compiled, 1)
    )
    priority_fee = message.config.priority_fee if isinstance(message, solders.message.MessageV1) else None
    return Message(tuple(keys[: message.header.num_required_signatures]), instructions, priority_fee or 0)


def _sanitized(raw: bytes) -> "VersionedMessage":
    with _refused_as("the message is neither a Solana transaction (legacy, v0 or v1) nor a readable text"):
        message: VersionedMessage = solders.message.from_bytes_versioned(raw)
        encoded = solders.message.to_bytes_versioned(message)
    if not raw.startswith(encoded):
        raise Unreadable("the transaction's message has an unknown field or an unusual form")
    if len(raw) > len(encoded):
        raise Unreadable("the transaction's message is followed by other bytes: send it alone, without signatures")
    signatures = [solders.signature.Signature.default()] * message.header.num_required_signatures
    size = len(raw) + solders.signature.Signature.LENGTH * len(signatures)
    # Before format v1 the signatures are preceded by their number.
    size, limit = (size, _MAX_SIZE_V1) if raw[0] == _V1 else (size + 1, _MAX_SIZE)
    if size > limit:
        raise Unreadable(
            f"the transaction has {size:,} bytes including signatures, but its format allows only {limit:,}"
        )
    with _refused_as("the transaction's header, indices or configuration are invalid"):
        solders.transaction.VersionedTransaction.populate(message, signatures).sanitize()
    return message


@contextmanager
def _refused_as(fault: str) -> Iterator[None]:
    """Turn every error of solders into Unreadable. A panic in Rust is no Exception, and its class can't be imported."""
    try:
        yield
    except BaseException as error:
        if isinstance(error, Exception) or type(error).__name__ == "PanicException":
            raise Unreadable(fault) from None
        raise
