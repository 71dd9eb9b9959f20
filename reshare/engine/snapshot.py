"""Snapshots: everything that one party knows about one generation of shares (`gid`), as input of the commit rule.

They are read from the database, the keystore with its journal, and the receipts.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence, Set
from dataclasses import dataclass, field, replace
from datetime import datetime

from keys import clock
from keys.models import KeyShare
from keys.receipts import receipts
from keys.shares.erasure import session_keys_left, share_key_exists
from keys.shares.storage import journal_name
from keystore import keystore
from mpc.reshare import verify_hellos
from reshare.engine import queries
from reshare.engine.missing_shares import is_given_up
from reshare.evidence import acceptor_record, other_attempts
from reshare.evidence.counting import attempt_of, converted, rule_receipts
from reshare.evidence.queries import living_shares_of
from reshare.models import Reshare
from reshare.orders import sharing_orders
from reshare.possession.old_quorum import OldQuorum, old_quorum, records_of_old
from reshare.possession.quorums import Quorum, passed_deadlines
from reshare.possession.reports import check_own
from reshare.possession.status import Records, ShareCheck, ShareHolder, holders_of, records_of_new
from reshare.rule import guards
from reshare.rule.table import EnabledTransition, enabled_by_old_quorum, enabled_by_proofs
from reshare.rule.types import (
    Acceptor,
    Attempt,
    DeletionState,
    HolderStatus,
    New,
    Old,
    Order,
    OrderKind,
    Receipt,
    Run,
)
from reshare.rule.view import View, completed, given_up, unfinished

OLD_STATES = [str(state) for state in Old]
NEW_STATES = frozenset(str(state) for state in New)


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
    has_losses: bool = False  # whether a party of an attempt is recorded as lost, robbed or refusing
    closed: Set[bytes] = frozenset()  # the aborted attempts that have left nothing, and whose rows are up to date
    checks: dict[bytes, dict[bytes, ShareCheck]] = field(default_factory=dict)  # of read-backs, by `gid` and party
    # The following are by `rid`, and only for attempts in which the new holders' proofs matter now.
    holders: dict[bytes, list[ShareHolder]] = field(default_factory=dict)
    records: dict[bytes, Records] = field(default_factory=dict)  # from which `holders` were computed
    unread: set[bytes] = field(default_factory=set)  # the attempts that only `read_new_holders` adds to both
    held: Mapping[bytes, Sequence[EnabledTransition]] = field(default_factory=dict)  # the moves that wait for proofs
    stored_holds: Mapping[bytes, tuple[str, bool]] = field(default_factory=dict)  # `Deletion.held` and `is_waiting`
    # The following are only set if somebody needs the old holders' proofs now, or one of their shares may be lost.
    old_quorums: dict[bytes, OldQuorum] = field(default_factory=dict)
    held_aborts: Mapping[bytes, Sequence[EnabledTransition]] = field(default_factory=dict)  # votes and discards
    messages: dict[bytes, list[bytes]] = field(default_factory=dict)  # for the room, once `advance` has ended
    unposted: set[bytes] = field(default_factory=set)  # the attempts with new `messages`

    def quorum(self, rid: bytes, *, is_old: bool) -> Quorum:
        """Return the old or the new quorum of an attempt."""
        is_aborted, agreed = rid in self.view.facts.aborted, self.view.ordered(OrderKind.AGREE)
        return Quorum.of(self.rows[rid], self.now, is_old=is_old, is_aborted=is_aborted, agreed=agreed)

    def new_holders(self, rid: bytes, records: Records) -> list[ShareHolder]:
        """Return the status of an attempt's new holders."""
        quorum = self.quorum(rid, is_old=False)
        return holders_of(quorum, self.signed, records, self.now, self.checks.get(quorum.gid, {}))

    def read_new_holders(self) -> None:
        """Add the new holders on which no step depends. Alarms and the exchange of proofs need them."""
        for rid in self.unread:
            self.records[rid] = records_of_new(self.rows[rid], has_losses=self.has_losses)
            self.holders[rid] = self.new_holders(rid, self.records[rid])
        self.unread.clear()

    def read_old_quorums(self) -> None:
        """Set `old_quorums` from the database and from `checks`."""
        gid = self.view.gid
        records, checks = records_of_old([gid], has_losses=self.has_losses)[gid], self.checks.get(gid, {})
        for rid in self.rows:
            self.old_quorums[rid] = old_quorum(self.quorum(rid, is_old=True), self.signed, records, self.now, checks)

    def check_old_share(self) -> HolderStatus | None:
        """Read this party's old share back, unless that is done. Return None if it has none, or has given it up."""
        if self.old_share is None or given_up(self.view):
            return None
        checks = self.checks.setdefault(self.view.gid, {})
        if self.view.me not in checks:
            checks[self.view.me] = ShareCheck(self.old_share, check_own(self.old_share))
        return checks[self.view.me].status

    def shares_without_key(self) -> list[KeyShare]:
        """Return the party's old and new shares, in any state, whose data key the keystore has not found."""
        shares = [row.new_share for rid, row in self.rows.items() if rid not in self.view.new_keys]
        return [share for share in (*shares, None if self.view.old_key else self.old_share) if share is not None]


