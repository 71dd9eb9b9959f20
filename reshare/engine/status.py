"""Status of each reshare attempt, as people see it: state, times, alarms and deletion table."""

from collections.abc import Mapping
from typing import Any

import structlog
from django.db import transaction

from audit import services as audit
from mpc.identity import encode_keygen_id
from reshare import webhook_events
from reshare.engine import deletions, queries
from reshare.engine.alarms import alarms_of
from reshare.engine.holdings import awaits_failures, declare_if_unerased, has_parked_shares, update_holdings
from reshare.engine.losses import Losses, losses_of, report_change
from reshare.engine.snapshot import Snapshot
from reshare.engine.suspension import update_suspension
from reshare.engine.unsigned_receipts import awaits_agreement, expected_in, unsigned_parties
from reshare.history.events import NewSteps, record_steps, unlogged_steps
from reshare.models import Reshare
from reshare.orders import attempt_orders, moves
from reshare.rule.facts import conflicts
from reshare.rule.types import Attempt, DeletionState, Kind
from reshare.rule.view import View

log = structlog.get_logger()
State = Reshare.State
_PROOFS = 100  # maximum number of contradictions that one audit event lists


def state_of(row: Reshare, attempt: Attempt, view: View) -> Reshare.State:
    """Return the state that an attempt has reached, according to the receipts on this vertex."""
    facts, rid = view.facts, attempt.rid
    if rid in facts.completed:
        return State.CLEAN if deleted_by(attempt, view) >= set(attempt.old) and not view.old_key else State.COMPLETE
    if rid in facts.aborted:
        return State.ABORTED
    if facts.completed:
        return State.SUPERSEDED
    if rid in facts.committed:
        return State.COMMITTED
    return State.RUNNING if row.run == Reshare.Run.HELLO else State.VOTING


def _record_conflicts(snapshot: Snapshot) -> None:
    """Record which parties have signed receipts that contradict each other.

    For each party and each kind of contradiction, record one pair of receipts as proof.
    """
    found: dict[bytes, dict[tuple[str, ...], list[Any]]] = {}
    for conflict in conflicts(snapshot.view.attempts, snapshot.view.receipts) if snapshot.view.facts.conflicted else ():
        party, pair = encode_keygen_id(conflict.party), sorted([conflict.first, conflict.second], key=repr)
        proof = [party, *([str(receipt.kind), receipt.k, receipt.rid.hex()] for receipt in pair)]
        for rid in {receipt.rid for receipt in pair}:
            found.setdefault(rid, {}).setdefault((party, *(str(receipt.kind) for receipt in pair)), proof)
    for rid, row in snapshot.rows.items():
        # Replace the stored conflicts, because a later receipt can show that two receipts don't contradict each other.
        proofs = sorted(found.get(rid, {}).items())
        named = [list(faces) for faces, _ in proofs]
        if named == row.conflicts:
            continue
        with transaction.atomic():
            Reshare.objects.filter(id=row.id).update(conflicts=named)
            log.error("receipts_conflict", reshare=str(row.id), conflicts=named)
            data = {"conflicts": [proof for _, proof in proofs[:_PROOFS]], "number": len(proofs)}
            audit.record(action="receipts.conflict", actor="system", subject=str(row.id), data=data)


def deleted_by(attempt: Attempt, view: View) -> set[bytes]:
    """Return the old parties that have signed DELETED for this attempt, under any ballot."""
    return {
        receipt.party
        for receipt in view.receipts
        if receipt.kind == Kind.DELETED and receipt.rid == attempt.rid and receipt.digest == attempt.digest
    }


def _is_over(state: Reshare.State, attempt: Attempt, view: View, losses: Losses) -> bool:
    """Return whether this attempt is over, so that this party needs no further receipt about it.

    A complete one is over only when each new party has signed COMPLETED, or is lost. An aborted one can also end by
    `_update_end_of_abort`.
    """
    if state == State.ABORTED:
        return losses.is_final or bool(view.facts.completed)
    if state == State.CLEAN or losses.is_final:
        signers = {r.party for r in view.receipts if r.kind == Kind.COMPLETED and r.rid == attempt.rid}
        return signers | losses.parties >= set(attempt.new)
    return state == State.SUPERSEDED


def _update_end_of_abort(row: Reshare, snapshot: Snapshot) -> None:
    """End an aborted attempt once the ledger shows that no new share is left, so that nobody needs proofs for it.

    Call this after the holdings are updated.
    """
    is_over = not has_parked_shares(row) and not awaits_failures(row, snapshot)
    if is_over != (row.ended_at is not None):
        row.ended_at = snapshot.now if is_over else None
        Reshare.objects.filter(id=row.id).update(ended_at=row.ended_at)


def missing_receipts(attempt: Attempt, view: View) -> int:
    """Return how many receipts must arrive before the attempt can reach its next state."""
    facts, rid = view.facts, attempt.rid

    def count(kind: Kind) -> int:
        return len({receipt.party for receipt in view.receipts if receipt.kind == kind and receipt.rid == rid})

    if rid in facts.completed:
        return len(attempt.old) - count(Kind.DELETED) + len(attempt.new) - count(Kind.COMPLETED)
    if rid in facts.committed:
        return attempt.d - count(Kind.DELETED)
    if rid in facts.stored:
        return attempt.d - count(Kind.CONFIRMED)
    return len(attempt.new) - count(Kind.STORED)


def awaits_decision(row: Reshare, view: View) -> bool:
    """Return whether all new shares of an attempt are stored, and nobody has decided about this party's old share."""
    rid = bytes(row.rid or b"")
    undecided = row.old_share is not None and view.deletions.get(rid) in (None, DeletionState.PENDING)
    return undecided and rid in view.facts.stored and row.state == State.VOTING


