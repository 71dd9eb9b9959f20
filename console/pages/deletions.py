"""The console pages about the deletion of key shares that a reshare replaces."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from django.contrib import admin
from django.core.exceptions import PermissionDenied
from django.http import Http404, HttpRequest, HttpResponse
from django.template.response import TemplateResponse
from django.utils.safestring import SafeString
from unfold.decorators import display

from audit import selectors
from audit.models import Deletion
from audit.names import names_of
from audit.services import DeleteShare
from audit.statement import DeletionStatement
from console.pages.decisions import DecisionPage
from console.toolkit.admins import GrowingAdmin, names_on
from console.toolkit.labels import badge, named
from console.toolkit.sentences import actor_name


@dataclass(frozen=True, slots=True)
class PartyRow:
    """A table row for one party, with the states of its new and old share. The state of a missing share is empty."""

    keygen_id: str
    here: bool
    role: str
    new_share: str
    old_share: str


def party_rows(deletion: Deletion) -> list[PartyRow]:
    """Return a row for each party: first the old quorum, then the parties that join the new one."""
    statement = DeletionStatement.parse(deletion.statement)
    states = {row.keygen_id: row.state for row in selectors.deletions(attempt=deletion.attempt)}
    old, new = statement.old.parties, statement.new.parties
    rows = []
    for party in [*old, *(party for party in new if party not in old)]:
        role = "joining" if party not in old else "remaining" if party in new else "leaving"
        stored = "stored" if party in statement.stored else "waiting"
        rows.append(
            PartyRow(
                keygen_id=party,
                here=party == deletion.keygen_id,
                role=role,
                new_share=stored if party in new else "",
                old_share=states.get(party, "pending") if party in old else "",
            )
        )
    return rows


@admin.register(Deletion)
class DeletionAdmin(GrowingAdmin):
    """The console's list of old shares to delete. Operators decide only about this vertex's shares."""

    empty_text = "When a reshare replaces shares, the old ones appear here until they are erased."
    list_display = ["key", "generation", "state_badge", "whose", "decided", "created_at"]
    list_filter = ["state", "own"]
    search_fields = ["id", "attempt", "key_id"]
    search_help_text = "Id of a key, or rid of a reshare"
    ordering = ["-own", "-created_at"]

    def ids_in(self, deletion: Deletion) -> Iterable[str]:
        return str(deletion.key_id or ""), bytes(deletion.gid).hex(), deletion.keygen_id, deletion.decided_by or ""

    @display(description="old share of")
    def key(self, deletion: Deletion) -> str:
        names, public_key = names_on(deletion), str(deletion.statement["key"]["public_key"])
        return names.get(str(deletion.key_id)) or names.get(bytes(deletion.gid).hex()) or f"key {public_key[:10]}…"

    @display(description="generation")
    def generation(self, deletion: Deletion) -> str:
        return str(deletion.statement["key"]["generation"])

    @display(description="held by")
    def whose(self, deletion: Deletion) -> SafeString | str:
        return badge("this vertex", "busy") if deletion.own else named(deletion.keygen_id, names_on(deletion))

    @display(description="decided by")
    def decided(self, deletion: Deletion) -> SafeString | str:
        return actor_name(deletion.decided_by, names_on(deletion))

    def change_view(
        self, request: HttpRequest, object_id: str, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        deletion = self.get_object(request, object_id)
        if not self.has_view_permission(request, deletion):
            raise PermissionDenied
        if deletion is None:
            raise Http404
        page = DecisionPage(request, kind=DeleteShare.name, subject=str(deletion.pk)) if deletion.own else None
        if page is None and request.method == "POST":
            raise PermissionDenied
        if page is not None and (answer := page.handle_post()) is not None:
            return answer
        parties = party_rows(deletion)
        people = (deletion.requested_by, deletion.decided_by or "")
        names = names_of([str(deletion.key_id), *(row.keygen_id for row in parties), *people])
        context = {
            **self.admin_site.each_context(request),
            "names": names,
            "key_name": names.get(str(deletion.key_id)),
            "title": "Deletion of an old share",
            "opts": self.opts,
            "media": self.media,
            "deletion": deletion,
            "statement": DeletionStatement.parse(deletion.statement),
            "parties": parties,
            "progress": selectors.deletion_progress(deletion=deletion),
            "past": deletion if deletion.decided_by else None,
            **(page.context() if page is not None else {}),
        }
        return TemplateResponse(request, "console/deletion.html", context)