def take_snapshots(shares: Sequence[tuple[bytes, bytes]]) -> list[Snapshot]:
    """Read everything that the commit rule must know about each party and generation of shares (`gid`).

    They share the queries for attempts and receipts.
    """
    attempts = queries.attempts_of_each(shares)
    signed = receipts.find_by_gids(gid for _, gid in shares)
    return [
        _with_evidence(_snapshot(*share, found, held), found)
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
    # Skip receipts with k = 0. They belong to the key generation that made these shares, not to a reshare attempt.
    unknown = [receipt for receipt in signed if receipt.subject not in rows and receipt.k > 0]
    others, more = _attempts_without_row(unknown, held, rows, record.issued)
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
        named_dealer=frozenset(rid for rid, row in rows.items() if _has_failed_as_dealer(identity, row, record)),
        overdue=frozenset((deadline, rid) for rid, row in rows.items() for deadline in passed_deadlines(row, now)),
    )
    # Search for session keys only while they matter, which is when this party would sign DELETED without them.
    attests = record.accepted is not None and any(
        guards.attest(view, attempt, record.accepted) for attempt in view.attempts
    )
    keys_left = attests and old_share is not None and session_keys_left(old_share)
    suspended = frozenset(each.rid for each in found if each.brake)
    view = replace(view, orders=_orders(view, rows, has_orders), suspended=suspended, session_keys_left=keys_left)
    closed = frozenset() if unknown else _closed(view, found, signed)  # an unknown attempt's alarms need a row
    return Snapshot(view, rows, old_share, now, signed, any(attempt.has_losses for attempt in found), closed)


def _closed(view: View, found: list[queries.FoundAttempt], signed: list[receipts.Receipt]) -> frozenset[bytes]:
    """Return the aborted attempts whose status nothing can have changed. The commit rule still sees all of them."""
    if view.acceptor.restored or view.facts.conflicted:
        return frozenset()
    counts = Counter(receipt.subject for receipt in signed)

    def is_closed(attempt: queries.FoundAttempt) -> bool:
        rid, row = attempt.rid, attempt.row
        has_ended = row.state == Reshare.State.ABORTED and row.ended_at is not None and row.lost_at is None
        is_current = row.receipts_applied == counts[rid] and not (row.alarms or row.conflicts or row.wants_proofs)
        has_shares = attempt.has_holdings or rid in view.new_keys or guards.waiting(view, attempt_of(row))
        return has_ended and is_current and not has_shares and not (attempt.has_losses and row.old_share is None)

    return frozenset(attempt.rid for attempt in found if is_closed(attempt)) & view.facts.aborted - view.facts.committed


def _with_evidence(snapshot: Snapshot, found: list[queries.FoundAttempt]) -> Snapshot:
    """Add what is known about the shares of both generations, and the moves that wait for more."""
    forward, back = enabled_by_proofs(snapshot.view), enabled_by_old_quorum(snapshot.view)
    snapshot = _with_old_holders(_with_new_holders(snapshot, found, forward), found, is_wanted=bool(back))
    held, held_aborts = _held_among(forward, snapshot.view), _held_among(back, snapshot.view)
    stored_holds = {each.rid: (each.held or "", bool(each.is_waiting)) for each in found}
    return replace(snapshot, held=held, held_aborts=held_aborts, stored_holds=stored_holds)


def _held_among(moves: Iterable[EnabledTransition], view: View) -> dict[bytes, list[EnabledTransition]]:
    held: dict[bytes, list[EnabledTransition]] = {}
    for move in moves:
        if move.attempt is not None and not move.transition.when(view, move.attempt, move.ballot):
            held.setdefault(move.attempt.rid, []).append(move)
    return held


