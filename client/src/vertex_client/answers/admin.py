"""Types of answers to the calls of admins and to health checks."""

from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from vertex_client.answers.common import Page


@dataclass(frozen=True)
class NewApiKey:
    """A user's new API key. `repr` hides it.

    The vertex sends the key only once. If the same call is repeated, `api_key` is None."""

    user_id: str
    api_key: str | None = field(default=None, repr=False)
    expires_at: datetime | None = None


@dataclass(frozen=True)
class User:
    """An API user. `keys` counts all shares, even erased ones. `api_keys` counts only valid API keys."""

    user_id: str
    name: str
    owner: str | None
    keys: int
    api_keys: int
    created_at: datetime
    retired_at: datetime | None = None


@dataclass(frozen=True)
class ApiKey:
    """An API key of a user. The field `api_key` contains only the key's public part."""

    api_key: str
    user_id: str
    created_at: datetime
    last_used_at: datetime | None
    expires_at: datetime | None
    revoked_at: datetime | None


@dataclass(frozen=True)
class KeyLine:
    """A share in the lists of shares that admins can read.

    `key_type` is `Ecdsa`, `Ed25519` or `BIP340`. Before key generation it is `NotInititalizedYet` (with this spelling).
    """

    key_id: str
    key_type: str
    state: str
    public_key: str | None


@dataclass(frozen=True)
class KeysByUser:
    """All shares at a vertex, by user id."""

    keys_by_user: dict[str, tuple[KeyLine, ...]]


@dataclass(frozen=True)
class UserKeys:
    """The shares of a user."""

    keys: tuple[KeyLine, ...]


@dataclass(frozen=True)
class Event:
    """An event of the log. `hash` covers the event and `previous`, the hash of the event before it."""

    seq: int
    time: datetime
    action: str
    actor: str
    subject: str
    data: Any
    previous: str
    hash: str


@dataclass(frozen=True)
class Segment:
    """A file to which the vertex has moved old events. `last` is the number of the newest event in it.

    `hash` is the hash of that event, and `sha256` the hash of the file."""

    last: int
    hash: str
    file: str
    sha256: str


@dataclass(frozen=True)
class EventPage(Page[Event]):
    """A page of the event log. The vertex moves old events to files. `sealed` describes the latest such file. It is
    None if no events were moved."""

    results: tuple[Event, ...]
    sealed: Segment | None = None


@dataclass(frozen=True)
class Head:
    """The number and hash of the newest event, signed by the vertex's ES256 key (ECDSA P-256, SHA-256, DER)."""

    seq: int
    hash: str
    time: datetime
    statement: str
    signature: str


@dataclass(frozen=True)
class Health:
    """The answer of a health check."""

    status: str


@dataclass(frozen=True)
class Version:
    """The version of the vertex's software and protocol, and the lowest relay API version that it needs."""

    version: str
    protocol_version: int | None = None
    relay_api_version: int | None = None
