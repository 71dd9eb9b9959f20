"""Snapshots: everything that one party knows about one generation of shares (`gid`), as input of the commit rule.

They are read from the database, the keystore with its journal, and the receipts.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from uuid import UUID

from keys import clock
from keys.models import KeyShare, ProtocolSession
from keys.receipts import receipts
from keys.shares.erasure import session_keys_left, share_key_exists
from keys.shares.storage import journal_name
from keystore import keystore
from reshare.engine import queries
from reshare.evidence import acceptor_record, other_attempts
from reshare.evidence.counting import attempt_of, converted, counted_receipts, held_rule_receipts, rule_receipts
from reshare.models import Reshare
from reshare.orders import sharing_orders
from reshare.possession.old_quorum import OldQuorum, old_quorum
from reshare.possession.reports import check_own
from reshare.possession.status import NewHolder, new_holders
from reshare.rule import guards
from reshare.rule.table import EnabledTransition, enabled_by_old_quorum, enabled_by_proofs
from reshare.rule.types import (
    Attempt,
    Deadline,
    DeletionState,
    HolderStatus,
    New,
    Old,
    Order,
    OrderKind,
    Receipt,
    RoomRead,
    Run,
)
from reshare.rule.view import View, completed, given_up, unfinished

OLD_STATES = [str(state) for state in Old]
NEW_STATES = frozenset(str(state) for state in New)
RoomReads = Mapping[UUID, RoomRead]  # the rooms that sessions have just tried to read, by the id of the attempt's row


@dataclass(frozen=True)
class Snapshot:
    """The View that the commit rule needs, with the database rows from which it was read.

    `rows` has only the attempts in which this party takes part.
    """

    view: View
    rows: dict[bytes, Reshare]  # the row of each attempt, by its `rid`
    old_share: KeyShare | None
    now: datetime  # time of the database server when the snapshot was taken
    signed: Sequence[receipts.Receipt] = ()  # the receipts of `view` with their bodies, and some that don't count
    has_losses: bool = False  # whether a party of an attempt is recorded as lost
    # The following are by `rid`, and only for attempts in which proofs of possession matter now.
    holders: dict[bytes, list[NewHolder]] = field(default_factory=dict)
    own_checks: dict[bytes, HolderStatus] = field(default_factory=dict)  # results of reading the new share back
    held: Mapping[bytes, Sequence[EnabledTransition]] = field(default_factory=dict)  # the moves that wait for proofs
    stored_holds: Mapping[bytes, tuple[str, bool]] = field(default_factory=dict)  # `Deletion.held` and `is_waiting`
    # The following are only set if an abort depends on the old shares now, or one of them may be lost.
    old_check: HolderStatus | None = None  # the result of reading the old share back
    old_quorums: dict[bytes, OldQuorum] = field(default_factory=dict)
    held_aborts: Mapping[bytes, Sequence[EnabledTransition]] = field(default_factory=dict)  # votes and discards
    messages: dict[bytes, list[bytes]] = field(default_factory=dict)  # for the room, once `advance` has ended

    def awaits_room(self, rid: bytes) -> bool:
        """Return whether an abort or a discard waits only until the attempt's session has read its room."""
        view = replace(self.view, rooms={})
        return any(move.transition.when(view, move.attempt, move.ballot) for move in self.held_aborts.get(rid, ()))

    def shares_without_key(self) -> list[KeyShare]:
        """Return the party's old and new shares, in any state, whose data key the keystore has not found."""
        shares = [row.new_share for rid, row in self.rows.items() if rid not in self.view.new_keys]
        return [share for share in (*shares, None if self.view.old_key else self.old_share) if share is not None]


def take_snapshots(shares: Sequence[tuple[bytes, bytes]], reads: RoomReads | None = None) -> list[Snapshot]:
    """Read everything that the commit rule must know about each party and generation of shares (`gid`).

    Their queries share the round trips to the database.
    """
    attempts = queries.attempts_of_each(shares)
    signed = receipts.find_by_gids(gid for _, gid in shares)
    return [
        _with_evidence(_snapshot(*share, found, held), found, reads or {})
        for share, found, held in zip(shares, attempts, signed, strict=True)
    ]