def update_status(snapshot: Snapshot) -> list[Reshare]:
    """Store the state, times, conflicts, alarms and deletion table of each attempt in which this party takes part.

    Set state, times and alarms in the snapshot's rows too.
    This also suspends the shares of a restored keystore. Return the attempts for `confirm_deletions`: those that are
    ready for a decision, and those that have just left their place in a move to another key.
    """
    waiting = []
    _record_conflicts(snapshot)
    update_suspension(snapshot)
    if snapshot.rows:
        declare_if_unerased(snapshot)
    for attempt in snapshot.view.attempts:
        row = snapshot.rows.get(attempt.rid)
        if row is None or attempt.rid in snapshot.closed:
            continue
        state = state_of(row, attempt, snapshot.view)
        has_ended = row.state in Reshare.OPEN and state not in Reshare.OPEN
        now = snapshot.now
        changes: dict[str, Any] = {} if state == row.state else {"state": state}
        losses = losses_of(row, state, set(attempt.old) - deleted_by(attempt, snapshot.view), snapshot)
        reached = {
            "committed_at": attempt.rid in snapshot.view.facts.committed,
            "completed_at": attempt.rid in snapshot.view.facts.completed,
            "clean_at": state == State.CLEAN,
            "lost_at": losses.is_final,
            "ended_at": _is_over(state, attempt, snapshot.view, losses) and not awaits_failures(row, snapshot),
        }
        changes |= {field: now for field, holds in reached.items() if holds and getattr(row, field) is None}
        if (row.lost_at is not None and not losses.is_final) or row.state == State.ABORTED != state:
            changes |= {field: None for field in ("lost_at", "ended_at") if getattr(row, field) and not reached[field]}
        if row.erased_at is None and row.old_share is not None and row.old_share.erased_at is not None:
            changes["erased_at"] = row.old_share.erased_at
        known = sum(1 for receipt in snapshot.signed if receipt.subject == row.rid)
        is_voting = state == State.VOTING and _depends_only_on_receipts(attempt, snapshot.view)
        if (is_voting or state == State.ABORTED) and known != row.receipts_applied:
            changes["receipts_applied"] = known
        signers = expected_in(row, snapshot)
        if (unsigned := unsigned_parties(row, snapshot, signers)) != row.unsigned:
            row.unsigned = changes["unsigned"] = unsigned
        if (bool(unsigned) and awaits_agreement(snapshot)) != row.awaits_agreement:
            changes["awaits_agreement"] = not row.awaits_agreement
        alarms = alarms_of(row, attempt, state, snapshot, is_lost=losses.is_final)
        if alarms != row.alarms:
            changes["alarms"] = alarms
        steps = unlogged_steps(row, snapshot, signers)
        if steps.markers:
            changes["logged_steps"] = [*row.logged_steps, *steps.markers]
        if changes or not is_voting:  # most passes during a vote bring only proofs, which change no status
            _store_status(row, attempt, snapshot, changes, signers, steps)
        if state == State.ABORTED and not reached["ended_at"]:
            _update_end_of_abort(row, snapshot)
        if awaits_decision(row, snapshot.view) or (row.old_share and has_ended and row.moved_id is not None):
            waiting.append(row)
    return waiting


def _depends_only_on_receipts(attempt: Attempt, view: View) -> bool:
    """Return whether only a receipt or an alarm can change the deletion table and holdings of an undecided attempt.

    This party's own vote to abort counts from the journal, even if its receipt can't be signed.
    """
    vote = view.acceptor.vote(attempt.rid)
    return attempt.rid in view.facts.stored and (vote is None or vote.kind != Kind.ABORTED)


def _store_status(
    row: Reshare,
    attempt: Attempt,
    snapshot: Snapshot,
    changes: dict[str, Any],
    signers: Mapping[bytes, str],
    steps: NewSteps,
) -> None:
    """Store the changes of an attempt's row with their events, and update its deletion table and holdings."""
    state, alarms = changes.get("state", row.state), changes.get("alarms", row.alarms)
    with transaction.atomic(savepoint=False), audit.recorded_last():
        if attempt.digest is not None:
            deletions.update_from_receipts(row, attempt, snapshot.view)
        if changes:
            queries.update_attempt_later(row, changes)
        update_holdings(row, state, alarms, snapshot, signers)
        record_steps(row, steps)
        if "state" in changes:
            webhook_events.state_changed(row, state)
        if "state" in changes and state != State.COMMITTED:  # `record_steps` has recorded the commit
            data: dict[str, Any] = {"rid": row.attempt, "gid": snapshot.view.gid.hex()}
            audit.record(action=f"reshare.{state}", actor="system", subject=str(row.id), data=data)
        if "lost_at" in changes:
            report_change(row, state, is_lost=changes["lost_at"] is not None)
        if "alarms" in changes:
            log.error("alarms", reshare=str(row.id), standing=alarms, before=row.alarms)
            data = {"rid": row.attempt, "standing": alarms, "before": row.alarms}
            data |= {"unsigned": row.unsigned} if row.unsigned else {}
            audit.record(action="reshare.alarms", actor="system", subject=str(row.id), data=data)
    for field, value in changes.items():
        setattr(row, field, value)


def confirm_deletions(rows: list[Reshare]) -> list[Reshare]:
    """Let policies and approved moves confirm deletions. Return the attempts in which the party can now vote."""
    moved = moves.confirm_deletions(*(row.moved_id for row in rows if row.moved_id is not None))
    return [
        row for row in rows if (row.moved_id in moved if row.moved_id else attempt_orders.confirm_by_policy(row.id))
    ]
