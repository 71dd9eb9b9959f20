"""The parts of pages about reshares that wait for proofs from their new holders."""

from typing import Any
from uuid import UUID

from django.db.models import QuerySet
from django.http import HttpRequest
from django.urls import reverse

from audit.models import Deletion
from audit.services import DeleteShare
from console.pages.decisions import DecisionPage, decision_url
from console.summaries.reshares import party_names
from console.toolkit.wording.labels import joined
from console.toolkit.wording.new_holders import NewHolderTexts, may_destroy_backups
from console.toolkit.wording.parties import vertex_labels
from keys.accounts.sessions import REFRESH
from keys.receipts.signed import ABORTED, CONFIRMED
from reshare.engine.held_keys import SAMPLE, held_reshares
from reshare.evidence.counting import attempt_of
from reshare.models import Move, Reshare
from reshare.orders.decisions import Supersede, Waive
from reshare.orders.moves import is_confirmation_paused
from reshare.orders.waivers import request_proofs
from reshare.possession.selectors import vote_deadline, with_shares
from reshare.possession.status import holders_now
from reshare.rule.facts import aborted_needed

_REFRESHED = 200  # with more keys, the page about backups is too costly to update by itself


def ask_on_opening(request: HttpRequest, reshares: QuerySet[Reshare]) -> None:
    """Request fresh proofs if a person has opened the page. Its automatic updates must not fill the room."""
    if request.method == "GET" and REFRESH not in request.headers:
        request_proofs(reshares)


def hold_of(texts: NewHolderTexts, deletion: Deletion | None) -> dict[str, Any] | None:
    """Return the variable `hold` of `console/parts/hold.html`, or None if no new holder delays the reshare.

    `deletion` is that of this vertex's old share, if it has one.
    """
    row, held = texts.account.reshare, deletion.held if deletion else ""
    is_blocked = any(holder.is_blocking for holder in texts.holders) or texts.has_too_few_shares
    if not texts.is_open or texts.account.unstored or not (held or is_blocked):
        return None
    own = next((party for party in texts.account.old_holders if party.here), None)
    may_vote = own is not None and not own.received.keys() & {CONFIRMED, ABORTED}
    is_committed = row.state == Reshare.State.COMMITTED
    hold: dict[str, Any] = {"step": held, "is_committed": is_committed, "is_blocked": is_blocked}
    hold["is_paused"] = held == Deletion.Held.CONFIRMATION and is_confirmation_paused(row)
    if is_blocked and not is_committed:
        hold["rejections_needed"] = max(0, aborted_needed(attempt_of(row)) - len(texts.account.against))
    if may_vote:
        hold["aborts_at"] = vote_deadline(row)
    if deletion is not None and DeleteShare().may_reject(str(deletion.pk)):
        hold["reject_url"] = reverse("admin:audit_deletion_change", args=[deletion.pk]) + "#decide"
    for kind in (Waive(), Supersede()):
        if kind.refusal(row) is None:
            hold[f"{kind.name}_url"] = decision_url(kind.name, str(row.id))
    return hold | {"may_be_superseded": Supersede().is_ordered(row)}


def move_hold(move: Move) -> dict[str, Any] | None:
    """Return the number of a move's keys that wait for new holders, and the vertices that the first ones wait for."""
    held = held_reshares(move.id)
    if not (rows := list(held[:SAMPLE])):
        return None
    blocking = [holder for row in rows for holder in holders_now(row) if holder.is_blocking]
    names = party_names(
        (holder.keygen_id for holder in blocking), Reshare.objects.filter(id__in=[row.id for row in rows])
    )

    def vertices(*, lost: bool) -> str:
        found = (names.get(holder.keygen_id) for holder in blocking if (holder.loss is not None) == lost)
        distinct = {(type(name), name) for name in found}  # a claimed name can equal a peer's
        return joined(vertex_labels(name for _, name in distinct))

    waivable = next((row for row in rows if Waive().refusal(row) is None), None)
    return {
        "number": held.count(),
        "lost": vertices(lost=True),
        "silent": vertices(lost=False),
        "url": reverse("admin:reshare_reshare_change", args=[rows[0].pk]),
        "waive_url": decision_url(Waive.name, str(waivable.id)) if waivable else "",
    }


class OldBackupsPage(DecisionPage):
    """The decision that a move's old backups are destroyed. It asks for that only while every key has fresh proofs."""

    def context(self) -> dict[str, Any]:
        if self.question is None:
            return super().context()
        rids = [bytes.fromhex(export["rid"]) for export in self.question.statement["exports"]]
        reshares = Reshare.objects.filter(moved__move=UUID(self.subject), rid__in=rids)
        ask_on_opening(self.request, reshares)
        proved = sum(1 for row in with_shares(reshares) if may_destroy_backups(row, holders_now(row)))
        return super().context() | {
            "above_facts": "console/parts/old_backups.html",
            "proved": proved,
            "total": len(rids),
            "refresh": 0 if len(rids) > _REFRESHED else 3 if len(rids) <= SAMPLE else 15,
            "move_url": reverse("admin:reshare_move_change", args=[self.subject]),
        }