def _snapshot(identity: bytes, gid: bytes, found: list[queries.FoundAttempt], held: list[receipts.Receipt]) -> Snapshot:
    rows, deletions, now, has_orders = _attempts(found)
    shares = [row.old_share for row in rows.values() if row.old_share is not None]
    # After a restore of the database, the row may describe a time at which this party had no share yet.
    old_share = next((share for share in shares if share.state in OLD_STATES), None)
    if old_share is None and (not rows or any(identity.hex() in row.old_parties for row in rows.values())):
        old_share = queries.share_of(identity, gid, OLD_STATES)
    record = acceptor_record.read(identity, gid)
    parties = {identity, *(bytes.fromhex(party) for row in rows.values() for party in row.old_parties)}
    signed = [receipt for receipt in held if receipt.party in parties or receipt.subject in rows]
    counted = [
        receipt
        for rid, row in rows.items()
        for receipt in rule_receipts(
            row, [signed_receipt for signed_receipt in signed if signed_receipt.subject == rid]
        )
    ]
    others, more = _attempts_without_row(
        [receipt for receipt in signed if receipt.subject not in rows], rows, record.issued
    )
    view = View(
        me=identity,
        gid=gid,
        attempts=(*map(attempt_of, rows.values()), *others),
        acceptor=record,
        old=Old(old_share.state) if old_share else None,
        old_key=old_share is not None and share_key_exists(old_share),
        new={rid: state for rid, row in rows.items() if (state := _new_state(row)) is not None},
        new_keys=frozenset(rid for rid, row in rows.items() if _new_key_exists(identity, row)),
        deletions=deletions,
        receipts=frozenset([*counted, *more]),
        runs={rid: Run(row.run) for rid, row in rows.items() if row.run},
        overdue=frozenset(_overdue(rows.values(), now)),
    )
    # Search for session keys only while they matter, which is when this party would sign DELETED without them.
    attests = record.accepted is not None and any(
        guards.attest(view, attempt, record.accepted) for attempt in view.attempts
    )
    keys_left = attests and old_share is not None and session_keys_left(old_share)
    suspended = frozenset(each.rid for each in found if each.brake)
    view = replace(view, orders=_orders(view, rows, has_orders), suspended=suspended, session_keys_left=keys_left)
    return Snapshot(view, rows, old_share, now, signed, any(attempt.has_losses for attempt in found))


def _with_evidence(snapshot: Snapshot, found: list[queries.FoundAttempt], reads: RoomReads) -> Snapshot:
    """Add what is known about the shares of both generations, and the moves that wait for more."""
    forward, back = enabled_by_proofs(snapshot.view), enabled_by_old_quorum(snapshot.view)
    snapshot = _with_old_quorums(_with_holders(snapshot, found, forward, back), found, is_wanted=bool(back))
    if back:
        snapshot = replace(snapshot, view=replace(snapshot.view, rooms=_unread_rooms(snapshot.rows, reads)))
    held, held_aborts = _held_among(forward, snapshot.view), _held_among(back, snapshot.view)
    stored_holds = {each.rid: (each.held or "", bool(each.is_waiting)) for each in found}
    return replace(snapshot, held=held, held_aborts=held_aborts, stored_holds=stored_holds)


def _unread_rooms(rows: Mapping[bytes, Reshare], reads: RoomReads) -> dict[bytes, RoomRead]:
    sessions = ProtocolSession.objects.filter(reshare__in=list(rows.values()), finished_at=None)
    settling = set(sessions.filter(state=ProtocolSession.State.SETTLING).values_list("id", flat=True))
    rooms = {rid: reads.get(row.id, RoomRead.DUE) for rid, row in rows.items() if row.session_id in settling}
    return {rid: read for rid, read in rooms.items() if read != RoomRead.DONE}


