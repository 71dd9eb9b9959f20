"""The parts of pages about reshares that wait for proofs from their new holders, or that have lost old shares."""

from typing import Any
from uuid import UUID

from django.db.models import QuerySet
from django.http import HttpRequest
from django.urls import reverse

from audit.models import Deletion
from audit.services import DeleteShare
from console.pages.decisions import DecisionPage, decision_url
from console.summaries.reshares import party_names
from console.toolkit.wording.accounts import AccountTexts
from console.toolkit.wording.labels import joined
from console.toolkit.wording.new_holders import may_destroy_backups
from console.toolkit.wording.parties import vertex_labels
from keys.accounts.sessions import REFRESH
from keys.receipts.receipts import find_by_gid
from keys.receipts.signed import PROMISED
from reshare.engine.held_keys import SAMPLE, held_reshares
from reshare.evidence.counting import attempt_of
from reshare.models import Move, Reshare
from reshare.orders import rescue
from reshare.orders.decisions import Override, Supersede, Waive
from reshare.orders.waiting import brake_on
from reshare.orders.waivers import request_proofs
from reshare.possession.selectors import vote_deadline, with_shares
from reshare.possession.status import holders_now
from reshare.rule.facts import aborted_needed
from reshare.rule.types import HolderStatus

_REFRESHED = 200  # with more keys, the page about backups is too costly to update by itself


def ask_on_opening(request: HttpRequest, reshares: QuerySet[Reshare]) -> None:
    """Request fresh proofs if a person has opened the page. Its automatic updates must not fill the room."""
    if request.method == "GET" and REFRESH not in request.headers:
        request_proofs(reshares)


def hold_of(account: AccountTexts, deletion: Deletion | None) -> dict[str, Any] | None:
    """Return the variable `hold` of `console/parts/hold.html`, or None if no new holder delays the reshare.

    `deletion` is that of this vertex's old share, if it has one.
    """
    texts, old = account.new, account.old
    row, held = texts.account.reshare, deletion.held if deletion else ""
    held = "" if held == Deletion.Held.REJECTION else held
    is_blocked = any(holder.is_blocking for holder in texts.holders) or texts.has_too_few_shares
    if not texts.is_open or texts.account.unstored or not (held or is_blocked):
        return None
    is_committed = row.state == Reshare.State.COMMITTED
    hold: dict[str, Any] = {"step": held, "is_committed": is_committed, "is_blocked": is_blocked}
    if held == Deletion.Held.CONFIRMATION:
        hold |= {"brake": brake_on(row), "is_outbid": _is_outbid(row)}
    hold["is_short"] = old.quorum.is_short
    if is_blocked and not is_committed and not old.quorum.is_short:
        hold["rejections_needed"] = max(0, aborted_needed(attempt_of(row)) - len(texts.account.against))
    if old.may_vote and not old.is_serious:
        hold["aborts_at"] = vote_deadline(row)
    if deletion is not None and not old.quorum.holds_abort and DeleteShare().may_reject(str(deletion.pk)):
        hold["reject_url"] = _form_url(deletion)
    if old.can_complete and Waive().refusal(row) is None:
        hold["waive_url"] = decision_url(Waive.name, str(row.id))
    if Supersede().refusal(row) is None:
        hold["supersede_url"] = decision_url(Supersede.name, str(row.id))
    if any(holder.is_unresponsive and holder.party.hex() in row.old_parties for holder in texts.holders):
        hold["record_url"] = reverse("admin:reshare_reshare_change", args=[row.pk]) + "#old-holders"
    return hold | {"may_be_superseded": Supersede().is_ordered(row)}


def old_losses_of(account: AccountTexts, deletion: Deletion | None) -> dict[str, Any] | None:
    """Return the variable `old_losses` of `console/parts/old_losses.html`, or None if no old share is lost."""
    old, row = account.old, account.account.reshare
    if not old.is_shown:
        return None
    shown: dict[str, Any] = {"is_serious": old.is_serious, "heading": old.heading(), "claims": old.claims()}
    would_help = old.may_vote and old.can_complete and not (account.new.has_too_few_shares or _is_outbid(row))
    if would_help and deletion is not None and deletion.ready_at and deletion.state != Deletion.State.CONFIRMED:
        shown["confirm_url"] = _form_url(deletion)
    if rescue.refusal_of(row) is None:
        shown["rescue_url"] = decision_url(rescue.Rescue.name, str(row.id))
    if Override().refusal(row) is None:
        shown["override_url"] = decision_url(Override.name, str(row.id))
    return shown | {"consequence": old.consequence(), "outlook": old.outlook(), "can_complete": old.can_complete}


def _is_outbid(row: Reshare) -> bool:
    """Return whether this party has promised a higher ballot, so that it can never vote for this attempt."""
    own = find_by_gid(bytes(row.gid or b""), [bytes(row.identity.public)])
    promised = [(receipt.k, receipt.subject) for _, receipt in own if receipt.kind == PROMISED]
    return row.state == Reshare.State.VOTING and any(ballot > attempt_of(row).ballot for ballot in promised)


def _form_url(deletion: Deletion) -> str:
    return reverse("admin:audit_deletion_change", args=[deletion.pk]) + "#decide"


def move_hold(move: Move) -> dict[str, Any] | None:
    """Return the number of a move's keys that wait for new holders, and the vertices that the first ones wait for."""
    held = held_reshares(move.id)
    if not (rows := list(held[:SAMPLE])):
        return None
    blocking = [holder for row in rows for holder in holders_now(row) if holder.is_blocking]
    names = party_names(
        (holder.keygen_id for holder in blocking), Reshare.objects.filter(id__in=[row.id for row in rows])
    )

    def vertices(concern: HolderStatus) -> str:
        found = (names.get(holder.keygen_id) for holder in blocking if holder.concern == concern)
        distinct = {(type(name), name) for name in found}  # a claimed name can equal a peer's
        return joined(vertex_labels(name for _, name in distinct))

    waivable = next((row for row in rows if Waive().refusal(row) is None), None)
    return {
        "number": held.count(),
        "lost": vertices(HolderStatus.LOST),
        "silent": vertices(HolderStatus.SILENT),
        "unpaired": vertices(HolderStatus.UNPAIRED),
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
