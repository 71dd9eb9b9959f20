"""Routes that change a key's quorum: start, follow and decide a reshare."""

from collections.abc import Sequence
from typing import Any, Literal, NotRequired, TypedDict, Unpack

from vertex_client import arguments
from vertex_client.answers import (
    Decision,
    KeyId,
    Move,
    MoveLine,
    Page,
    PartyList,
    Receipts,
    Received,
    Report,
    Reshare,
    ReshareLine,
    Scheme,
)
from vertex_client.calls import Call, Route, path, without_none
from vertex_client.decoding import read

OperatorDecision = Literal["supersede", "carry", "agree", "discard"]


class Participation(TypedDict):
    """The fields that all parties of a reshare send. `keygen_ids` names the new quorum."""

    keygen_ids: Sequence[str]
    new_threshold: int
    room_uuid: str
    room_size: NotRequired[int | None]
    deletions_required: NotRequired[int | None]
    relay_address: NotRequired[str | None]


class WantedKey(TypedDict):
    """A key to move, and its new quorum. A vertex that joins the quorum needs the other fields too."""

    key_id: str
    keygen_ids: Sequence[str]
    new_threshold: int
    old_keygen_ids: NotRequired[Sequence[str]]
    old_threshold: NotRequired[int]
    public_key: NotRequired[str]
    policies: NotRequired[Sequence[dict[str, Any]]]
    kits: NotRequired[Sequence[str]]
    restored: NotRequired[bool]


def _take_part(scheme: Scheme, role: str, key_id: str, keygen_ids: Sequence[str], **fields: Any) -> Call[KeyId]:
    body = without_none(key_id=key_id, keygen_ids=arguments.listed("keygen_ids", keygen_ids), **fields)
    return Call("POST", path(scheme, "reshare", role), read(KeyId), body, creates=True)


def _vote(reshare_id: str, word: str, **fields: Any) -> Call[Reshare]:
    return Call("POST", path("reshares", reshare_id, word), read(Reshare), without_none(**fields), as_admin=True)


