"""The report for auditors about a move, a key or a period, and the download of its proof."""

from typing import Any, TypeVar

from django.contrib import admin
from django.core.exceptions import PermissionDenied, ValidationError
from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import get_object_or_404
from django.template.response import TemplateResponse
from django.utils import timezone
from django.utils.safestring import SafeString

from keys.models import KeyShare
from reshare.models import Move
from reshare.proofs.rendering import TITLE, as_html
from reshare.services.proof_scopes import scope_of
from reshare.services.write_proof import proof_of, report_about
from vertex.errors import ApiError

M = TypeVar("M", Move, KeyShare)
_PARAMETERS = ("move_id", "key_id", "from", "until")


def report_page(request: HttpRequest) -> HttpResponse:
    """Show the report, or with `download` send its proof. Without any parameter, only ask for a period."""
    if not request.user.has_perms(["reshare.view_reshare", "audit.view_decision"]):
        raise PermissionDenied
    asked = {name: request.GET[name] for name in _PARAMETERS if name in request.GET}
    context: dict[str, Any] = admin.site.each_context(request) | {"title": TITLE, "asked": asked}
    try:
        if asked:
            move, key = _found(Move, asked.get("move_id")), _found(KeyShare, asked.get("key_id"))
            proof = proof_of(scope_of(move=move, share=key, start=asked.get("from", ""), end=asked.get("until", "")))
            if "download" in request.GET:
                saved = {"Content-Disposition": f'attachment; filename="proof-{timezone.now():%Y-%m-%d-%H%M%S}.jsonl"'}
                return HttpResponse(proof, content_type="application/jsonl", headers=saved)
            context["report"] = SafeString(as_html(report_about(proof)))
    except ApiError as error:
        context["error"] = error.message
    return TemplateResponse(request, "console/report.html", context)


def _found(model: type[M], wanted: str | None) -> M | None:
    try:
        return None if wanted is None else get_object_or_404(model, id=wanted)
    except ValidationError as error:
        raise Http404 from error
