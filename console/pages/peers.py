"""The console's pages of peers: their list with this vertex's card, and the page of each peer."""

from contextlib import suppress
from typing import Any

from django.contrib import admin, messages
from django.core.exceptions import PermissionDenied
from django.db.models import Q, QuerySet
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.template.response import TemplateResponse
from django.urls import URLPattern, path, reverse
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString
from unfold.decorators import display

from audit.names import uuids_in
from audit.peer_names import holders_of
from audit.searching import cleaned
from audit.selectors import last_events
from audit.services.people import PROPOSE
from console.pages import requests
from console.pages.decisions import decision_url, links
from console.pages.ledger import Action
from console.pages.remaining import company_url, list_of
from console.summaries.cards import large_digits
from console.toolkit.forms import shown
from console.toolkit.forms.cards import CardForms, CardsRefused
from console.toolkit.forms.decision import actor_of
from console.toolkit.lists.admins import ReadOnlyAdmin
from console.toolkit.status.trouble import Trouble
from console.toolkit.wording.events import names_for, sentence
from console.toolkit.wording.labels import badge
from console.toolkit.wording.parties import quorum_text
from console.toolkit.wording.plans import known
from keys.models import Policy, Scheme
from keys.policies.callers import effective_callers
from keys.safeguards.stopping import MAX_REASON
from peers import selectors
from peers.alarms import UNFINISHED
from peers.cards import own_card, read_card
from peers.models import Peer
from peers.plans.members import Members
from peers.plans.standing import all_standing, standing_end, standing_line
from peers.remaining import Company, Kind, Remaining
from peers.services.removing import peer_remove, relay_revoked
from peers.services.suspending import ResumePeer, ResumeReceipts, peer_limit, peer_suspend
from reshare.ledger.decisions import HOLDER, HoldingDecision
from reshare.ledger.losses import FOUND, LOST
from reshare.ledger.write_offs import REFUSED, STOLEN
from vertex.errors import ApiError

_SHOWN = 20  # maximum number of policies and events on a peer's page


def _why_no_effect(policy: Policy, *, is_used: bool) -> str:
    """Return the reason why a policy lets none of its callers ask. It is empty if the policy has an effect."""
    if not effective_callers(policy, policy.rules.all()):
        return "None of its rules checks what is signed."
    return "" if is_used else "It isn't attached to any user or key in use."


def _standing_approvals(peer: Peer) -> list[tuple[Any, dict[str, Any], SafeString]]:
    """Return each standing approval of a peer, with its facts and its quorum."""
    rows = list(all_standing().filter(peer=peer).order_by("created_at"))
    members = Members.read() if rows else None
    lines = [standing_line(row, members) | {"scheme": Scheme(row.scheme).label} for row in rows if members]
    return [
        (row, line, quorum_text(row.threshold, known(line["parties"]))) for row, line in zip(rows, lines, strict=True)
    ]


def _steps(remaining: Remaining) -> list[Action]:
    """Return the requests and decisions that fit what a company still has."""
    company, steps = remaining.company, []
    holder, holds_keys = HOLDER + company.name, remaining.get(Kind.KEYS) is not None
    if isinstance(company, Peer) and holds_keys:
        steps.append(Action("Replace this peer", reverse("admin:peers_peer_replace", args=[company.pk])))
    kinds: list[HoldingDecision] = [REFUSED] if remaining.get(Kind.UNERASED) else []
    kinds += [LOST, STOLEN] if holds_keys or remaining.get(Kind.UNERASED) else []
    kinds += [FOUND] if FOUND.candidates().filter(holder=company.name).exists() else []
    return steps + [Action(kind.title, decision_url(kind.name, holder)) for kind in kinds]