def _held_among(moves: Iterable[EnabledTransition], view: View) -> dict[bytes, list[EnabledTransition]]:
    held: dict[bytes, list[EnabledTransition]] = {}
    for move in moves:
        if move.attempt is not None and not move.transition.when(view, move.attempt, move.ballot):
            held.setdefault(move.attempt.rid, []).append(move)
    return held


def check_old_share(view: View, share: KeyShare | None) -> HolderStatus | None:
    """Read this party's old share back. Return None if it never had one, or has given it up."""
    return None if share is None or given_up(view) else check_own(share)


def _with_old_quorums(snapshot: Snapshot, found: list[queries.FoundAttempt], *, is_wanted: bool) -> Snapshot:
    """Add the losses of old shares. If an abort depends on them (`is_wanted`), read this party's share back first."""
    view, share = snapshot.view, snapshot.old_share
    is_own_gone = share is not None and not view.old_key and not given_up(view)
    has_records = any(attempt.has_old_reports or attempt.has_losses for attempt in found)
    if completed(view) or not (is_wanted or is_own_gone or has_records):
        return snapshot
    own = check_old_share(view, share) if is_wanted or is_own_gone else None
    quorums = {rid: old_quorum(row, snapshot.signed, own=own) for rid, row in snapshot.rows.items()}
    losses = {party for quorum in quorums.values() for party in quorum.lost}
    if share is not None and own != HolderStatus.PROVED and is_wanted:  # also if the keystore can't tell
        losses.add(view.me)
    overrides = {Order(OrderKind.OVERRIDE, rid) for rid, quorum in quorums.items() if quorum.is_overridden}
    view = replace(
        view, old_reads_back=own == HolderStatus.PROVED, old_losses=frozenset(losses), orders=view.orders | overrides
    )
    return replace(snapshot, view=view, old_check=own, old_quorums=quorums)


def _with_holders(
    snapshot: Snapshot,
    found: list[queries.FoundAttempt],
    forward: Sequence[EnabledTransition],
    back: Sequence[EnabledTransition],
) -> Snapshot:
    """Add the new holders' statuses. If a `forward` move depends on them, read this party's new share back first."""
    view = snapshot.view
    proving = {move.attempt.rid for move in forward if move.attempt}
    late = {move.attempt.rid for move in back if move.attempt and move.transition.name == "abort late"}
    for attempt in found:
        row, is_wanted = attempt.row, attempt.rid in proving | late
        if attempt.rid in proving and view.me.hex() in row.new_parties:
            snapshot.own_checks[attempt.rid] = check_own(row.new_share)
        is_own_gone = row.new_share is not None and attempt.rid not in view.new_keys and row.state in Reshare.OPEN
        if row.new_gid and (is_wanted or is_own_gone or attempt.has_proofs or attempt.has_losses or row.wants_proofs):
            counted, own = counted_receipts(row, snapshot.signed), snapshot.own_checks.get(attempt.rid)
            snapshot.holders[attempt.rid] = new_holders(
                row, counted, snapshot.now, own=own, has_records=attempt.has_proofs or attempt.has_losses
            )
    holders = {rid: [each.evidence for each in known] for rid, known in snapshot.holders.items()}
    silent = {
        rid: frozenset(each.party for each in known if each.is_silent and not each.here)
        for rid, known in snapshot.holders.items()
    }
    return replace(snapshot, view=replace(view, holders=holders, silent=silent))


def _attempts(
    found: list[queries.FoundAttempt],
) -> tuple[dict[bytes, Reshare], dict[bytes, DeletionState], datetime, bool]:
    """Return the party's attempts and the states of its rows in the deletion table, both by `rid`.

    Also return the present time, and whether there may be orders about this generation (`SharingOrder`).
    """
    rows = {attempt.rid: attempt.row for attempt in found}
    deletions = {
        attempt.rid: DeletionState(attempt.deletion_state) for attempt in found if attempt.deletion_state is not None
    }
    now, has_orders = (found[0].now, found[0].has_orders) if found else (clock.now(), True)
    return rows, deletions, now, has_orders


