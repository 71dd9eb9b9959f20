"""The pages on which operators approve a reshare in a room before it is requested, and revoke such an approval."""

from typing import Any
from uuid import UUID

from django import forms
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.shortcuts import get_object_or_404
from django.utils.html import format_html, format_html_join

from audit.names import names_of
from audit.services.people import PROPOSE
from console.pages.decisions import DecisionPage, decision_url
from console.pages.policy_pages import page_url, render
from console.toolkit.forms.decision import actor_of
from console.toolkit.forms.fields import Lines, Number, ServiceForm
from console.toolkit.lists.admins import ReadOnlyAdmin
from console.toolkit.wording.labels import quoted
from console.toolkit.wording.parties import keygen_ids, party_ids
from keys.models import KeyShare
from keys.policies.approval_life import RESHARE_LIFE
from keys.policies.call_decisions import ReshareKey
from reshare.services.approve_reshare import ask_about_reshare
from vertex.errors import ApiError


class NewQuorumForm(ServiceForm):
    """A new quorum as a room's parties name it. The ids may be pasted from a JSON array."""

    keygen_ids = Lines(
        separators=r"""\s,"'\[\]""",
        label="Keygen ids of the new quorum",
        help_text="One on each line. Remove the holders that leave, and add the ids from the joining companies.",
        widget=forms.Textarea(attrs={"class": "vx-input", "rows": 10, "spellcheck": "false"}),
    )
    new_threshold = Number(label="Threshold", help_text="The number of holders needed to sign. At least 2.")


def approve_in_advance(keys: ReadOnlyAdmin, request: HttpRequest, key_id: UUID) -> HttpResponse:
    """Show the form of a key's new quorum, and lead to the decision about it."""
    if not request.user.has_perm(PROPOSE):
        raise PermissionDenied
    share = get_object_or_404(KeyShare.objects.defer("sealed_share"), pk=key_id)
    present = keygen_ids(share.parties)
    initial = {"keygen_ids": "\n".join(present), "new_threshold": share.threshold}
    form = NewQuorumForm(request.POST if request.method == "POST" else None, initial=initial)
    field = form.fields["keygen_ids"]
    holders = format_html_join("", "<br>{}: {}", party_ids(present, names_of(present)))
    field.help_text = format_html("{}{}", field.help_text, holders)
    if form.is_valid():
        try:
            decision = ask_about_reshare(share.id, **form.cleaned_data, actor=actor_of(request))
        except ApiError as error:
            form.refuse(error)
        else:
            return HttpResponseRedirect(decision_url(decision.kind, decision.subject))
    texts: dict[str, Any] = {
        "title": "Approve a reshare",
        "heading": format_html("Approve a reshare of the key {}", quoted(share.title)),
        "lead": (
            "Use this if each company's program will request the reshare at its own vertex. The next page shows the "
            "change and its risks, and asks for your approval."
        ),
        "button": "Review",
    }
    return render(request, keys, "request", form=form, needs_no_peer=True, back=page_url(share), **texts)


class ReshareApprovalPage(DecisionPage):
    """The decision's page. It lets one operator revoke an approval until this vertex has dealt."""

    def context(self) -> dict[str, Any]:
        approval = ReshareKey().unused_approval(self.subject)
        if approval is None or approval.decided_at is None:
            return super().context()
        until = f"{approval.decided_at + RESHARE_LIFE:%Y-%m-%d %H:%M} UTC"
        return super().context() | {"closed": f"it is approved until {until}, and has not been used yet"}
