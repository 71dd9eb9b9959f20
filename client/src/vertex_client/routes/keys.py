"""Routes about rooms, key generation, shares, their receipts, and operations."""

from collections.abc import Sequence

from vertex_client import arguments
from vertex_client.answers import Account, ExportId, KeyShare, NewKey, Operation, Page, Receipts, Received, Room, Scheme
from vertex_client.calls import Call, Route, path, without_none
from vertex_client.decoding import read, read_nothing


class KeyRoutes:
    """Routes for keys, except signing."""

    @Route
    def create_room(self, room_size: int) -> Call[Room]:
        """Create a room for one protocol of `room_size` parties.

        A call that states a `room_size` creates its room itself, so it needs no other call before."""
        return Call("POST", "/create-room", read(Room), {"room_size": room_size}, creates=True)

    @Route
    def create(self, scheme: Scheme, *, name: str | None = None) -> Call[NewKey]:
        """Create the ids of a new share. Key generation needs the `keygen_id` of every party."""
        return Call("GET", path(scheme, "create"), read(NewKey), query=without_none(name=name), creates=True)

    @Route
    def rename_key(self, key_id: str, name: str) -> Call[KeyShare]:
        """Give a key another name, for the people at this vertex's console."""
        return Call("POST", path("keys", key_id, "name"), read(KeyShare), {"name": name}, idempotent=True)

    @Route
    def keygen(
        self,
        scheme: Scheme,
        key_id: str,
        *,
        num_parties: int,
        threshold: int,
        keygen_ids: Sequence[str],
        room_uuid: str,
        room_size: int | None = None,
        relay_address: str | None = None,
    ) -> Call[None]:
        """Generate a key with the other parties, and wait until the share is active. `keygen_ids` names all parties."""
        body = without_none(
            key_id=key_id,
            num_parties=num_parties,
            threshold=threshold,
            keygen_ids=arguments.listed("keygen_ids", keygen_ids),
            room_uuid=room_uuid,
            room_size=room_size,
            relay_address=relay_address,
        )
        return Call("POST", path(scheme, "keygen"), read_nothing, body, creates=True)

    @Route
    def export_id(self, scheme: Scheme, key_id: str) -> Call[ExportId]:
        """Return a share's keygen id, by which the key's other parties know this vertex."""
        return Call("GET", path(scheme, "export-id", key_id), read(ExportId), idempotent=True)

    @Route
    def keys(self, *, limit: int | None = None, after: str | None = None) -> Call[Page[KeyShare]]:
        """List the caller's shares, in order of creation. Admins see all."""
        return Call("GET", "/keys", read(Page[KeyShare]), query=without_none(limit=limit, after=after), idempotent=True)

    @Route
    def key(self, key_id: str) -> Call[KeyShare]:
        """Return a share's state, public key, quorum, predecessor and successors."""
        return Call("GET", path("keys", key_id), read(KeyShare), idempotent=True)

    @Route
    def register_account(self, key_id: str, derivation_path: Sequence[int] | str) -> Call[Account]:
        """Let wallets sign with the Ethereum address at a derivation path of an ECDSA key."""
        body = {"derivation_path": arguments.steps(derivation_path)}
        return Call("POST", path("keys", key_id, "accounts"), read(Account), body, idempotent=True)

    @Route
    def accounts(self, key_id: str, *, limit: int | None = None, after: str | None = None) -> Call[Page[Account]]:
        """List the Ethereum accounts of an ECDSA key: its own address, then the registered paths."""
        query = without_none(limit=limit, after=after)
        return Call("GET", path("keys", key_id, "accounts"), read(Page[Account]), query=query, idempotent=True)

    @Route
    def lift_bans(self, key_id: str, *, reason: str | None = None, statement_hash: str | None = None) -> Call[KeyShare]:
        """Lift a share's bans of cheating parties (admin). A later refresh or reshare can include these parties."""
        body = without_none(reason=reason, statement_hash=statement_hash)
        return Call("POST", path("keys", key_id, "lift-bans"), read(KeyShare), body, as_admin=True)

    @Route
    def key_receipts(self, key_id: str) -> Call[Receipts]:
        """Return the vertex's receipts about a key generation."""
        return Call("GET", path("keys", key_id, "receipts"), read(Receipts), idempotent=True)

    @Route
    def send_key_receipts(self, key_id: str, receipts: Receipts) -> Call[Received]:
        """Send other parties' receipts about a key generation to this vertex.

        The vertex activates its share once it has receipts from all parties."""
        body = {"receipts": list(receipts.receipts), "preimage": receipts.preimage}
        return Call("POST", path("keys", key_id, "receipts"), read(Received), body, idempotent=True)

    @Route
    def delete_key_share(self, scheme: Scheme, key_id: str) -> Call[None]:
        """Erase a share, or vote for its deletion if a reshare is replacing it. Neither can be undone."""
        return Call("DELETE", path(scheme, "delete-key-share", key_id), read_nothing, creates=True)

    @Route
    def operation(self, operation_id: str) -> Call[Operation]:
        """Return the state, result or error of a call that runs a protocol."""
        return Call("GET", path("operations", operation_id), read(Operation), idempotent=True)

    @Route
    def cancel_operation(self, operation_id: str, *, reason: str | None = None) -> Call[Operation]:
        """Cancel a call, unless its room is full. If it is still `pending`, a part has begun and may succeed."""
        body = without_none(reason=reason)
        return Call("POST", path("operations", operation_id, "cancel"), read(Operation), body, idempotent=True)

    @Route
    def operations(self, *, limit: int | None = None, after: str | None = None) -> Call[Page[Operation]]:
        """List the caller's calls that run a protocol. Admins see all."""
        query = without_none(limit=limit, after=after)
        return Call("GET", "/operations", read(Page[Operation]), query=query, idempotent=True)
