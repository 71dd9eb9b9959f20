"""The console's page of key shares, with the banned parties and each share's older and newer generations.

It loads no sealed secrets.
"""

import re
from collections.abc import Collection
from dataclasses import dataclass
from typing import Any
from uuid import UUID

from django.contrib import admin, messages
from django.contrib.postgres.search import SearchQuery, SearchVectorExact
from django.core.exceptions import PermissionDenied
from django.db.models import Q, QuerySet
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.template.response import TemplateResponse
from django.urls import URLPattern, path, reverse
from django.utils.html import format_html_join
from django.utils.safestring import SafeString
from unfold.decorators import display

from audit.names import TypedName, names_of
from audit.peer_names import keygen_ids_in
from audit.searching import bytes_of, pattern, stored_id, whole_pattern
from audit.selectors import last_events
from audit.services.people import PROPOSE
from console.pages import attaching, callers, key_addresses, requests, signatures, spending
from console.pages.decisions import links
from console.pages.plans import lines_of
from console.toolkit import skipped
from console.toolkit.admins import GrowingAdmin
from console.toolkit.decision_form import actor_of
from console.toolkit.drawings import ring
from console.toolkit.labels import badge, plain_name, short
from console.toolkit.sentences import names_for, sentence, vocabularies_for
from keys import selectors
from keys.models import ApiUser, KeyShare, PartyName
from keys.models.shares import NAME_WORDS
from keys.names import party_name
from keys.policies.received_rules import received_rules_attach
from keys.selectors import public_key_hex
from keys.services import reactivation
from keys.shares import bans
from mpc.identity import encode_keygen_id
from peers.models import Plan
from vertex.errors import ApiError

MAX_PARTY_NAME = PartyName._meta.get_field("name").max_length or 0
_MEANING = {
    "created": "It exists here only by name. Its parties have not generated the key yet.",
    "quarantined": "The share is stored, and can't sign yet: the other parties must store or erase theirs.",
    "active": "",
    "retiring": "The share is in use. A reshare is about to replace it.",
    "superseded": "A newer share has replaced this one. It is about to be erased.",
    "erased": "The share is erased. This vertex can't sign with it again.",
    "parked": "The reshare that made this share was aborted. It is kept in case that other parties have completed it.",
    "discarded": "The share was destroyed before it was ever used.",
}
_HISTORY = 200  # number of latest audit events that a key's page searches for events about the key


@dataclass(frozen=True, slots=True)
class PartyRow:
    """A party of a key, as the key's page shows it in a picture and in a list."""

    number: int
    keygen_id: str
    name: str
    here: bool
    banned: bool

    @property
    def verified(self) -> bool:
        """True if the party is known to be a peer's or this vertex's. Operators can't type a name for it."""
        return bool(self.name) and not isinstance(self.name, TypedName)

    @property
    def tone(self) -> str:
        return "bad" if self.banned else "busy" if self.here else "gone"


