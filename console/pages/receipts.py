"""The pages by which operators exchange files of receipts with a vertex that is no peer, and add drills."""

from collections.abc import Iterable
from datetime import timedelta
from uuid import UUID

from django.contrib import admin, messages
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect, JsonResponse
from django.shortcuts import get_object_or_404
from django.template.response import TemplateResponse
from django.urls import URLPattern, path, reverse
from django.utils import timezone
from vertex_input.errors import InputError
from vertex_input.files import decode

from audit.models import Deletion
from audit.services.people import PROPOSE
from console.toolkit.forms.decision import actor_of
from keys.models import KeyShare
from reshare.ledger import files
from reshare.ledger.entries import GenerationEvidence, accounts_of
from reshare.ledger.intake import take
from reshare.ledger.kits import add_drills
from reshare.models import Move, Reshare
from vertex.errors import ApiError

_ADDED = "receipts"  # the session's entry with the generations (hex) of the last file


def urls() -> list[URLPattern]:
    """Return the routes of these pages, below those of the deletions."""
    guard = admin.site.admin_view
    return [
        path("drills/", guard(_drills), name="audit_deletion_drills"),
        path("receipts/", guard(_page), name="audit_deletion_receipts"),
        path("receipts/answer/", guard(_answer), name="audit_deletion_receipts_answer"),
        path("receipts/key/<uuid:share_id>/", guard(_of_key), name="audit_deletion_receipts_of_key"),
        path("receipts/move/<uuid:move_id>/", guard(_of_move), name="audit_deletion_receipts_of_move"),
    ]


def _require(request: HttpRequest, permission: str = "audit.view_deletion") -> None:
    if not request.user.has_perm(permission):
        raise PermissionDenied


def _page(request: HttpRequest) -> HttpResponse:
    _require(request)
    if request.method == "POST":
        _require(request, PROPOSE)
        _add(request)
        return HttpResponseRedirect(request.path)
    gids = list(map(bytes.fromhex, request.session.get(_ADDED, ())))
    attempts = Reshare.objects.filter(gid__in=gids).select_related("old_share", "new_share").defer("hellos")
    context = {
        **admin.site.each_context(request),
        "title": "Add a file of receipts",
        "opts": Deletion._meta,
        "may_add": request.user.has_perm(PROPOSE),
        "has_answer": bool(gids),
        "attempts": attempts.order_by("created_at"),
        "waits": any(row.state in Reshare.OPEN for row in attempts),
    }
    # Reload only just after the upload, because a reload empties the form.
    reloads = context["waits"] and any(row.created_at > timezone.now() - timedelta(seconds=20) for row in attempts)
    return TemplateResponse(request, "console/receipts.html", context, headers={"Refresh": "2"} if reloads else None)


def _add(request: HttpRequest) -> None:
    request.session.pop(_ADDED, None)
    if (upload := request.FILES.get("file")) is None:
        messages.error(request, "Nothing was stored: choose a file.")
        return
    try:
        entries = files.read(upload.read())
        new = take(entries, actor=actor_of(request))
    except ApiError as error:
        messages.error(request, f"Nothing was stored or erased: {error}.")
        return
    request.session[_ADDED] = list(dict.fromkeys(entry.gid.hex() for entry in entries))
    messages.success(request, f"All signatures are valid. New receipts and declarations: {new}.")


def _drills(request: HttpRequest) -> HttpResponse:
    _require(request)
    if request.method != "POST":
        context = {"title": "Add drills", "opts": Deletion._meta, "may_add": request.user.has_perm(PROPOSE)}
        return TemplateResponse(request, "console/drills.html", admin.site.each_context(request) | context)
    _require(request, PROPOSE)
    try:
        text = "\n".join(decode(upload.read(), "a file") for upload in request.FILES.getlist("file"))
        messages.success(request, f"All drills are valid. New ones: {add_drills(text, actor=actor_of(request))}.")
    except (ApiError, InputError) as error:
        messages.error(request, f"Nothing was stored: {error}.")
    return HttpResponseRedirect(request.path)


def _answer(request: HttpRequest) -> HttpResponse:
    _require(request)
    accounts = (account for gid in request.session.get(_ADDED, ()) for account in accounts_of(bytes.fromhex(gid)))
    return _download(request, accounts, "answer", files.ANSWER_BYTES)


def _of_key(request: HttpRequest, share_id: UUID) -> HttpResponse:
    _require(request)
    share = get_object_or_404(KeyShare, id=share_id)
    return _download(request, files.accounts_to_carry([share.identity_id]), f"key-{share_id}")


def _of_move(request: HttpRequest, move_id: UUID) -> HttpResponse:
    _require(request)
    keys = Reshare.objects.filter(moved__move=get_object_or_404(Move, id=move_id)).values_list("identity", flat=True)
    return _download(request, files.accounts_to_carry(set(keys)), f"move-{move_id}")


def _download(
    request: HttpRequest, accounts: Iterable[GenerationEvidence], name: str, limit: int = files.FILE_BYTES
) -> HttpResponse:
    content = files.write(accounts, limit)
    if not content["entries"]:
        messages.error(request, "There is no file to download, because there is no reshare or copy to report.")
        return HttpResponseRedirect(reverse("admin:audit_deletion_receipts"))
    if not content["is_whole"]:
        messages.warning(
            request,
            "Some receipts didn't fit in the file. Add the other vertex's answer to it, then download the next file.",
        )
    return JsonResponse(content, headers={"Content-Disposition": f'attachment; filename="receipts-{name}.json"'})
