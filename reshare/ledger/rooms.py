"""The entries that travel through a reshare's room, so that parties which are no peers get them too."""

from contextlib import suppress

import msgspec

from audit.queries import declarations_about
from reshare.ledger import queries
from reshare.ledger.entries import GenerationEvidence, LedgerEntry
from reshare.ledger.intake import take
from reshare.models import Reshare
from vertex.errors import ApiError

_MAX_BYTES = 900_000  # of one message


def messages_for(row: Reshare) -> list[bytes]:
    """Return the declarations about an attempt's old and parked shares, each as a message."""
    gid = bytes(row.gid or b"")
    declared = declarations_about(row.identity_id, gid)
    return [msgspec.msgpack.encode(LedgerEntry(gid, declarations=[declaration])) for declaration in declared]


def inheritance_of(row: Reshare) -> list[bytes]:
    """Return the entries about earlier generations with holdings, which the parties that join must know."""
    if row.old_share_id is None or set(row.new_parties) <= set(row.old_parties):
        return []
    origins = queries.earlier_origins(row)
    messages = (
        msgspec.msgpack.encode(entry) for gid in origins for entry in GenerationEvidence(row.identity_id, gid).entries()
    )
    return [message for message in messages if len(message) <= _MAX_BYTES]


def receive_message(message: bytes) -> bool:
    """Store the entry in another party's message, if it is valid. Return whether it had anything new."""
    with suppress(msgspec.MsgspecError, UnicodeError, RecursionError, ApiError):
        return bool(take([msgspec.msgpack.decode(message[:_MAX_BYTES], type=LedgerEntry)], actor="system"))
    return False
