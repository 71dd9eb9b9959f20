"""The console's page of the emergency stop."""

from typing import Any

from django.contrib import admin, messages
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.template.response import TemplateResponse

from audit.names import names_of
from audit.services.people import PROPOSE
from console.pages.decisions import decision_url
from console.pages.policy_pages import waiting_url
from console.toolkit.forms import shown
from console.toolkit.forms.decision import actor_of
from console.toolkit.lists.admins import ReadOnlyAdmin
from keys.models import Stop
from keys.safeguards import lost_periods, stopping


@admin.register(Stop)
class StopAdmin(ReadOnlyAdmin):
    """The page that shows whether the vertex is stopped, with a button to stop it.

    It replaces Django's list of rows.
    """

    def changelist_view(self, request: HttpRequest, extra_context: dict[str, Any] | None = None) -> HttpResponse:
        if not self.has_view_permission(request):
            raise PermissionDenied
        stop = Stop.objects.first()
        shown.bind(request, stop and stop.stopped_at)
        if request.method == "POST":
            if not request.user.has_perm(PROPOSE):
                raise PermissionDenied
            stopping.stop(actor=actor_of(request), reason=request.POST.get("reason", ""))
            messages.success(request, "The vertex is stopped.")
            return HttpResponseRedirect(request.path)
        context = {
            **self.admin_site.each_context(request),
            "title": "Emergency stop",
            "opts": self.opts,
            "media": self.media,
            "stopped": stop,
            "names": names_of([stop.stopped_by] if stop else []),
            "waiting": waiting_url(stopping.StartDecision.name, stopping.SUBJECT),
            "lost_periods": lost_periods.recent(),
            "may_stop": request.user.has_perm(PROPOSE),
            "start_url": decision_url(stopping.StartDecision.name, stopping.SUBJECT),
        }
        return TemplateResponse(request, "console/stop.html", context)
