"""The console's page of protocol sessions. It loads no sealed secrets."""

from collections.abc import Iterable
from typing import Any

from django.contrib import admin, messages
from django.core.exceptions import PermissionDenied
from django.db.models import Q, QuerySet
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse
from django.utils.html import format_html
from django.utils.safestring import SafeString
from unfold.decorators import display

from audit.peer_names import with_peers
from console.toolkit.forms.decision import actor_of
from console.toolkit.lists.admins import GrowingAdmin, KnownValuesFilter
from console.toolkit.wording.labels import short
from keys.models import ProtocolSession
from keys.safeguards.stopping import MAX_REASON
from keys.sessions.cancelling import cancel_room_request, may_cancel
from vertex.errors import ApiError


class OutcomeFilter(admin.SimpleListFilter):
    """A filter for the few sessions that are still open, and for those that failed."""

    title, parameter_name = "outcome", "outcome"

    def lookups(self, request: HttpRequest, model_admin: Any) -> Iterable[tuple[str, str]]:
        return ("open", "open"), ("failed", "failed")

    def queryset(self, request: HttpRequest, queryset: QuerySet[ProtocolSession]) -> QuerySet[ProtocolSession]:
        conditions = {"open": Q(finished_at=None), "failed": Q(error__isnull=False)}
        return queryset.filter(conditions.get(self.value() or "", Q()))


def _cancel(request: HttpRequest, session: ProtocolSession) -> None:
    """Cancel a session's request as the signed-in operator, and leave a message about the outcome."""
    reason = request.POST.get("reason", "").replace("\0", "")[:MAX_REASON]
    try:
        if session.operation and cancel_room_request(session.operation, actor=actor_of(request), reason=reason):
            messages.success(request, "Cancelled. No share was changed.")
        else:
            messages.error(request, "Nothing was changed: no request is waiting in this room.")
    except ApiError as error:
        messages.error(request, f"Nothing was changed: {error.message}.")


@admin.register(ProtocolSession)
class ProtocolSessionAdmin(GrowingAdmin):
    change_form_template = "console/session.html"
    empty_text = "Each signature, key generation and reshare in which this vertex takes part appears here."
    list_display = ["kind", "key", "state_badge", "asking_peer", "room_short", "created_at", "finished_at"]
    list_filter = [("kind", KnownValuesFilter), OutcomeFilter]
    known_values = {"kind": ["export", "import", "keygen", "kit", "reshare", "sign"]}
    search_fields = ["id", "room", "share"]
    search_help_text = "Key, id or room"
    list_select_related = ["share"]
    ordering = ["-created_at"]
    fields = [
        "kind",
        "key",
        "state_badge",
        "asking_peer",
        "round",
        "relay",
        "room_short",
        "room_size",
        "deadline",
        "lease_until",
        "problem",
        "id",
        "created_at",
        "finished_at",
    ]

    def get_queryset(self, request: HttpRequest) -> QuerySet[ProtocolSession]:
        return super().get_queryset(request).defer("sealed_seed", "share__sealed_share")

    def change_view(
        self, request: HttpRequest, object_id: str, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        """Show a session. A POST cancels its request."""
        session = self.get_object(request, object_id)
        may_decide = session is not None and self.has_propose_permission(request)
        if request.method != "POST":
            return super().change_view(request, object_id, form_url, {"may_cancel": may_decide and may_cancel(session)})
        if request.POST.get("change") != "cancel" or not may_decide:
            raise PermissionDenied
        _cancel(request, session)
        return HttpResponseRedirect(request.path)

    @display(description="problem")
    def problem(self, session: ProtocolSession) -> str:
        return with_peers(session.error["err_msg"]) if session.error else "none"

    @display(description="asked by peer")
    def asking_peer(self, session: ProtocolSession) -> str:
        return session.peer or "–"

    @display(description="room")
    def room_short(self, session: ProtocolSession) -> SafeString:
        return short(session.room)

    @display(description="key")
    def key(self, session: ProtocolSession) -> SafeString:
        url = reverse("admin:keys_keyshare_change", args=[session.share_id])
        return format_html('<a class="vx-link" href="{}">{}</a>', url, session.share.title)
