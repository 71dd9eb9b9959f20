"""The page "Recovery kits": the custodians, their enrolment, and the download of stored kits."""

from typing import Any

from django.contrib import admin, messages
from django.core.exceptions import PermissionDenied
from django.db.models import Count, Max, Min, QuerySet
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseBase, HttpResponseRedirect
from django.urls import URLPattern, path, reverse
from django.utils.safestring import SafeString
from unfold.decorators import display

from audit.services.people import PROPOSE
from console.pages.decisions import decision_url
from console.pages.policy_pages import render
from console.toolkit.forms.decision import actor_of
from console.toolkit.forms.kits import ChallengeForm, EnrolForm, owner_text
from console.toolkit.lists.admins import ReadOnlyAdmin
from console.toolkit.wording.labels import whole
from peers.kits import custodians, files
from peers.models import Custodian
from peers.plans.members import Members
from vertex.errors import ApiError
from vertex.kits.custodians import fingerprint, public_text

_SHOWN = 50  # requests whose kits the page lists


@admin.register(Custodian)
class CustodianAdmin(ReadOnlyAdmin):
    empty_text = (
        "A recovery kit needs custodians, who keep their keys offline. You can add them when you request a kit."
    )
    who_adds = "Only operators and approvers can enrol or remove custodians, and download kits."
    change_list_template = "console/custodians.html"
    list_after_template = "console/parts/kit_files.html"
    search_fields = ["name"]
    ordering = ["name"]
    list_display = ["custodian", "shown_fingerprint"]

    def get_queryset(self, request: HttpRequest) -> QuerySet[Custodian]:
        return custodians.all_custodians()

    def get_urls(self) -> list[URLPattern]:
        download = self.admin_site.admin_view(self.download_view)
        return [
            path("kits/<slug:id>/", download, name="kit_download"),
            path("plans/<uuid:plan_id>/", download, name="kits_download"),
            *super().get_urls(),
        ]

    def has_add_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm(PROPOSE)

    def _actor(self, request: HttpRequest) -> str:
        if not self.has_add_permission(request):
            raise PermissionDenied(self.who_adds)
        return actor_of(request)

    @display(description="custodian", ordering="name")
    def custodian(self, row: Any) -> str:
        return f"{row.name}, {row.owned}"

    @display(description="fingerprint")
    def shown_fingerprint(self, row: Custodian) -> SafeString:
        return whole(fingerprint(bytes(row.key)))

    def get_changelist_instance(self, request: HttpRequest) -> Any:
        found = super().get_changelist_instance(request)
        if found.result_list:
            members = Members.read()
            for row in found.result_list:
                row.owned = owner_text(custodians.described(row, members)["owner"])
        return found

    def changelist_view(self, request: HttpRequest, extra_context: dict[str, Any] | None = None) -> HttpResponse:
        made = (
            files.stored_kits().values("plan_id").annotate(n=Count("id"), key=Min("public_key"), at=Max("created_at"))
        )
        return super().changelist_view(request, {"made": made.order_by("-at")[:_SHOWN], "shown": _SHOWN})

    def download_view(self, request: HttpRequest, **chosen: Any) -> HttpResponseBase:
        """Send one kit, or all of a plan."""
        try:
            return files.download(files.stored_kits().filter(**chosen), actor=self._actor(request))
        except ApiError as error:
            raise Http404 from error

    def add_view(
        self, request: HttpRequest, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        """Show the form of a custodian. Its first button sends the challenge, and its second leads to the decision."""
        actor, data = self._actor(request), request.POST if request.method == "POST" else None
        try:
            members = Members.read()
        except ApiError as error:
            return render(request, self, "custodian_new", title="Enrol a custodian", closed=error.message)
        form = EnrolForm(None if "challenge" in request.POST else data, members)
        first = ChallengeForm(data, members) if "challenge" in request.POST else form
        if first.is_valid():
            try:
                if first is not form:
                    text = custodians.challenge_for(**first.cleaned_data, actor=actor)
                    headers = {"Content-Disposition": 'attachment; filename="challenge.txt"'}
                    return HttpResponse(text, content_type="text/plain", headers=headers)
                decision = custodians.custodian_request(**form.cleaned_data, actor=actor)
                return HttpResponseRedirect(decision_url(decision.kind, decision.subject))
            except ApiError as error:
                first.refuse(error)
        return render(request, self, "custodian_new", title="Enrol a custodian", form=form, first=first)

    def change_view(
        self, request: HttpRequest, object_id: str, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        """Show a custodian. A POST removes it."""
        row = self.get_object(request, object_id)
        if not self.has_view_permission(request, row):
            raise PermissionDenied
        if row is None:
            raise Http404
        if request.method != "POST":
            shown = custodians.described(row, Members.read())
            shown |= {"owner": owner_text(shown["owner"]), "public_key": public_text(bytes(row.key)), "row": row}
            return render(
                request, self, "custodian", title=row.name, may_remove=self.has_add_permission(request), **shown
            )
        if request.POST.get("change") != "remove":
            raise PermissionDenied
        try:
            custodians.custodian_remove(name=row.name, actor=self._actor(request))
        except ApiError as error:  # another operator has just removed it
            raise Http404 from error
        messages.success(request, f"The custodian {row.name} was removed. Their key can still open existing kits.")
        return HttpResponseRedirect(reverse("admin:peers_custodian_changelist"))
