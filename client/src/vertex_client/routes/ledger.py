"""Routes about the ledger of old shares and copies."""

from collections.abc import Mapping
from typing import Any

from vertex_client.answers import Decision, KeyLedger, Page, Received
from vertex_client.calls import Call, Route, path, without_none
from vertex_client.decoding import read


class LedgerRoutes:
    """The ledger. Users read that of their own keys."""

    @Route
    def ledger(self, *, limit: int | None = None, after: str | None = None) -> Call[Page[KeyLedger]]:
        """List the keys of which old shares, parked shares or copies remain."""
        query = without_none(limit=limit, after=after)
        return Call("GET", "/ledger", read(Page[KeyLedger]), query=query, idempotent=True)

    @Route
    def key_ledger(self, key_id: str) -> Call[KeyLedger]:
        """Return what could still sign, besides a key's present shares."""
        return Call("GET", path("keys", key_id, "ledger"), read(KeyLedger), idempotent=True)

    @Route
    def ledger_receipts(self, key_id: str) -> Call[dict[str, Any]]:
        """Return a key's file of receipts as JSON, for `send_ledger_receipts` at a vertex that is no peer."""
        return Call("GET", path("keys", key_id, "ledger", "receipts"), read(dict[str, Any]), idempotent=True)

    @Route
    def send_ledger_receipts(self, receipts: Mapping[str, Any]) -> Call[Received]:
        """Send another vertex's file of receipts to this vertex."""
        return Call("POST", "/ledger/receipts", read(Received), dict(receipts), idempotent=True)

    @Route
    def add_drills(self, drills: str) -> Call[Received]:
        """Add the text of custodians' drills of recovery kits (admin)."""
        return Call("POST", "/ledger/drills", read(Received), {"drills": drills}, as_admin=True, idempotent=True)

    @Route
    def state_destroyed(self, holding_id: str, *, reason: str | None = None) -> Call[Decision]:
        """State that this vertex's copies are destroyed (admin, two operators)."""
        body = without_none(reason=reason)
        return Call("POST", path("ledger", holding_id, "destroyed"), read(Decision), body, as_admin=True)

    @Route
    def state_uncopied(self, before: str, *, reason: str | None = None) -> Call[Decision]:
        """State that no copy of the keystore from before this day or time exists (admin, two operators)."""
        body = without_none(before=before, reason=reason)
        return Call("POST", "/ledger/uncopied", read(Decision), body, as_admin=True)

    @Route
    def record_lost(self, holding_id: str, *, reason: str | None = None) -> Call[Decision]:
        """Record another vertex's old share as lost with that vertex (admin, two operators). It still counts."""
        body = without_none(reason=reason)
        return Call("POST", path("ledger", holding_id, "lost"), read(Decision), body, as_admin=True)

    @Route
    def record_holder_lost(self, holder: str, *, reason: str | None = None) -> Call[Decision]:
        """Record the present and old shares of a peer, or of a keygen id, as lost (admin, two operators)."""
        return Call("POST", "/ledger/lost", read(Decision), without_none(holder=holder, reason=reason), as_admin=True)

    @Route
    def record_holder_found(self, holder: str, *, reason: str | None = None) -> Call[Decision]:
        """Take back the record that a peer or a keygen id is lost (admin, two operators)."""
        return Call("POST", "/ledger/found", read(Decision), without_none(holder=holder, reason=reason), as_admin=True)

    @Route
    def record_stolen(self, holding_id: str, *, reason: str | None = None) -> Call[Decision]:
        """Record a share or backup as stolen (admin, two operators). This can't be taken back."""
        body = without_none(reason=reason)
        return Call("POST", path("ledger", holding_id, "stolen"), read(Decision), body, as_admin=True)

    @Route
    def record_holder_stolen(self, holder: str, *, reason: str | None = None) -> Call[Decision]:
        """Record the present and old shares of a vertex, or of a keygen id, as stolen (admin, two operators)."""
        return Call("POST", "/ledger/stolen", read(Decision), without_none(holder=holder, reason=reason), as_admin=True)

    @Route
    def record_refused(self, holding_id: str, *, reason: str | None = None) -> Call[Decision]:
        """Record that another vertex refuses to erase an old share or copy (admin, two operators). It still counts."""
        body = without_none(reason=reason)
        return Call("POST", path("ledger", holding_id, "refused"), read(Decision), body, as_admin=True)

    @Route
    def record_holder_refused(self, holder: str, *, reason: str | None = None) -> Call[Decision]:
        """Record that a peer or a keygen id refuses to erase its old shares and backups (admin, two operators)."""
        body = without_none(holder=holder, reason=reason)
        return Call("POST", "/ledger/refused", read(Decision), body, as_admin=True)
