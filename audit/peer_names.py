"""The names of peers for the parties that events, errors and answers mention.

`node.apps` registers the directory. A text or value that mentions no party costs no query.
"""

import re
from collections.abc import Collection, Mapping, Sequence
from contextlib import nullcontext
from datetime import datetime
from typing import Any, Protocol

import structlog
from django.db import DatabaseError, connection, transaction

from mpc.identity import encode_keygen_id
from vertex.errors import ApiError

log = structlog.get_logger()
FIELD = "party_names"  # the field of an answer or of an event's data that has names by keygen id
_KEYGEN_ID = re.compile(r"vtx1[0-9a-f]{72}")
_UNNAMED = re.compile(rf"(?<!\(){_KEYGEN_ID.pattern}")
_PARTY = re.compile(r"([0-9a-f]{64})|vtx1([0-9a-f]{64})[0-9a-f]{8}")
_HEX_FIELDS = ("peer", "culprits", "banned")  # the fields in which events have parties in hex


class EndedCard(Protocol):
    """A card that a peer has had. `replaced_by` has the digits of its next card, or None if the peer was removed."""

    name: str
    digits: str
    replaced_by: str | None
    ended_at: datetime


class PartyDirectory(Protocol):
    """The verified knowledge of which vertex holds which party."""

    def holders(self, parties: Collection[bytes]) -> Mapping[bytes, str | None]:
        """Return the peer's name for each party of a peer, and None for each party of this vertex. Make one query."""

    def last_holders(self, parties: Collection[bytes]) -> Mapping[bytes, str]:
        """Return the peer's name for each party of a peer, also if only that peer's former card has proved it."""

    def names(self, parties: Collection[bytes]) -> Mapping[bytes, str | None]:
        """Return `holders`, and a name like "c (removed)" for each other party of a removed peer. Make one query."""

    def learn_signers(self, signers: Mapping[bytes, str]) -> None:
        """Record each unnamed party as that of the peer whose identity key has the given digits, if there is one."""

    def names_by_digits(self) -> Mapping[str, str]:
        """Return the names of all peers, by the digits of their identity keys."""

    def suspended_names(self) -> Collection[str]:
        """Return the names of the peers that operators have suspended."""

    def unreachable_names(self) -> Collection[str]:
        """Return the names of the suspended peers with which not even receipts are exchanged."""

    def former_cards(self) -> Sequence[EndedCard]:
        """Return the cards that operators have replaced or removed."""


_DIRECTORY: list[PartyDirectory] = []  # the one that `register` has got


def register(directory: PartyDirectory) -> None:
    """Set the directory that all functions of this module use."""
    _DIRECTORY[:] = [directory]


def holders_of(ids: Collection[str], *, with_removed: bool = False) -> dict[str, str | None]:
    """Return the peer's name for each party of a peer, and None for each party of this vertex.

    `ids` are keygen ids or parties in hex. Other texts are ignored. `with_removed` adds the names of removed peers,
    which are only for display.
    """
    parties = {text: bytes.fromhex(found[1] or found[2]) for text in ids if (found := _PARTY.fullmatch(text))}
    read = _DIRECTORY[0].names if with_removed else _DIRECTORY[0].holders
    holders = read(set(parties.values())) if parties else {}
    return {text: holders[party] for text, party in parties.items() if party in holders}


def last_holders(parties: Collection[bytes]) -> Mapping[bytes, str]:
    """Return the peer's name for each party of a peer, also if only that peer's former card has proved it."""
    return _DIRECTORY[0].last_holders(parties)


def learn_signers(signers: Mapping[bytes, str]) -> None:
    """Name parties after the peers that have signed their receipts. `signers` has those vertices' digits."""
    _DIRECTORY[0].learn_signers(signers)


def peers_by_digits() -> Mapping[str, str]:
    """Return the names of all peers, by the digits of their identity keys."""
    return _DIRECTORY[0].names_by_digits()


def suspended_peers() -> Collection[str]:
    """Return the names of the peers that operators have suspended."""
    return _DIRECTORY[0].suspended_names()


def unreachable_peers() -> Collection[str]:
    """Return the names of the suspended peers with which not even receipts are exchanged."""
    return _DIRECTORY[0].unreachable_names()


def former_cards() -> Sequence[EndedCard]:
    """Return the cards that operators have replaced or removed."""
    return _DIRECTORY[0].former_cards()


def keygen_ids_in(value: Any) -> set[str]:
    """Return the keygen ids in a text, or anywhere in nested lists and dicts."""
    return set(_KEYGEN_ID.findall(str(value)))


def parties_in(subject: str, data: Mapping[str, Any]) -> set[str]:
    """Return the keygen ids of the parties that an event mentions."""
    values = [data[name] for name in _HEX_FIELDS if name in data]
    texts = [item for value in values for item in (value if isinstance(value, list) else [value])]
    return keygen_ids_in([subject, data, *(as_keygen_id(text) for text in texts if isinstance(text, str))])


def as_keygen_id(text: str) -> str:
    """Return the keygen id of a party in hex. Return any other text as it is."""
    found = _PARTY.fullmatch(text)
    return encode_keygen_id(bytes.fromhex(text)) if found and found[1] else text


def with_party_names(
    subject: str, data: Mapping[str, Any], known: Mapping[str, str | None] | None = None
) -> dict[str, Any]:
    """Return an event's data, with `party_names` if the event mentions a party of a peer."""
    parties = parties_in(subject, data)
    known = _peers_if_readable(parties) if known is None else known
    names = {party: name for party, name in known.items() if party in parties and name is not None}
    return {**data, FIELD: names} if names else dict(data)


def with_peers(text: str, names: Mapping[str, str] | None = None) -> str:
    """Return a text in which each keygen id of a peer's party reads ``beta (vtx1…)``. Idempotent.

    `names` are the peers' names by keygen id, if the caller has them already.
    """
    known = _peers_if_readable(_UNNAMED.findall(text)) if names is None else names
    return _UNNAMED.sub(lambda found: f"{known[found[0]]} ({found[0]})" if found[0] in known else found[0], text)


def name_peers_in(error: ApiError) -> ApiError:
    """Add the peers' names to an error's message, and return the same error."""
    error.message = with_peers(error.message)
    error.args = (error.message,)
    return error


def _peers_if_readable(ids: Collection[str]) -> dict[str, str]:
    """Return the names of the peers that hold these parties. Return no names if the query fails.

    An error or an event must be stored without names too, so a savepoint protects the caller's transaction. The
    savepoint is outside of `try`, because it raises the errors of the caller's delayed statements.
    """
    if not ids:
        return {}
    in_transaction = connection.in_atomic_block
    with transaction.atomic() if in_transaction else nullcontext():
        try:
            return {party: name for party, name in holders_of(ids).items() if name is not None}
        except DatabaseError:
            log.exception("names_of_peers_not_read")
            if in_transaction:
                transaction.set_rollback(True)
    return {}
