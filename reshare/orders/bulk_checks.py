"""The checks that decide whether a deletion can be confirmed together with others."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import NamedTuple
from uuid import UUID

import msgspec

from audit.models import Deletion
from audit.names import is_removed
from audit.peer_names import keygen_ids_in
from audit.statement import DeletionStatement
from keys.names import verified_names
from reshare.models import BulkDeletionItem, Move, Reshare
from reshare.orders import queries
from reshare.possession.selectors import with_shares
from reshare.possession.status import ShareHolder, holders_now
from reshare.quorum_risks import Holder, Quorum, QuorumRisk, RiskKind, Standing, assess
from reshare.status.risks import PartyChange, attendances, risks_of

State = BulkDeletionItem.State


class QuorumChange(msgspec.Struct, frozen=True):
    """What the deletions of one bulk deletion have in common.

    A holder is named by its verified vertex, or else by its keygen id, which matches no other party. `leaving` and
    `joining` distinguish a party that stays from one that another party of the same vertex replaces.
    """

    old: tuple[str, ...]
    old_threshold: int
    new: tuple[str, ...]
    new_threshold: int
    leaving: tuple[str, ...]
    joining: tuple[str, ...]
    deletions_required: int

    def risks(self) -> list[QuorumRisk]:
        """Assess what the deletions have in common. Each one's receipts can show further risks."""

        def quorum(holders: Iterable[str], threshold: int) -> Quorum:
            standings = ((each, Standing.STRANGER if keygen_ids_in(each) else Standing.TRUSTED) for each in holders)
            return Quorum([Holder(each, each, standing) for each, standing in standings], threshold)

        return assess(quorum(self.old, self.old_threshold), quorum(self.new, self.new_threshold))


class Check(NamedTuple):
    """The present facts of a deletion. `state` is `WAITING`, or the reason why it needs a decision of its own.

    `against` has the keygen ids of the holders that have voted against its reshare.
    """

    state: State
    change: QuorumChange
    against: list[str]


def check(deletions: Sequence[Deletion]) -> dict[UUID, Check]:
    """Check these deletions, and return the results by id."""
    statements = {deletion.id: DeletionStatement.parse(deletion.statement) for deletion in deletions}
    known = verified_names({party for each in statements.values() for party in (*each.old.parties, *each.new.parties)})
    names = {party: name for party, name in known.items() if not is_removed(name)}
    reshares = with_shares(Reshare.objects.filter(rid__in=[bytes.fromhex(each.attempt) for each in deletions]))
    rows = {(row.attempt, row.old_share_id): row for row in reshares.select_related("moved__move")}
    shares = queries.shares_with_owner_and_exports(each.key_id for each in deletions if each.key_id is not None)
    exported = {share.id for share, _, exports, *_ in shares if exports}
    aborted = Deletion.objects.filter(attempt__in=[each.attempt for each in deletions], state=Deletion.State.ABORTED)
    against = list(aborted.order_by("keygen_id").values_list("attempt", "keygen_id"))
    attended = attendances({each.attempt for each in deletions})
    risks = {pk: risks_of(PartyChange.of_statement(each), attended[each.rid], names) for pk, each in statements.items()}
    return {
        deletion.id: Check(
            _state(deletion, rows.get((deletion.attempt, deletion.key_id)), exported, risks[deletion.id]),
            _change(statements[deletion.id], names),
            [party for attempt, party in against if attempt == deletion.attempt],
        )
        for deletion in deletions
    }


def _state(deletion: Deletion, row: Reshare | None, exported: Collection[UUID], risks: Iterable[QuorumRisk]) -> State:
    if not deletion.own or deletion.state != Deletion.State.PENDING or row is None:
        return State.NOT_PENDING
    if row.state not in (Reshare.State.RUNNING, Reshare.State.VOTING):
        return State.NOT_PENDING
    if deletion.ready_at is None:
        return State.NOT_READY
    if row.moved is not None and not row.moved.refused and row.moved.move.state != Move.State.REJECTED:
        return State.ELSEWHERE
    if any(risk.kind == RiskKind.SIGNS_ALONE for risk in risks):
        return State.SIGNS_ALONE
    if deletion.statement["exports"] or deletion.key_id in exported:
        return State.BACKUPS
    if row.waivers or any(map(_lacks_proof, holders_now(row))):
        return State.NO_PROOF
    return State.ALARM if row.alarms else State.WAITING


def _lacks_proof(holder: ShareHolder) -> bool:
    """Return whether a holder has failed to prove its share.

    A proof that has merely aged is no obstacle, because the vote itself asks for a fresh one and waits for it.
    """
    return holder.is_blocking or holder.warning is not None


def _change(statement: DeletionStatement, names: Mapping[str, str]) -> QuorumChange:
    def holders(parties: Iterable[str]) -> tuple[str, ...]:
        return tuple(sorted(names.get(party, party) for party in parties))

    old, new = set(statement.old.parties), set(statement.new.parties)
    return QuorumChange(
        old=holders(old),
        old_threshold=statement.old.threshold,
        new=holders(new),
        new_threshold=statement.new.threshold,
        leaving=holders(old - new),
        joining=holders(new - old),
        deletions_required=statement.deletions_required,
    )
