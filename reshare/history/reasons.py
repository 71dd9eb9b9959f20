"""Who asked this vertex for a reshare, and what its operators decided and why. No other vertex knows this."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Literal, Self, cast
from uuid import UUID

from django.db.models import Q

from audit.models import Decision, Deletion
from audit.services import DeleteShare
from mpc.identity import encode_keygen_id
from reshare.models import MovedKey, Reshare
from reshare.orders.bulk_deletions import confirmed_items
from reshare.possession.outages import WAIVE
from reshare.proofs.outcomes import About, DecisionRecord
from reshare.rule.types import OrderKind

_SAME_TRANSACTION = timedelta(minutes=1)  # at most between a decision and the waivers that it stores


@dataclass(frozen=True)
class OwnDecision:
    """An approval or rejection at this vertex. `proposed_by` is the first operator, if there were two."""

    about: About | Literal["waiver"]
    approved: bool
    time: datetime
    decided_by: str
    reason: str
    proposed_by: str | None = None
    proposed_reason: str = ""

    @classmethod
    def of(cls, decision: Decision, about: About | Literal["waiver"]) -> Self:
        """Return the facts of a decision that operators have taken or rejected."""
        return cls(
            about=about,
            approved=decision.state != Decision.State.REJECTED,
            time=cast("datetime", decision.decided_at),
            decided_by=decision.decided_by or "",
            reason=decision.reason,
            proposed_by=decision.proposed_by,
            proposed_reason=decision.proposed_reason,
        )

    @property
    def answers(self) -> list[tuple[str, str]]:
        """Each actor with its reason, in order."""
        first = [(self.proposed_by, self.proposed_reason)] if self.proposed_by else []
        return [*first, (self.decided_by, self.reason)]


@dataclass(frozen=True)
class GivenWaiver:
    """The waiver of a new holder's proof. `decision` is None if it is no longer stored."""

    keygen_id: str
    status: str
    time: datetime
    decision: OwnDecision | None


@dataclass(frozen=True)
class Reasons:
    """`asked_by` is None if this vertex learned of the reshare only from receipts. `decisions` are the oldest first."""

    asked_by: str | None = None
    decisions: Sequence[OwnDecision] = ()
    waivers: Sequence[GivenWaiver] = ()

    @property
    def actors(self) -> list[str]:
        """Everybody who asked or decided."""
        return [*filter(None, [self.asked_by]), *(decision.decided_by for decision in self.decisions)]


def reasons_for(rows: Sequence[Reshare], records: Sequence[Sequence[DecisionRecord]]) -> list[Reasons]:
    """Return the reasons for each reshare, given the result of `decisions_about_each`. Make up to six queries."""
    asked = Reshare.objects.filter(id__in=[row.id for row in rows])
    actors = dict(asked.values_list("id", "session__params__actor"))
    own = Deletion.objects.filter(attempt__in=[row.attempt for row in rows], own=True).defer("statement")
    deletions = {(deletion.attempt, deletion.key_id): deletion for deletion in own}
    wanted = Q(kind=DeleteShare.name, subject__in=[str(deletion.pk) for deletion in deletions.values()])
    wanted |= Q(id__in={record.id for found in records for record in found if record.about != "deletion"})
    stored: defaultdict[str, list[Decision]] = defaultdict(list)  # a deletion's by its id, and a move's by their own
    for decision in Decision.objects.filter(wanted).exclude(decided_at=None).defer("statement", "arguments"):
        stored[decision.subject if decision.kind == DeleteShare.name else str(decision.id)].append(decision)
    in_bulk = confirmed_items().filter(deletion__in=list(deletions.values())).select_related("bulk__decision")
    for item in in_bulk.defer("bulk__decision__statement"):
        stored[str(item.deletion_id)].append(cast("Decision", item.bulk.decision))

    reasons, waivers = [], _waivers(rows)
    for row, found in zip(rows, records, strict=True):
        of_moves = (record for record in found if record.about != "deletion")
        decisions = [OwnDecision.of(decision, record.about) for record in of_moves for decision in stored[record.id]]
        if (deletion := deletions.get((row.attempt, row.old_share_id))) is not None:
            decisions += _about_deletion(row, deletion, stored[str(deletion.pk)], found)
        was_asked = row.session_id is not None or row.hello_at is not None
        asked_by = (actors[row.id] or f"user:{row.user_id}") if was_asked else None
        reasons.append(Reasons(asked_by, sorted(decisions, key=lambda decision: decision.time), waivers[row.id]))
    return reasons


def _waivers(rows: Sequence[Reshare]) -> defaultdict[UUID, list[GivenWaiver]]:
    """Return each reshare's waivers, the oldest first. In a move, the decision may be about another key."""
    found = defaultdict[UUID, list[GivenWaiver]](list)
    if not (waived := [row for row in rows if row.waivers]):
        return found
    moves = MovedKey.objects.filter(attempts__in=waived).values("move")
    related = Reshare.objects.filter(Q(id__in=[row.id for row in waived]) | Q(moved__move__in=moves))
    groups = {str(pk): move or pk for pk, move in related.exclude(waivers={}).values_list("id", "moved__move")}
    taken = list(Decision.objects.filter(kind=WAIVE, subject__in=list(groups), state=Decision.State.TAKEN))
    for row in waived:
        decisions = [decision for decision in taken if groups[decision.subject] == groups[str(row.id)]]
        found[row.id] = sorted(_waivers_of(row, decisions), key=lambda waiver: (waiver.time, waiver.keygen_id))
    return found


def _waivers_of(row: Reshare, decisions: Sequence[Decision]) -> Iterator[GivenWaiver]:
    """Yield the waivers that were decided about this reshare, and those that it got from another key of its move."""
    own = [decision for decision in decisions if decision.subject == str(row.id)]
    listed = set()
    for decision in own:
        given = OwnDecision.of(decision, "waiver")
        for holder in decision.statement["holders"]:
            listed.add((holder["keygen_id"], decision))
            yield GivenWaiver(holder["keygen_id"], holder["status"], given.time, given)
    for party, waiver in row.waivers.items():  # the row has only the last waiver of each holder
        keygen_id, time = encode_keygen_id(bytes.fromhex(party)), datetime.fromisoformat(waiver["at"])
        gaps = {each: abs(cast("datetime", each.decided_at) - time) for each in decisions}
        source = min((each for each in gaps if gaps[each] < _SAME_TRANSACTION), key=gaps.__getitem__, default=None)
        if (keygen_id, source) not in listed:
            yield GivenWaiver(keygen_id, waiver["status"], time, OwnDecision.of(source, "waiver") if source else None)


def _about_deletion(
    row: Reshare, deletion: Deletion, stored: Sequence[Decision], records: Sequence[DecisionRecord]
) -> list[OwnDecision]:
    """Return the decisions about a deletion. A policy's has no `Decision`, nor has a rejection without a proposal."""
    found = [OwnDecision.of(decision, "deletion") for decision in stored]
    last = next((record for record in records if record.about == "deletion"), None)
    if last is not None and not any(decision.approved == last.approved for decision in found):
        found.append(OwnDecision("deletion", last.approved, last.time, last.decided_by, deletion.reason))
    # If operators have ordered the erasure after a rejection, the deletion's row has only the later decision.
    if (order := row.orders.get(OrderKind.ABORT)) and all(decision.approved for decision in found):
        time = datetime.fromisoformat(order["at"])
        found.append(OwnDecision("deletion", False, time, order["actor"], order["reason"]))
    return found
