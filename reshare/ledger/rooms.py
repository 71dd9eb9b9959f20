"""The entries that travel through a reshare's room, so that parties which are no peers get them too."""

from contextlib import suppress

import msgspec

from keys.receipts.receipts import MAX_RECEIPTS
from reshare.ledger import queries
from reshare.ledger.entries import GenerationEvidence, LedgerEntry
from reshare.ledger.intake import take
from reshare.models import Reshare
from vertex.errors import ApiError

_MAX_BYTES = 900_000  # of one message


def messages_for(row: Reshare) -> list[bytes]:
    """Return the ledger's messages for an attempt's room.

    The joiners of an aborted attempt inherit nothing more. Otherwise each of several aborted attempts would send all
    news about the others to its joiners, and keep them from the proofs that end it.
    """
    found = queries.entries_for_room(row)
    has_joiners = row.old_share_id is not None and not set(row.new_parties) <= set(row.old_parties)
    origins = found.earlier_origins if has_joiners and row.state != Reshare.State.ABORTED else []
    return [*_declarations(row, found), *_inheritance(row, origins)]


def _declarations(row: Reshare, found: queries.RoomEntries) -> list[bytes]:
    """Return the declarations about an attempt's old and parked shares, each as a message.

    The destructions of other attempts' shares travel together, so that their number costs the receiver no queries.
    """
    groups, earlier = [[encoded] for encoded in found.declarations], found.destructions
    groups += [earlier[start : start + MAX_RECEIPTS] for start in range(0, len(earlier), MAX_RECEIPTS)]
    return [msgspec.msgpack.encode(LedgerEntry(bytes(row.gid or b""), declarations=group)) for group in groups]


def _inheritance(row: Reshare, origins: list[bytes]) -> list[bytes]:
    """Return the entries about earlier generations with holdings, which the parties that join must know.

    Of the other attempts to replace the same shares, they need only those that have left something.
    """
    messages = (
        msgspec.msgpack.encode(entry)
        for gid in origins
        for entry in GenerationEvidence(row.identity_id, gid).entries(with_cleared=gid != row.gid)
    )
    return [message for message in messages if len(message) <= _MAX_BYTES]


def receive_message(message: bytes) -> bool:
    """Store the entry in another party's message, if it is valid. Return whether it had anything new."""
    with suppress(msgspec.MsgspecError, UnicodeError, RecursionError, ApiError):
        return bool(take([msgspec.msgpack.decode(message[:_MAX_BYTES], type=LedgerEntry)], actor="system"))
    return False