@admin.register(Peer)
class PeerAdmin(ReadOnlyAdmin):
    empty_text = "Send your card to the operators of another vertex, and accept theirs."
    order_text = "By name"
    list_display = ["name", "state_and_contact", "signatures"]
    list_after_template = "console/parts/cards.html"
    search_fields = ["name", "id"]
    search_help_text = "Name, or a holder's id"

    def matches(self, text: str) -> Q:
        return super().matches(text) | Q(name__in=list(holders_of([text.lower()]).values()))

    def get_queryset(self, request: HttpRequest) -> QuerySet[Peer]:
        return selectors.all_peers()

    def get_urls(self) -> list[URLPattern]:
        replace = self.admin_site.admin_view(self.replace_view)
        return [path("<str:object_id>/replace/", replace, name="peers_peer_replace"), *super().get_urls()]

    def replace_view(self, request: HttpRequest, object_id: str) -> HttpResponse:
        """Show the form that moves all keys of a peer to another."""
        if (peer := self.get_object(request, object_id)) is None:
            raise Http404
        return requests.replace_peer(self, request, peer)

    def changelist_view(self, request: HttpRequest, extra_context: dict[str, Any] | None = None) -> HttpResponse:
        """Show the peers and this vertex's card. Lead an operator who has pasted a card to the decision about it."""
        may_propose, cards = request.user.has_perm(PROPOSE), CardForms(request.POST)
        if request.method == "POST" and not may_propose:
            raise PermissionDenied
        if cards.is_sent and (answer := self._request_decision(request, cards)) is not None:
            return answer
        context: dict[str, Any] = {"cards": cards if may_propose else None, "former_cards": selectors.former_cards()}
        context["removed_peers"] = selectors.removed_peers()
        with suppress(ApiError):  # no worker has made the card yet
            card = own_card()
            context |= {"card": card, "digits": large_digits(card.digits)}
        return super().changelist_view(request, context)

    @staticmethod
    def _request_decision(request: HttpRequest, cards: CardForms) -> HttpResponse | None:
        """Return the redirect to the decision, or None if a card is refused."""
        try:
            decision = cards.ask(actor_of(request))
        except CardsRefused:
            return None
        if decision is None:
            messages.success(request, "All of these cards have already been accepted.")
            return HttpResponseRedirect(f"{request.path}#top")  # a browser would stay at the form
        return HttpResponseRedirect(decision_url(decision.kind, decision.subject))

    def change_view(
        self, request: HttpRequest, object_id: str, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        peer = (
            self.get_object(request, object_id)
            or selectors.removed_peers().filter(id__in=uuids_in([object_id])).first()
        )
        if not self.has_view_permission(request, peer):
            raise PermissionDenied
        if peer is None:
            raise Http404
        shown.bind(request, [peer.card, peer.suspended_at] if isinstance(peer, Peer) else peer.card)
        if request.method != "POST":
            if isinstance(peer, Peer):
                return TemplateResponse(request, "console/peer.html", self._context(request, peer))
            return TemplateResponse(request, "console/removed_peer.html", self._company_context(request, peer))
        changes = {
            "suspend": self._suspend,
            "limit": self._limit,
            "remove": self._remove,
            "end_standing": self._end_standing,
        }
        change = request.POST.get("change", "")
        if change not in (*changes, "relay_revoked") or not request.user.has_perm(PROPOSE):
            raise PermissionDenied
        try:
            if change == "relay_revoked":
                relay_revoked(name=peer.name, actor=actor_of(request))
                messages.success(request, "Its relay access is recorded as revoked.")
            elif isinstance(peer, Peer):
                changes[change](request, peer)
            else:
                messages.error(request, "Nothing was changed: this peer is already removed.")
        except ApiError as error:
            messages.error(request, f"Nothing was changed: {error.message}.")
        return HttpResponseRedirect(company_url(peer))

    @staticmethod
    def _suspend(request: HttpRequest, peer: Peer) -> None:
        reason = request.POST.get("reason", "").replace("\0", "")[:MAX_REASON]  # no reason may prevent a suspension
        peer_suspend(name=peer.name, actor=actor_of(request), reason=reason)
        messages.success(request, "The peer is suspended.")

    @staticmethod
    def _limit(request: HttpRequest, peer: Peer) -> None:
        peer_limit(name=peer.name, actor=actor_of(request))
        messages.success(request, "The peer is limited to exchanging receipts.")

    @staticmethod
    def _end_standing(request: HttpRequest, peer: Peer) -> None:
        row = peer.standing_approvals.filter(id__in=uuids_in([request.POST.get("standing", "")])).first()
        if row is None:
            messages.error(request, "Nothing was changed: this standing approval no longer exists.")
        else:
            standing_end(standing_id=row.id, actor=actor_of(request))
            messages.success(request, "The standing approval has ended. Operators must now approve each new key.")

    @staticmethod
    def _remove(request: HttpRequest, peer: Peer) -> None:
        if cleaned(request.POST.get("name", "")).lower() != peer.name.lower():
            messages.error(request, f"Nothing was removed. To confirm, type the peer's name: {peer.name}.")
            return
        peer_remove(name=peer.name, actor=actor_of(request), despite_keys="despite_keys" in request.POST)
        messages.success(request, f"The peer {peer.name} is removed.")

    def _company_context(self, request: HttpRequest, company: Company) -> dict[str, Any]:
        """Return the variables that the pages of peers and of removed peers have in common."""
        listed, may_propose = list_of(company), request.user.has_perm(PROPOSE)
        remaining: Remaining = listed["remaining"]
        return {
            **self.admin_site.each_context(request),
            "title": company.name,
            "opts": self.opts,
            "media": self.media,
            "original": company,
            "peer": company,
            "card": read_card(company.card),
            "list": listed,
            "held_keys": remaining.get(Kind.KEYS),
            "has_relay_access": remaining.get(Kind.RELAY) is not None,
            "steps": _steps(remaining) if may_propose else [],
            "may_propose": may_propose,
        }

    def _context(self, request: HttpRequest, peer: Peer) -> dict[str, Any]:
        card, events = read_card(peer.card), last_events(subjects=[peer.actor], limit=_SHOWN)
        names, policies = names_for(events), selectors.policies_by_use(peer.name, limit=_SHOWN + 1)
        return {
            **self._company_context(request, peer),
            "activity": peer.activity,
            "state": self.state_badge(peer),
            "alarm": UNFINISHED if peer.activity.leaves_unfinished else "",
            "trouble": Trouble.read().of_peer(peer.name),
            "digits": large_digits(card.digits),
            "former_cards": [former for former in selectors.former_cards() if former.name.lower() == peer.name.lower()],
            "letters": sorted((why.replace("_", " "), n) for why, n in peer.activity.letters_refused.items()),
            "policies": [(policy, _why_no_effect(policy, is_used=is_used)) for policy, is_used in policies],
            "standing": _standing_approvals(peer),
            "shown": _SHOWN,
            "history": [(event.time, sentence(event, names)) for event in events],
            "names": names,
            "choices": links({ResumeReceipts.name: peer.actor, ResumePeer.name: peer.actor}),
        }

    def state_badge(self, peer: Peer) -> SafeString:
        marks = [badge("receipts only", "warn") if peer.receipts_only else badge(peer.state)]
        marks += [badge("doesn't finish", "bad")] if peer.activity.leaves_unfinished else []
        return format_html_join(" ", "{}", zip(marks))

    @display(description="state", ordering="activity__last_contact")
    def state_and_contact(self, peer: Peer) -> SafeString:
        contact: SafeString | str = "No contact yet"
        if time := peer.activity.last_contact:
            contact = format_html('Last contact <span class="vx-one-line">{}</span> {} UTC', f"{time:%F}", f"{time:%T}")
        return format_html('{} <div class="vx-soft">{}</div>', self.state_badge(peer), contact)

    @display(description="signatures")
    def signatures(self, peer: Peer) -> str:
        activity = peer.activity
        done, failed = activity.invited_done + activity.asked_done, activity.invited_failed + activity.asked_failed
        return f"{done} done, {activity.invited_refused + activity.asked_refused} refused, {failed} failed"
