"""The parts of pages about reshares that wait for proofs from their new holders, or that have lost old shares."""

from typing import Any, NamedTuple
from uuid import UUID

from django.db.models import QuerySet
from django.http import HttpRequest
from django.urls import reverse

from audit.models import Deletion
from audit.names import names_of
from audit.services.decisions import DECISION_KINDS
from console.pages.decisions import DecisionPage, decision_url
from console.summaries.reshares import party_names, signed_names, with_signed
from console.toolkit.wording.accounts import AccountTexts
from console.toolkit.wording.labels import Text
from console.toolkit.wording.new_holders import may_destroy_backups
from console.toolkit.wording.parties import keygen_ids
from console.toolkit.wording.situations import SituationTexts, counted_waits
from keys.accounts.sessions import REFRESH
from reshare.engine.held_keys import SAMPLE, held_reshares
from reshare.history.selectors import account_of
from reshare.models import Move, Reshare
from reshare.orders.decisions import Override, Waive
from reshare.orders.waivers import request_proofs
from reshare.possession.selectors import with_shares
from reshare.possession.status import holders_now
from reshare.status.observing import situations_of
from reshare.status.phases import Action, Phase

_REFRESHED = 200  # with more keys, the page about backups is too costly to update by itself


def ask_on_opening(request: HttpRequest, reshares: QuerySet[Reshare]) -> None:
    """Request fresh proofs if a person has opened the page. Its automatic updates must not fill the room."""
    if request.method == "GET" and REFRESH not in request.headers:
        request_proofs(reshares)


def texts_of(row: Reshare) -> AccountTexts:
    """Return the texts about a reshare, with the best names for its holders and operators."""
    account = account_of(row)
    signed = signed_names(Reshare.objects.filter(id=row.id)).get(row.attempt, {}) if row.moved_id else {}
    names = names_of([*(party.keygen_id for party in account.participants), *account.reasons.actors])
    return AccountTexts(account, with_signed(names, signed))


class Option(NamedTuple):
    """A link to something else that operators can do about a reshare, and what it does."""

    title: str
    url: str
    effect: Text


def options_of(texts: AccountTexts) -> list[Option]:
    """Return the actions that can succeed, other than confirming and rejecting."""
    row, situation = texts.account.reshare, texts.now.situation
    options = [
        Option(DECISION_KINDS[action].title, decision_url(action, str(row.id)), texts.now.effect(action))
        for action in situation.actions
        if action not in (Action.CONFIRM, Action.REJECT)
    ]
    if has_silent_old_holder(texts):
        url = reverse("admin:reshare_reshare_change", args=[row.pk]) + "#old-holders"
        options.append(Option("Record an old holder as lost", url, "Do this only if it is gone for good."))
    return options


def has_silent_old_holder(texts: AccountTexts) -> bool:
    """Return whether an old holder doesn't respond, so that its share may be lost without anybody knowing."""
    row, seen = texts.account.reshare, texts.now.situation.observed
    holders = (*seen.new_shares.holders, *seen.old_shares.awaited)
    return any(holder.is_unresponsive and holder.party.hex() in row.old_parties for holder in holders)


def old_losses_of(texts: AccountTexts, deletion: Deletion | None) -> dict[str, Any] | None:
    """Return the variable `old_losses` of `console/parts/old_losses.html`, or None if no old share is lost.

    `deletion` is that of this vertex's old share, if it has one.
    """
    old, row, situation = texts.old, texts.account.reshare, texts.now.situation
    if not old.is_shown:
        return None
    shown: dict[str, Any] = {"is_serious": old.is_serious, "heading": old.heading(), "claims": old.claims()}
    can_complete = situation.observed.can_complete
    would_help = old.may_vote and can_complete and situation.phase != Phase.TOO_FEW_SHARES
    if would_help and deletion is not None and Action.CONFIRM in situation.actions:
        shown["confirm_url"] = reverse("admin:audit_deletion_change", args=[deletion.pk]) + "#decide"
    for action in {Action.RESCUE, Action.OVERRIDE}.intersection(situation.actions):
        shown[f"{action}_url"] = decision_url(action, str(row.id))
    return shown | {"consequence": old.consequence(), "outlook": old.outlook(), "can_complete": can_complete}


def move_hold(move: Move) -> dict[str, Any] | None:
    """Return the number of a move's keys that wait for holders, and the situations of the first ones."""
    held = held_reshares(move.id)
    if not (ids := list(held.values_list("id", flat=True)[:SAMPLE])):
        return None
    first = Reshare.objects.filter(id__in=ids)
    situations = situations_of(first.order_by("created_at"))
    names = party_names({party for row in situations for party in keygen_ids(row.old_parties + row.new_parties)}, first)
    waivable = next((row for row in situations if Waive().refusal(row) is None), None)
    overridable = next((row for row in situations if Override().refusal(row) is None), None)
    return {
        "number": held.count(),
        "waits": [wait for wait, _ in counted_waits([SituationTexts(each, names) for each in situations.values()])],
        "url": reverse("admin:reshare_reshare_change", args=[ids[0]]),
        "waive_url": decision_url(Waive.name, str(waivable.id)) if waivable else "",
        "override_url": decision_url(Override.name, str(overridable.id)) if overridable else "",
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
