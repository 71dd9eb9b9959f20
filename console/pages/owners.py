"""The page on which an operator chooses a key's new owner."""

from typing import Any
from uuid import UUID

from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.shortcuts import get_object_or_404
from django.utils.html import format_html

from audit import services as audit
from audit.services.people import PROPOSE
from console.pages.decisions import decision_url
from console.pages.policy_pages import page_url, render
from console.toolkit.forms import shown
from console.toolkit.forms.decision import actor_of
from console.toolkit.forms.terms import OwnerForm
from console.toolkit.lists.admins import ReadOnlyAdmin
from console.toolkit.wording.labels import quoted
from keys.models import KeyShare
from keys.policies.owners import OwnerOfKey
from keys.shares.generations import share_standing_for
from vertex.errors import ApiError


def change_owner(keys: ReadOnlyAdmin, request: HttpRequest, key_id: UUID) -> HttpResponse:
    """Show the form of a key's new owner, and lead to the decision about it."""
    if not request.user.has_perm(PROPOSE):
        raise PermissionDenied
    share = share_standing_for(get_object_or_404(KeyShare.objects.defer("sealed_share"), pk=key_id))
    shown.bind(request, share.user_id)
    form = OwnerForm(request.POST if request.method == "POST" else None)
    if form.is_valid():
        kind, subject, arguments = OwnerOfKey.name, str(share.id), {"user_id": str(form.cleaned_data["user_id"])}
        try:
            audit.request_decision(kind=kind, subject=subject, arguments=arguments, asked_by=actor_of(request))
        except ApiError as error:
            form.refuse(error)
        else:
            return HttpResponseRedirect(decision_url(kind, subject))
    texts: dict[str, Any] = {
        "title": "Change the owner",
        "heading": format_html("Change the owner of the key {}", quoted(share.title)),
        "lead": f"The API user {share.user.name} owns it now. The next page shows what changes, and asks for approval.",
        "button": "Review",
    }
    return render(request, keys, "request", form=form, needs_no_peer=True, back=page_url(share), **texts)
