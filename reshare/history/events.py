"""The audit events that name a reshare's quorums and each old holder's steps, and that mark its commit."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, NamedTuple

from audit import peer_names
from audit import services as audit
from mpc.identity import encode_keygen_id
from reshare.engine.queries import update_attempt_later
from reshare.engine.snapshot import Snapshot
from reshare.engine.unsigned_receipts import expected_in
from reshare.evidence.counting import counted_receipts
from reshare.history.selectors import doubtful_among
from reshare.history.timeline import VOTE_STEPS, Step
from reshare.models import Reshare
from reshare.proofs.conduct import OldShare, Vote, conduct_of
from reshare.rule.types import Kind
from reshare.rule.view import View

HOLDER_STEPS = (Step.PENDING, *VOTE_STEPS.values(), Step.ERASED)  # each has an event, such as `holder.pending`

# The steps whose event may stand for a receipt.
_STEPS_OF_RECEIPT = {
    Kind.CONFIRMED: (Step.CONFIRMED,),
    Kind.ABORTED: (Step.REJECTED, Step.ABORTED),
    Kind.DELETED: (Step.ERASED,),
}
_COMMITTED = "committed"  # the marker of the event `reshare.committed`


class HolderEvent(NamedTuple):
    """A holder's step. `position` is the holder's index in the old quorum."""

    step: Step
    position: int
    details: dict[str, Any]

    @property
    def marker(self) -> str:
        """The entry of `Reshare.logged_steps` that prevents a second event about this step."""
        return f"{self.step} {self.position}"


def quorums_of(row: Reshare) -> dict[str, Any]:
    """Return the event data that describe both quorums."""
    old, new = _keygen_ids(row.old_parties), _keygen_ids(row.new_parties)
    return {
        "old_quorum": {"threshold": row.old_threshold, "parties": old},
        "new_quorum": {"threshold": row.new_threshold, "parties": new},
    }


class NewSteps(NamedTuple):
    """The holders' steps that have no event yet, and whether the attempt's commit has none."""

    holders: list[HolderEvent]
    is_committed: bool

    @property
    def markers(self) -> list[str]:
        """The new entries of `Reshare.logged_steps`."""
        return [*(event.marker for event in self.holders), *([_COMMITTED] if self.is_committed else [])]


def unlogged_steps(row: Reshare, snapshot: Snapshot, expected: Mapping[bytes, str]) -> NewSteps:
    """Return the steps that an attempt's receipts show, and that have no event yet."""
    if row.ended_at is not None and not row.logged_steps:
        return NewSteps([], False)  # it ended without logging its steps, and new events would carry today's date
    holders = [event for event in _steps(row, snapshot, expected) if event.marker not in row.logged_steps]
    return NewSteps(holders, _is_commit_new(row, snapshot.view))


def record_steps(row: Reshare, steps: NewSteps) -> None:
    """Append the events to the log, causes first. The caller stores their markers in the same transaction."""
    holders, subject = _keygen_ids(row.old_parties), str(row.id)
    names = peer_names.holders_of({holders[event.position] for event in steps.holders})
    for step in HOLDER_STEPS:
        if step == Step.ERASED and steps.is_committed:
            about = {"rid": row.attempt, "gid": bytes(row.gid or b"").hex()}
            audit.record(action="reshare.committed", actor="system", subject=subject, data=about)
        data = [
            {"rid": row.attempt, "holder": holders[event.position], **event.details}
            for event in steps.holders
            if event.step == step
        ]
        audit.record_each(action=f"holder.{step}", actor="system", subject=subject, data=data, names=names)


def record_causes(snapshot: Snapshot) -> None:
    """Record the votes and erasures that have no event yet. Call this in a step's transaction, before its event."""
    with audit.recorded_last():
        for row in snapshot.rows.values():
            if not _may_lack_causes(row, snapshot.view):
                continue
            steps = unlogged_steps(row, snapshot, expected_in(row, snapshot))
            if steps.markers:
                row.logged_steps = [*row.logged_steps, *steps.markers]
                update_attempt_later(row, {"logged_steps": row.logged_steps})
                record_steps(row, steps)


def _may_lack_causes(row: Reshare, view: View) -> bool:
    """Return False if all is recorded. This saves most steps the signature checks and queries of `unlogged_steps`."""
    return _is_commit_new(row, view) or any(
        not any(f"{step} {position}" in row.logged_steps for step in _STEPS_OF_RECEIPT[receipt.kind])
        for receipt in view.receipts
        if receipt.rid == row.rid and receipt.kind in _STEPS_OF_RECEIPT
        for position, party in enumerate(row.old_parties)
        if party == receipt.party.hex()
    )


def _is_commit_new(row: Reshare, view: View) -> bool:
    return row.rid in view.facts.committed and row.committed_at is None and _COMMITTED not in row.logged_steps


def _steps(row: Reshare, snapshot: Snapshot, expected: Mapping[bytes, str]) -> Iterator[HolderEvent]:
    receipts = counted_receipts(row, snapshot.signed)
    unsigned = doubtful_among(receipts, expected)
    for position, party in enumerate(map(bytes.fromhex, row.old_parties)):
        conduct = conduct_of(party, receipts, unsigned=unsigned)
        has_steps = any(marker.endswith(f" {position}") for marker in row.logged_steps)
        if row.rid in snapshot.view.facts.stored and not has_steps:
            yield HolderEvent(Step.PENDING, position, {})
        if conduct.vote in VOTE_STEPS:
            yield HolderEvent(VOTE_STEPS[conduct.vote], position, {"decided_by": conduct.decided_by})
        if conduct.erasure in (OldShare.ERASED, OldShare.COPY_ERASED):
            details = {"cause": str(conduct.erasure_cause), "restored_copy": conduct.erasure == OldShare.COPY_ERASED}
            yield HolderEvent(Step.ERASED, position, details)
        elif conduct.erasure == OldShare.ABSENT:
            details = {"cause": str(conduct.erasure_cause), "restored_copy": False, "key_absent": True}
            yield HolderEvent(Step.ERASED, position, details)
        elif conduct.erasure == OldShare.DISPUTED and conduct.vote != Vote.DISPUTED:
            yield HolderEvent(Step.DISPUTED, position, {})


def _keygen_ids(parties: Iterable[str]) -> list[str]:
    return [encode_keygen_id(bytes.fromhex(party)) for party in parties]