def _with_old_holders(snapshot: Snapshot, found: list[queries.FoundAttempt], *, is_wanted: bool) -> Snapshot:
    """Add the old holders' statuses. If a move depends on them (`is_wanted`), read this vertex's shares back first."""
    view = snapshot.view
    is_own_gone = snapshot.old_share is not None and not view.old_key and not given_up(view)
    has_records = any(each.has_old_proofs or each.has_losses or each.row.override for each in found)
    if not found or completed(view) or not (is_wanted or is_own_gone or has_records):
        return snapshot
    own = snapshot.check_old_share() if is_wanted or is_own_gone else None
    if is_wanted:
        _check_other_parties(snapshot, view.gid, map(bytes.fromhex, found[0].row.old_parties))
    snapshot.read_old_quorums()
    # An earlier read-back of the own share may be stored, but only the one that was just made counts.
    unread = set() if own == HolderStatus.PROVED else {view.me}
    proved = {rid: old.proved - unread for rid, old in snapshot.old_quorums.items()}
    overrides = {
        Order(OrderKind.OVERRIDE, rid) for rid, old in snapshot.old_quorums.items() if old.permits_override(proved[rid])
    }
    view = replace(view, old_reads_back=own == HolderStatus.PROVED, proved_old=proved, orders=view.orders | overrides)
    return replace(snapshot, view=view)


def _with_new_holders(
    snapshot: Snapshot, found: list[queries.FoundAttempt], forward: Sequence[EnabledTransition]
) -> Snapshot:
    """Add the new holders' statuses if a `forward` move depends on them. Read this vertex's shares back first."""
    view, proving = snapshot.view, {move.attempt.rid for move in forward if move.attempt}
    for attempt in found:
        row, is_wanted, has_records = attempt.row, attempt.rid in proving, attempt.has_proofs or attempt.has_losses
        is_own_gone = row.new_share is not None and attempt.rid not in view.new_keys and row.state in Reshare.OPEN
        if attempt.rid in snapshot.closed and not is_wanted:
            continue
        if row.new_gid is None or not (is_wanted or is_own_gone or has_records or row.wants_proofs):
            continue
        if not is_wanted:
            snapshot.unread.add(attempt.rid)
            continue
        gid = bytes(row.new_gid)
        records = records_of_new(row, has_losses=attempt.has_losses) if has_records else Records()
        if view.me.hex() in row.new_parties:
            snapshot.checks[gid] = {view.me: ShareCheck(row.new_share, check_own(row.new_share))}
        holders = snapshot.new_holders(attempt.rid, records)
        if _check_other_parties(snapshot, gid, (each.party for each in holders if not each.evidence.passes)):
            holders = snapshot.new_holders(attempt.rid, records)
        snapshot.holders[attempt.rid], snapshot.records[attempt.rid] = holders, records
    evidence = {rid: [each.evidence for each in known] for rid, known in snapshot.holders.items()}
    return replace(snapshot, view=replace(view, holders=evidence))


def _check_other_parties(snapshot: Snapshot, gid: bytes, parties: Iterable[bytes]) -> bool:
    """Read back the shares that these parties have on this vertex, instead of asking. Return whether there are any."""
    if not (others := set(parties) - {snapshot.view.me}):
        return False
    checks = snapshot.checks.setdefault(gid, {})
    for share in living_shares_of(gid, others):
        if not is_given_up(share) and (status := check_own(share)) != HolderStatus.SILENT:
            checks[bytes(share.identity.public)] = ShareCheck(share, status)
    return not others.isdisjoint(checks)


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


def _has_failed_as_dealer(identity: bytes, row: Reshare, record: Acceptor) -> bool:
    """Return whether a party had to deal in an attempt that has failed here. That matters only until it has voted."""
    if row.run != Reshare.Run.FAILED or record.vote(bytes(row.rid or b"")) is not None or row.hellos is None:
        return False
    return identity in verify_hellos(bytes(row.hellos)).dealers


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
    unknown: list[receipts.Receipt],
    held: list[receipts.Receipt],
    rows: dict[bytes, Reshare],
    issued: frozenset[Receipt],
) -> tuple[list[Attempt], list[Receipt]]:
    """Return attempts that have no row on this vertex, and the receipts about them that the commit rule needs.

    A row is missing if this party takes no part in the attempt, or if a restored database has lost the row.
    `unknown` are the old parties' receipts about such attempts, and `held` all receipts about the generation.
    """
    others = (
        other_attempts.attempts_from_preimages(rows.values(), {receipt.subject for receipt in unknown})
        if unknown
        else []
    )
    counted = [
        receipt for other in others for receipt in rule_receipts(other, (x for x in held if x.subject == other.rid))
    ]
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
