"""Console pages about moves: the progress of each key, and a button that pauses the move."""

from typing import Any

from django.contrib import admin, messages
from django.core.exceptions import PermissionDenied
from django.db.models import Count, QuerySet
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.template.response import TemplateResponse
from unfold.decorators import display

from audit.peer_names import holders_of
from audit.services.people import PROPOSE
from console.pages.decisions import decision_url
from console.toolkit.admins import GrowingAdmin
from console.toolkit.decision_form import actor_of
from console.toolkit.vertices import Vertices
from reshare.models import Move
from reshare.orders import moves
from reshare.orders.move_decision import MoveKeys
from reshare.services.move_keys import move_detail
from vertex.errors import ApiError

_SHOWN = 200  # maximum number of keys that the page lists


@admin.register(Move)
class MoveAdmin(GrowingAdmin):
    empty_text = "API users can ask to move many keys to another vertex at once. Then operators decide here."
    list_display = ["title", "user", "state_badge", "created_at"]
    list_filter = ["state"]
    search_fields = ["id"]
    search_help_text = "Id of a move"
    list_select_related = ["user"]
    ordering = ["-created_at"]

    def get_queryset(self, request: HttpRequest) -> QuerySet[Move]:
        return super().get_queryset(request).annotate(number=Count("keys"))

    @display(description="move")
    def title(self, move: Any) -> str:
        return f"{move.number} keys"

    def change_view(
        self, request: HttpRequest, object_id: str, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        """Show the progress of a move. A POST pauses the move."""
        move = self.get_object(request, object_id)
        if not self.has_view_permission(request, move):
            raise PermissionDenied
        if move is None:
            raise Http404
        if request.method == "POST":
            return self._pause(request, move)
        detail = move_detail(move)
        left = [key for key in detail["keys"] if key["stage"] != "moved" or key["waits_for"]]
        vertices, shown = Vertices(move.vertices), left[:_SHOWN]
        peers = holders_of({party for key in shown for party in key["waits_for_parties"]})
        for key in shown:
            key["waits_for"] = sorted(
                vertices.of_parties(key["waits_for_parties"], key["facts"]["old"]["parties"], peers)
            )
        context = {
            **self.admin_site.each_context(request),
            "title": "Move",
            "opts": self.opts,
            "media": self.media,
            "move": move,
            "detail": detail,
            "vertices": vertices.listed(),
            "left": shown,
            "more": max(0, len(left) - _SHOWN),
            "decision_url": decision_url(MoveKeys.name, str(move.id)),
            "may_decide": request.user.has_perm(PROPOSE),
        }
        return TemplateResponse(request, "console/move.html", context)

    @staticmethod
    def _pause(request: HttpRequest, move: Move) -> HttpResponse:
        if not request.user.has_perm(PROPOSE):
            raise PermissionDenied
        try:
            moves.pause(move, actor=actor_of(request))
            messages.success(request, "Paused. Reshares that are committed go on.")
        except ApiError as error:
            messages.error(request, f"Nothing was changed: {error}.")
        return HttpResponseRedirect(request.path)
