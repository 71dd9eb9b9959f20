"""The console's list of keys, with one row for each key, and the forms on a key's page. It loads no sealed secrets."""

from datetime import datetime
from typing import Any
from uuid import UUID

from django.contrib import admin, messages
from django.core.exceptions import PermissionDenied
from django.db.models import Q, QuerySet
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.template.response import TemplateResponse
from django.urls import URLPattern, path
from django.utils.html import format_html_join
from django.utils.safestring import SafeString
from unfold.decorators import display
from vertex_input.characters import stripped

from audit.names import uuids_in
from audit.searching import spellings, whole_pattern
from audit.services.people import PROPOSE
from console.pages import key_page, requests
from console.pages.owners import change_owner
from console.pages.reshare_approvals import approve_in_advance
from console.toolkit.forms import shown
from console.toolkit.forms.decision import actor_of
from console.toolkit.lists.admins import GrowingAdmin, rows_of_attempt
from console.toolkit.wording.labels import badge, short
from keys.models import ApiUser, KeyShare, PartyName
from keys.names import party_name
from keys.policies.received_rules import received_rules_attach
from keys.selectors import public_key_hex
from keys.shares.generations import present_shares
from vertex.errors import ApiError

MAX_PARTY_NAME = PartyName._meta.get_field("name").max_length or 0


@admin.register(KeyShare)
class KeyShareAdmin(GrowingAdmin):
    empty_text = "Use “New key” to create a key with your peers, or have your software create one as an API user."
    who_adds = requests.WHO_ASKS
    change_list_template = "console/keys.html"
    list_after_template = "console/parts/make_kits.html"
    list_display = ["title", "state_badge", "quorum", "user", "policy", "generation", "public", "changed"]
    list_filter = ["state", "scheme"]
    search_fields = ["id", "user", "policy"]
    search_help_text = "Name, id, public key, address or user"
    list_select_related = ["user", "policy"]
    ordering = ["-created_at"]

    def get_search_results(self, request: HttpRequest, queryset: QuerySet[Any], search_term: str) -> Any:
        return super().get_search_results(request, present_shares(queryset), search_term)

    def matches(self, text: str) -> Q:
        """Return the condition for keys with this id, user or policy. `Term` adds names, public keys and addresses."""
        users = ApiUser.objects.filter(name__regex=whole_pattern(text)).values_list("pk", flat=True)
        found = super().matches(text) | Q(user__in=list(users))
        ids: list[Any] = [*uuids_in(list(spellings(text))), *rows_of_attempt(text, self.opts.label)]
        for share in KeyShare.objects.filter(id__in=ids).defer("sealed_share"):
            found |= Q(id=key_page.shown_share(share).id)  # the id of any generation finds the key
        return found

    def get_urls(self) -> list[URLPattern]:
        view = self.admin_site.admin_view
        return [
            path("<uuid:key_id>/quorum/", view(self.quorum_view), name="keys_keyshare_quorum"),
            path("<uuid:key_id>/approve-reshare/", view(self.approval_view), name="keys_keyshare_approve_reshare"),
            path("<uuid:key_id>/owner/", view(self.owner_view), name="keys_keyshare_owner"),
            path("<uuid:key_id>/refresh/", view(self.refresh_view), name="keys_keyshare_refresh"),
            path("<uuid:key_id>/kit/", view(self.kit_view), name="keys_keyshare_kit"),
            path("kit/", view(self.kit_view), name="keys_keyshare_kit"),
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

    def approval_view(self, request: HttpRequest, key_id: UUID) -> HttpResponse:
        """Show the form that approves a reshare in a room in advance."""
        return approve_in_advance(self, request, key_id)

    def owner_view(self, request: HttpRequest, key_id: UUID) -> HttpResponse:
        """Show the form that asks for a key's new owner."""
        return change_owner(self, request, key_id)

    def refresh_view(self, request: HttpRequest, key_id: UUID) -> HttpResponse:
        """Show the page that asks for new shares of a key."""
        return requests.refresh(self, request, key_id)

    def kit_view(self, request: HttpRequest, key_id: UUID | None = None) -> HttpResponse:
        """Show the form that asks for recovery kits."""
        return requests.make_kits(self, request, key_id)

    def change_view(
        self, request: HttpRequest, object_id: str, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        share = self.get_object(request, object_id)
        if not self.has_view_permission(request, share):
            raise PermissionDenied
        if share is None:
            raise Http404
        share = key_page.shown_share(share)
        typed = PartyName.objects.filter(party__in=list(map(bytes.fromhex, share.parties))).order_by("party")
        shown.bind(request, [share.received_policies, list(typed.values_list("name", flat=True))])
        if request.method == "POST":
            change = {"attach": self._attach_received, "names": self._name_parties}.get(request.POST.get("change", ""))
            if change is None or not request.user.has_perm(PROPOSE):
                raise PermissionDenied
            return change(request, share)
        page = {"opts": self.opts, "media": self.media, "state": self.state_badge(share)}
        context = self.admin_site.each_context(request) | page | key_page.context_of(request, share)
        return TemplateResponse(request, "console/key.html", context)

    @staticmethod
    def _name_parties(request: HttpRequest, share: KeyShare) -> HttpResponse:
        """Store the names that an operator gave to this key's parties."""
        parties = [party for party in key_page.parties_of(share, set()) if not party.here]
        if known := [party.name for party in parties if party.verified and party.keygen_id in request.POST]:
            messages.error(request, f"No name was stored: the share of {known[0]} already has a verified name.")
            return HttpResponseRedirect(request.path)
        given = {party.keygen_id: request.POST.get(party.keygen_id) for party in parties}
        names = {party: _printable(name) for party, name in given.items() if name is not None}
        if any(len(name) > MAX_PARTY_NAME for name in names.values()):
            messages.error(request, f"No name was stored: a name can have at most {MAX_PARTY_NAME} characters.")
            return HttpResponseRedirect(request.path)
        for party, name in names.items():
            party_name(keygen_id=party, name=name, actor=actor_of(request))
        messages.success(request, "The names were saved.")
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
        marks = ["missing"] if share.is_missing else [share.state, *(["suspended"] if share.suspended else [])]
        marks += ["exported whole"] if share.exported_at else []
        return format_html_join(" ", "{}", ((badge(mark),) for mark in marks))

    @display(description="last change")
    def changed(self, share: KeyShare) -> datetime:
        return share.erased_at or share.activated_at or share.created_at

    @display(description="quorum")
    def quorum(self, share: KeyShare) -> str:
        return f"{share.threshold} of {len(share.parties)}" if share.threshold else "–"

    @display(description="public key")
    def public(self, share: KeyShare) -> SafeString | str:
        return short(public_key) if (public_key := public_key_hex(share.scheme, share.public_key)) else "–"


def _printable(name: str) -> str:
    return stripped(" ".join(name.split())).strip()