@admin.register(KeyShare)
class KeyShareAdmin(GrowingAdmin):
    empty_text = "Make a key with your peers under “New key”, or let your software make one as an API user."
    who_adds = requests.WHO_ASKS
    change_list_template = "console/keys.html"
    list_display = ["title", "state_badge", "quorum", "user", "policy", "generation", "public", "created_at"]
    list_filter = ["state", "scheme"]
    search_fields = ["id", "user", "policy"]
    search_help_text = "Name, id, public key, Ethereum or Solana address, or user"
    list_select_related = ["user", "policy"]
    ordering = ["-created_at"]

    def matches(self, text: str) -> Q:
        """Return the condition for keys with this id, public key, address, user or policy, or `text` in their name."""
        users = ApiUser.objects.filter(name__regex=whole_pattern(text)).values_list("pk", flat=True)
        found = super().matches(text) | Q(user__in=list(users))
        public = bytes_of(text) or key_addresses.solana_key(text) or b""
        if len(public) in (32, 33):  # a BIP340 key is shown without its first byte
            return found | Q(public_key__in=[public, b"\2" + public, b"\3" + public])
        if len(public) == 20:
            found |= Q(public_key__in=key_addresses.public_keys_of(public))
        return found | _named(text)

    def get_urls(self) -> list[URLPattern]:
        view = self.admin_site.admin_view
        return [
            path("<uuid:key_id>/quorum/", view(self.quorum_view), name="keys_keyshare_quorum"),
            path("<uuid:key_id>/refresh/", view(self.refresh_view), name="keys_keyshare_refresh"),
            *super().get_urls(),
        ]

    def has_add_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm(PROPOSE)

    def add_view(
        self, request: HttpRequest, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        return requests.new_key(self, request)

    def quorum_view(self, request: HttpRequest, key_id: UUID) -> HttpResponse:
        """Show the form that asks for a key's new quorum."""
        return requests.change_quorum(self, request, key_id)

    def refresh_view(self, request: HttpRequest, key_id: UUID) -> HttpResponse:
        """Show the page that asks for new shares of a key."""
        return requests.refresh(self, request, key_id)

    def change_view(
        self, request: HttpRequest, object_id: str, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        share = self.get_object(request, object_id)
        if not self.has_view_permission(request, share):
            raise PermissionDenied
        if share is None:
            raise Http404
        if request.method == "POST":
            change = {"attach": self._attach_received, "names": self._name_parties}.get(request.POST.get("change", ""))
            if change is None or not request.user.has_perm(PROPOSE):
                raise PermissionDenied
            return change(request, share)
        return TemplateResponse(request, "console/key.html", self._context(request, share))

    def _context(self, request: HttpRequest, share: KeyShare) -> dict[str, Any]:
        shares = _lineage(share)
        reshares = [row for each in shares for row in each.reshares_from.all()]
        events = last_events(subjects=[str(each.pk) for each in (*shares, *reshares)], limit=_HISTORY)
        signed = [event for event in events if event.action in ("sign.done", "sign.failed")][:8]
        history = [event for event in events if not event.action.startswith("sign.")][:20]
        banned = bans.describe_bans(share)
        parties = _parties(share, {each["keygen_id"] for each in banned["parties"] if each["lifted_by"] is None})
        names = names_for(history) | {str(share.user_id): share.user.name}
        names |= {party.keygen_id: party.name for party in parties if party.name}
        known = vocabularies_for(history)
        names |= names_of(keygen_ids_in([banned, share.received_policies]))
        return {
            **self.admin_site.each_context(request),
            "title": share.title,
            "opts": self.opts,
            "media": self.media,
            "original": share,
            "share": share,
            "state": self.state_badge(share),
            "meaning": _MEANING[share.state],
            "public_key": public_key_hex(share.scheme, share.public_key),
            "parties": parties,
            "unverified": [each for each in parties if not each.verified],
            "names": names,
            "ring": ring(share.threshold, [(x.number, x.tone, plain_name(x.keygen_id, names)) for x in parties]),
            "lineage": self.lineage(shares) if len(shares) > 1 else "",
            "exports": share.exports.order_by("created_at"),
            **attaching.policies_of_key(request, share),
            "callers": callers.callers_of_key(share),
            "waiver": callers.waiver_of_key(share),
            "daily_limits": spending.daily_limits(share),
            **key_addresses.address_context(share),
            "signed": signatures.with_payments(share, signed),
            "history": [(event.time, sentence(event, names, known)) for event in history],
            "may_propose": request.user.has_perm(PROPOSE),
            "requests": lines_of(Plan.objects.filter(keys__share=share, ended_at=None).order_by("created_at")),
            "outdated": skipped.warnings_of(share=share),
            "bans": banned,
            "restored": reactivation.pending_reactivation(share),
            "choices": links({bans.KIND: str(share.id), reactivation.KIND: str(share.id)}),
        }

    @staticmethod
    def _name_parties(request: HttpRequest, share: KeyShare) -> HttpResponse:
        """Store the names that an operator gave to this key's parties."""
        parties = [each for each in _parties(share, set()) if not each.here]
        if known := [each.name for each in parties if each.verified and each.keygen_id in request.POST]:
            messages.error(request, f"No name was stored: the party of {known[0]} has a verified name already.")
            return HttpResponseRedirect(request.path)
        given = {each.keygen_id: request.POST.get(each.keygen_id) for each in parties}
        names = {party: _printable(name) for party, name in given.items() if name is not None}
        if any(len(name) > MAX_PARTY_NAME for name in names.values()):
            messages.error(request, f"No name was stored: a name can have at most {MAX_PARTY_NAME} characters.")
            return HttpResponseRedirect(request.path)
        for party, name in names.items():
            party_name(keygen_id=party, name=name, actor=actor_of(request))
        messages.success(request, "The names are stored.")
        return HttpResponseRedirect(request.path)

    @staticmethod
    def _attach_received(request: HttpRequest, share: KeyShare) -> HttpResponse:
        try:
            received_rules_attach(key_id=share.id, actor=actor_of(request))
            messages.success(request, "Attached: this share signs under the rules of its old quorum.")
        except ApiError as error:
            messages.error(request, f"Nothing was attached: {error}")
        return HttpResponseRedirect(request.path)

    def get_queryset(self, request: HttpRequest) -> QuerySet[KeyShare]:
        return super().get_queryset(request).defer("sealed_share")

    @display(description="name")
    def title(self, share: KeyShare) -> str:
        return share.title

    @display(description="state", ordering="state")
    def state_badge(self, share: KeyShare) -> SafeString:
        marks = [share.state, *(["suspended"] if share.suspended else [])]
        marks += ["exported whole"] if share.exported_at else []
        return format_html_join(" ", "{}", ((badge(mark),) for mark in marks))

    @display(description="quorum")
    def quorum(self, share: KeyShare) -> str:
        return f"{share.threshold} of {len(share.parties)}" if share.threshold else "–"

    @display(description="public key")
    def public(self, share: KeyShare) -> SafeString | str:
        return short(shown) if (shown := public_key_hex(share.scheme, share.public_key)) else "–"

    @staticmethod
    def lineage(shares: list[KeyShare]) -> SafeString:
        return format_html_join(
            " → ",
            '<a class="vx-link" href="{}">generation {}</a> {}',
            (
                (reverse("admin:keys_keyshare_change", args=[other.pk]), other.generation, badge(other.state))
                for other in shares
            ),
        )


def _named(text: str) -> Q:
    """Return the condition for keys whose name has all words of `text`.

    Plain words and ids use the index of names. There only the last word's end may be missing, because PostgreSQL would
    otherwise read each key with the most common word. The index depends on the database's locale for other characters,
    so a text with accents or punctuation is compared with every name.
    """
    if not (stored_id(text) or re.fullmatch(r"[A-Za-z0-9\s]+", text, re.ASCII)):
        return Q(*(("name__regex", pattern(word)) for word in set(text.replace(",", " ").split()) or [text]))
    words = " & ".join(re.findall(r"[A-Za-z0-9]+", text))
    return Q(SearchVectorExact(NAME_WORDS, SearchQuery(f"{words}:*", search_type="raw", config="simple")))


def _printable(name: str) -> str:
    return "".join(filter(str.isprintable, " ".join(name.split()))).strip()


def _parties(share: KeyShare, banned: Collection[str]) -> list[PartyRow]:
    """Return the parties of a key, numbered from 1 in the order of their x coordinates.

    Before the key generation, only this vertex's party is known.
    """
    here = selectors.keygen_id(share)
    ids = [encode_keygen_id(bytes.fromhex(party)) for party in share.parties] or [here]
    names = names_of(ids)
    return [PartyRow(n, each, names.get(each, ""), each == here, each in banned) for n, each in enumerate(ids, 1)]


def _lineage(share: KeyShare) -> list[KeyShare]:
    """Return the share's predecessors, oldest first, then the share, then its successors."""
    ancestors: list[KeyShare] = []
    seen: set[UUID] = set()
    older = share.predecessor
    while older is not None and older.pk not in seen:
        seen.add(older.pk)
        ancestors.insert(0, older)
        older = older.predecessor
    return [*ancestors, share, *share.successors.order_by("created_at")]