def _orders(view: View, rows: dict[bytes, Reshare], has_orders: bool) -> frozenset[Order]:
    """Return all orders that operators, policies and the user have given for these shares.

    An operator gives the order SUPERSEDE to a hung attempt, but the commit rule needs it for the attempt that replaces
    the hung one. So this function gives the order to an attempt if all other open attempts have it.

    A confirmation after a rejection is stored as ERASE, because only the journal knows whether the party has voted. If
    it hasn't, the confirmation replaces the rejection.
    """
    orders = {Order(OrderKind(kind), rid) for rid, row in rows.items() for kind in row.orders}
    for rid in rows.keys() - view.facts.aborted:
        if Order(OrderKind.ERASE, rid) in orders and view.acceptor.vote(rid) is None:
            orders = (orders - {Order(OrderKind.ABORT, rid)}) | {Order(OrderKind.CONFIRM, rid)}
    hanging = {order.rid for order in orders if order.kind == OrderKind.SUPERSEDE}
    orders = {order for order in orders if order.kind != OrderKind.SUPERSEDE}
    for rid in rows:
        if hanging and unfinished(view) - {rid} <= hanging:
            orders.add(Order(OrderKind.SUPERSEDE, rid))
    if not has_orders:
        return frozenset(orders)
    return frozenset(orders) | sharing_orders.read(
        view.me, view.gid, acceptor=view.acceptor, attempts=view.attempts, receipts=view.receipts
    )


def _new_state(row: Reshare) -> New | None:
    """Return the state of the new share that an attempt made, or None if there is no such share.

    A share that the next reshare is already replacing still counts as `active`. A superseded or erased share counts as
    missing.
    """
    state = row.new_share.state if row.new_share is not None else None
    if state == Old.RETIRING:
        return New.ACTIVE
    return New(state) if state in NEW_STATES else None


def _attempts_without_row(
    signed: list[receipts.Receipt], rows: dict[bytes, Reshare], issued: frozenset[Receipt]
) -> tuple[list[Attempt], list[Receipt]]:
    """Return attempts that have no row on this vertex, and the receipts about them that the commit rule needs.

    A row is missing if this party takes no part in the attempt, or if a restored database has lost the row.
    """
    # Skip receipts with k = 0. They belong to the key generation that made these shares, not to a reshare attempt.
    unknown = [receipt for receipt in signed if receipt.k > 0]
    others = (
        other_attempts.attempts_from_preimages(rows.values(), {receipt.subject for receipt in unknown})
        if unknown
        else []
    )
    counted = [receipt for other in others for receipt in held_rule_receipts(bytes(other.rid or b""), other)]
    # This vertex knows some attempts only from receipts. The commit rule needs the promises among these receipts. It
    # also needs this party's own receipts, or else the party would sign them again.
    counted += [receipt for receipt in map(converted, unknown) if receipt.mode is not None or receipt in issued]
    return [attempt_of(other) for other in others], counted


def _new_key_exists(identity: bytes, row: Reshare) -> bool:
    if row.new_share is not None and row.new_share.gid is not None:
        return share_key_exists(row.new_share)
    if row.new_gid is None:
        return False
    return keystore().journal.read(journal_name(identity, bytes(row.new_gid))) is not None


def _overdue(rows: Iterable[Reshare], now: datetime) -> Iterable[tuple[Deadline, bytes]]:
    for row in rows:
        for deadline, seconds in ((Deadline.STORE_BY, row.store_by), (Deadline.VOTE_BY, row.vote_by)):
            if row.began_at and seconds is not None and now > row.began_at + timedelta(seconds=seconds):
                yield deadline, bytes(row.rid or b"")
