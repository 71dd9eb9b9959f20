"""Routes about the vertex's card and its peers."""

from typing import Any

from vertex_input.errors import InputError

from vertex_client.answers import Card, Peer, PeerChange, Peers
from vertex_client.calls import Call, Route, path, without_none
from vertex_client.decoding import read, read_nothing


def _change(data: Any) -> PeerChange:
    if isinstance(data, dict) and data.get("decision_id") is not None:
        return read(PeerChange)(data)
    return PeerChange(read(Peer)(data))


def _path(name: str, *action: str) -> str:
    """Return the path of a peer. Refuse the names with which the path would be that of another route."""
    if not isinstance(name, str) or name.strip() in ("", ".", ".."):
        raise InputError("the peer's name is missing: give one from the list of peers")
    return path("peers", name, *action)


class PeerRoutes:
    """Routes about peers. Users may read them, and only admins may change them."""

    @Route
    def card(self) -> Call[Card]:
        """Return this vertex's card, which the operators of other vertices accept."""
        return Call("GET", "/card", read(Card), idempotent=True)

    @Route
    def peers(self) -> Call[Peers]:
        """List all peers."""
        return Call("GET", "/peers", read(Peers), idempotent=True)

    @Route
    def peer(self, name: str) -> Call[Peer]:
        """Return a peer, with what it can still do. A removed peer has a name such as `c (removed)`."""
        return Call("GET", _path(name), read(Peer), idempotent=True)

    @Route
    def accept_peer(
        self, name: str, card: str, *, digits: str | None = None, replace: bool = False
    ) -> Call[PeerChange]:
        """Accept a card under this name (admin, two operators).

        The vertex refuses a card with other `digits`. Get them from the peer's operators over another channel.
        With `replace`, the card takes the place of the peer with this name, and gets its grants."""
        body = without_none(name=name, card=card, digits=digits, replace=replace or None)
        return Call("POST", "/peers", _change, body, as_admin=True)

    @Route
    def suspend_peer(self, name: str, *, reason: str | None = None) -> Call[Peer]:
        """Suspend a peer (admin). Its open requests end, and the vertex neither asks it nor answers it."""
        return Call(
            "POST", _path(name, "suspend"), read(Peer), without_none(reason=reason), as_admin=True, idempotent=True
        )

    @Route
    def limit_peer(self, name: str, *, reason: str | None = None) -> Call[Peer]:
        """Limit a peer that has left every key to exchanging receipts (admin). Its permissions end."""
        body = without_none(reason=reason)
        return Call("POST", _path(name, "limit"), read(Peer), body, as_admin=True, idempotent=True)

    @Route
    def record_relay_revoked(self, name: str, *, reason: str | None = None) -> Call[Peer]:
        """Record that a company has no API key for this vertex's relays any more (admin). This revokes nothing."""
        body = without_none(reason=reason)
        return Call("POST", _path(name, "relay-revoked"), read(Peer), body, as_admin=True, idempotent=True)

    @Route
    def resume_peer(self, name: str, *, reason: str | None = None, receipts_only: bool = False) -> Call[PeerChange]:
        """End the suspension of a peer, or with `receipts_only` turn it into a limit (admin, two operators)."""
        body = without_none(reason=reason, receipts_only=receipts_only or None)
        return Call("POST", _path(name, "resume"), _change, body, as_admin=True)

    @Route
    def remove_peer(self, name: str, *, despite_keys: bool = False) -> Call[None]:
        """Remove a peer, also from the `callers` of all policies (admin). Its open requests end, and keys stay.

        The vertex refuses to remove a peer that still holds keys, unless you set `despite_keys`."""
        query = {"despite_keys": "true"} if despite_keys else {}
        return Call("DELETE", _path(name), read_nothing, query=query, as_admin=True)
