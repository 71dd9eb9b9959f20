"""The page about automatic backups and unrecoverable keys, and those on which operators get a manual backup."""

from datetime import datetime
from http import HTTPStatus
from typing import Any, cast
from uuid import UUID

from django.conf import settings
from django.contrib import admin, messages
from django.core.exceptions import PermissionDenied
from django.core.paginator import Paginator
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect, JsonResponse
from django.template.response import TemplateResponse

from audit.names import uuids_in
from audit.services.people import PROPOSE
from console.pages.decisions import DecisionPage, decision_url
from console.toolkit.forms.decision import actor_of
from keys import clock
from keys.calls.answers import Answer
from keys.calls.call import Call, Preference
from keys.calls.performing import perform
from keys.calls.sealed_secrets import AnswerKey
from keys.exports.backup import DOWNLOAD, download_request
from keys.exports.backup_decision import may_download
from keys.models import KeyShare, Operation
from reshare.backups.approval import backup_fault, valid_approval
from reshare.backups.passes import APPROVAL, SUBJECT
from reshare.backups.selectors import shares_to_back_up, shares_without_file
from reshare.ledger.unrecoverable import ACCEPT_UNRECOVERABLE, ALL, unrecoverable_keys
from reshare.orders import rescue
from reshare.services.rescue_share import rescue_request
from vertex.errors import ApiError

_SHOWN = 50  # keys


def backups_page(request: HttpRequest) -> HttpResponse:
    """Show whether automatic backups work, and which keys could not be recovered."""
    if not request.user.has_perms(["keys.view_keyshare", "audit.view_decision"]):
        raise PermissionDenied
    page = Paginator(unrecoverable_keys(), _SHOWN).get_page(request.GET.get("page"))
    shares = shares_to_back_up().count()
    context = {
        "title": "Backups",
        "approval": valid_approval(),
        "fault": backup_fault(),
        "shares": shares,
        "written": shares - shares_without_file().count(),
        "page": page,
        "keys": [(share, decision_url(ACCEPT_UNRECOVERABLE.name, str(share.id))) for share in page],
        "accepted": len(unrecoverable_keys(accepted=True)),
        "may_propose": request.user.has_perm(PROPOSE),
        "approve_url": decision_url(APPROVAL, SUBJECT),
        "accept_all_url": decision_url(ACCEPT_UNRECOVERABLE.name, ALL),
    }
    return TemplateResponse(request, "console/backups.html", admin.site.each_context(request) | context)


class BackupPage(DecisionPage):
    """The decision's page. For an operator with an unused approval, the download replaces the form."""

    def __init__(self, request: HttpRequest, *, kind: str, subject: str) -> None:
        self.share = self._share_of(subject)
        super().__init__(request, kind=kind, subject=subject)

    def _share_of(self, subject: str) -> KeyShare:
        return KeyShare.objects.defer("sealed_share").get(id__in=uuids_in([subject]))

    def _may_download(self) -> bool:
        return may_download(self.share, actor_of(self.request))

    def _request_file(self, operation: Operation, answer_to: bytes) -> None:
        download_request(operation=operation, share=self.share, answer_to=answer_to)

    def context(self) -> dict[str, Any]:
        context = super().context() | {"above_facts": "console/parts/backup.html"}
        if self.question is not None and self._may_download():
            return context | {"file_name": self._file_name, "question": None, "heading": "The backup is approved."}
        return context

    def handle_post(self) -> HttpResponse | None:
        if "download" not in self.request.POST:
            return super().handle_post()
        if not self.may_decide:
            raise PermissionDenied
        try:
            return self._download()
        except ApiError as error:
            messages.error(self.request, f"Nothing was downloaded: {self.closed or error}.")
            return HttpResponseRedirect(self.request.path)

    @property
    def _file_name(self) -> str:
        return f"{self.share.id}.backup"

    def _download(self) -> HttpResponse:
        """Wait for a worker's backup, and return the file that `vertex-client backup save` would write."""
        answer_key, wait = AnswerKey(), Preference(respond_async=False, seconds=settings.VERTEX_SYNC_TIMEOUT)
        call = Call(caller=actor_of(self.request), action=DOWNLOAD, time=clock.now(), preference=wait)

        def start(operation: Operation, deadline: datetime) -> None:
            self._request_file(operation, answer_key.public)

        answer = cast("Answer", perform(call, start=start, answer_key=answer_key))
        if answer.status != HTTPStatus.OK:
            raise ApiError.from_body(answer.body)
        saved = {"Content-Disposition": f'attachment; filename="{self._file_name}"'}
        return JsonResponse({"scheme": self.share.scheme, **answer.body}, headers=saved)


class RescuePage(BackupPage):
    """The same page for the rescue backup of a reshare's new share."""

    def _share_of(self, subject: str) -> KeyShare:
        return KeyShare.objects.defer("sealed_share").get(reshares_to=UUID(subject))

    def _may_download(self) -> bool:
        return rescue.may_download(self.subject, actor_of(self.request))

    def _request_file(self, operation: Operation, answer_to: bytes) -> None:
        rescue_request(operation=operation, reshare_id=self.subject, answer_to=answer_to)

    @property
    def _file_name(self) -> str:
        return f"{self.share.id}.rescue"