class ReshareRoutes:
    """Routes for reshares. `reshare_id` is a reshare's id at this vertex, or its `rid`, which all vertices share."""

    @Route
    def approve_reshare(
        self,
        key_id: str,
        *,
        keygen_ids: Sequence[str],
        new_threshold: int,
        reason: str | None = None,
        statement_hash: str | None = None,
    ) -> Call[Decision]:
        """Approve a key's new quorum before its user requests the reshare in a room (admin).

        `keygen_ids` is the whole new quorum. If two operators must decide, this only proposes it."""
        quorum = {"keygen_ids": arguments.listed("keygen_ids", keygen_ids), "new_threshold": new_threshold}
        body = without_none(**quorum, reason=reason, statement_hash=statement_hash)
        return Call("POST", path("keys", key_id, "approve-reshare"), read(Decision), body, as_admin=True)

    @Route
    def reshare_existing(self, scheme: Scheme, key_id: str, **part: Unpack[Participation]) -> Call[KeyId]:
        """Take part in a reshare as a party that stays in the quorum. Returns the id of the new share.

        Operators must have approved the new quorum, unless the key's policies allow reshares. The new share can't sign
        until the reshare is complete."""
        return _take_part(scheme, "existing-party", key_id, **part)

    @Route
    def reshare_departing(self, scheme: Scheme, key_id: str, **part: Unpack[Participation]) -> Call[KeyId]:
        """Take part in a reshare as a party that leaves the quorum. Returns the id of the old share."""
        return _take_part(scheme, "departing-party", key_id, **part)

    @Route
    def reshare_joining(
        self,
        scheme: Scheme,
        key_id: str,
        *,
        old_threshold: int | None = None,
        expected_pubkey: str | None = None,
        kits: Sequence[str] = (),
        **part: Unpack[Participation],
    ) -> Call[KeyId]:
        """Take part in a reshare as a party that joins the quorum. Call `create` first to get a `key_id`.

        The call fails if the key's threshold is not `old_threshold`, or its public key is not `expected_pubkey`.
        Outside of a move, it also fails if the key has a recovery kit whose id is not in `kits`."""
        named = arguments.listed("kits", kits) or None
        return _take_part(
            scheme,
            "new-party",
            key_id,
            old_threshold=old_threshold,
            expected_pubkey=expected_pubkey,
            kits=named,
            **part,
        )

    @Route
    def refresh(
        self,
        scheme: Scheme,
        key_id: str,
        *,
        room_uuid: str,
        room_size: int | None = None,
        relay_address: str | None = None,
    ) -> Call[KeyId]:
        """Make new shares for the same quorum. Returns this vertex's new share."""
        body = without_none(key_id=key_id, room_uuid=room_uuid, room_size=room_size, relay_address=relay_address)
        return Call("POST", path(scheme, "refresh"), read(KeyId), body, creates=True)

    @Route
    def reshares(
        self,
        *,
        key_id: str | None = None,
        state: str | None = None,
        rid: str | None = None,
        limit: int | None = None,
        after: str | None = None,
    ) -> Call[Page[ReshareLine]]:
        """List the caller's reshares, in order of creation. Admins see all.

        `key_id` is an old share, a new share or a public key.
        """
        query = without_none(key_id=key_id, state=state, rid=rid, limit=limit, after=after)
        return Call("GET", "/reshares", read(Page[ReshareLine]), query=query, idempotent=True)

    @Route
    def reshare(self, reshare_id: str) -> Call[Reshare]:
        """Return the progress of a reshare, with the steps of each party."""
        return Call("GET", path("reshares", reshare_id), read(Reshare), idempotent=True)

    @Route
    def confirm_deletion(
        self,
        reshare_id: str,
        *,
        reason: str | None = None,
        exports_destroyed: bool | None = None,
        statement_hash: str | None = None,
    ) -> Call[Reshare]:
        """Confirm the deletion of this vertex's old share (admin). This can't be undone."""
        return _vote(
            reshare_id,
            "confirm-deletion",
            reason=reason,
            exports_destroyed=exports_destroyed,
            statement_hash=statement_hash,
        )

    @Route
    def abort(self, reshare_id: str, *, reason: str | None = None) -> Call[Reshare]:
        """Vote against a reshare (admin)."""
        return _vote(reshare_id, "abort", reason=reason)

    @Route
    def decide(
        self,
        reshare_id: str,
        decision: OperatorDecision,
        *,
        reason: str | None = None,
        statement_hash: str | None = None,
    ) -> Call[Reshare]:
        """Decide about a reshare that makes no progress (admin). `Reshare.decisions` lists the possible decisions."""
        return _vote(reshare_id, decision, reason=reason, statement_hash=statement_hash)

    @Route
    def waive(
        self,
        reshare_id: str,
        *,
        checked_with_holders: bool,
        reason: str | None = None,
        statement_hash: str | None = None,
    ) -> Call[Reshare]:
        """Stop waiting for the new holders that are lost or don't respond (admin). A mistake can lose the key.

        `checked_with_holders` must be True. It states that you have asked them whether they still have their shares."""
        return _vote(
            reshare_id, "waive", checked_with_holders=checked_with_holders, reason=reason, statement_hash=statement_hash
        )

    @Route
    def override(
        self, reshare_id: str, *, accept_key_loss: bool, reason: str | None = None, statement_hash: str | None = None
    ) -> Call[Reshare]:
        """Allow an abort or a discard although the old shares may not be enough to sign (admin).

        `accept_key_loss` must be True, because this can lose the key."""
        return _vote(
            reshare_id, "override", accept_key_loss=accept_key_loss, reason=reason, statement_hash=statement_hash
        )

    @Route
    def reshare_receipts(self, reshare_id: str) -> Call[Receipts]:
        """Return the vertex's receipts about a reshare."""
        return Call("GET", path("reshares", reshare_id, "receipts"), read(Receipts), idempotent=True)

    @Route
    def send_reshare_receipts(self, reshare_id: str, receipts: Receipts) -> Call[Received]:
        """Send other vertices' receipts about a reshare to this vertex."""
        body = {"receipts": list(receipts.receipts), "preimage": receipts.preimage}
        return Call("POST", path("reshares", reshare_id, "receipts"), read(Received), body, idempotent=True)

    @Route
    def party_list(self, key_ids: Sequence[str]) -> Call[PartyList]:
        """Return the vertex's signed list of its parties of these keys, for the other vertices of a move."""
        return Call(
            "POST", "/party-list", read(PartyList), {"key_ids": arguments.listed("key_ids", key_ids)}, creates=True
        )

    @Route
    def ask_move(self, keys: Sequence[WantedKey], party_lists: Sequence[str] = ()) -> Call[Move]:
        """Ask the vertex's operators to let many keys move, in one decision. Then reshare each key as usual."""
        body = {"keys": arguments.listed("keys", keys), "party_lists": arguments.listed("party_lists", party_lists)}
        return Call("POST", "/moves", read(Move), body, creates=True)

    @Route
    def moves(self, *, limit: int | None = None, after: str | None = None) -> Call[Page[MoveLine]]:
        """List the caller's moves, in order of creation. Admins see all."""
        return Call(
            "GET", "/moves", read(Page[MoveLine]), query=without_none(limit=limit, after=after), idempotent=True
        )

    @Route
    def move(self, move_id: str) -> Call[Move]:
        """Return the progress of a move."""
        return Call("GET", path("moves", move_id), read(Move), idempotent=True)

    @Route
    def report(
        self,
        *,
        move_id: str | None = None,
        key_id: str | None = None,
        start: str | None = None,
        until: str | None = None,
    ) -> Call[Report]:
        """Return the report for auditors, and its proof. With an admin token, it covers all users' keys.

        `start` and `until` are days or times in UTC, such as `2026-01-31`. Both are included."""
        query = without_none(move_id=move_id, key_id=key_id, until=until, **{"from": start})
        return Call("GET", "/report", read(Report), query=query, as_admin=True, idempotent=True)

    @Route
    def approve_move(
        self,
        move_id: str,
        *,
        reason: str | None = None,
        exports_destroyed: bool | None = None,
        statement_hash: str | None = None,
        accept_kit_risk: bool | None = None,
    ) -> Call[Move]:
        """Let the keys of a move go, or continue a paused move (admin)."""
        body = without_none(reason=reason, exports_destroyed=exports_destroyed, statement_hash=statement_hash)
        body |= without_none(accept_kit_risk=accept_kit_risk)
        return Call("POST", path("moves", move_id, "approve"), read(Move), body, as_admin=True)

    @Route
    def pause_move(self, move_id: str) -> Call[Move]:
        """Pause a move (admin). Reshares that are committed go on."""
        return Call("POST", path("moves", move_id, "pause"), read(Move), {}, as_admin=True)
