"""The pages on which operators decide about a share's backup, and download it."""

from datetime import datetime
from http import HTTPStatus
from typing import Any, cast
from uuid import UUID

from django.conf import settings
from django.contrib import messages
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect, JsonResponse

from audit.names import uuids_in
from console.pages.decisions import DecisionPage
from console.toolkit.forms.decision import actor_of
from keys import clock
from keys.calls.answers import Answer
from keys.calls.call import Call, Preference
from keys.calls.performing import perform
from keys.calls.sealed_secrets import AnswerKey
from keys.exports.backup import DOWNLOAD, download_request
from keys.exports.backup_decision import may_download
from keys.models import KeyShare, Operation
from reshare.orders import rescue
from reshare.services.rescue_share import rescue_request
from vertex.errors import ApiError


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
