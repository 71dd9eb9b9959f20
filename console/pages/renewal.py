"""The page on which operators renew this vertex's identity, and its line on the overview."""

from collections import Counter

from django.contrib import admin, messages
from django.contrib.auth.decorators import permission_required
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.template.response import TemplateResponse
from django.utils.text import capfirst, get_text_list

from audit.services.people import PROPOSE
from console.pages.decisions import decision_url
from console.summaries.cards import large_digits
from console.toolkit.forms import shown
from console.toolkit.forms.decision import actor_of
from console.toolkit.wording.labels import counted
from keys.models import Stop
from peers.renewal import orders
from peers.renewal.progress import DECISION, SUBJECT, Progress, progress
from vertex.errors import ApiError

_SHOWN = 100  # keys
_ANSWERS = {"yes": True, "no": False}


@permission_required("peers.view_peer", raise_exception=True)
def renewal_page(request: HttpRequest) -> HttpResponse:
    """Show the renewal's next step, and take it."""
    may_propose = request.user.has_perm(PROPOSE)
    renewal = progress()
    shown.bind(request, [renewal.state, renewal.card])
    if request.method == "POST":
        if not may_propose:
            raise PermissionDenied
        try:
            return HttpResponseRedirect(_take_step(request))
        except ApiError as error:
            messages.error(request, f"{capfirst(error.message)}.")
            return HttpResponseRedirect(request.path)
    context = {
        "title": "Renew this vertex's identity",
        "renewal": renewal,
        "digits": large_digits(renewal.digits or ""),
        "remaining": remaining_text(renewal),
        "keys": renewal.keys[:_SHOWN],
        "more_keys": max(0, len(renewal.keys) - _SHOWN),
        "stages": Counter(key.stage for key in renewal.keys),
        "decision_url": decision_url(DECISION, SUBJECT),
        "is_stopped": Stop.objects.exists(),
        "may_propose": may_propose,
    }
    return TemplateResponse(request, "console/renewal.html", admin.site.each_context(request) | context)


def _take_step(request: HttpRequest) -> str:
    """Do what the form asks for, and return the next page."""
    actor, step = actor_of(request), request.POST.get("step")
    if step == "switch":
        if (was_stolen := _ANSWERS.get(request.POST.get("was_stolen", ""))) is None:
            raise ApiError("bad_request_params", "choose whether somebody may have copied this vertex's shares")
        orders.switch_request(actor=actor, was_stolen=was_stolen)
        return decision_url(DECISION, SUBJECT)
    if step == "continue":
        orders.renewal_continue(actor=actor)
        messages.success(request, "The stopped keys will be requested again in a moment.")
    elif step == "prepare":
        orders.renewal_prepare(actor=actor)
    else:
        raise PermissionDenied
    return request.path


def remaining_text(renewal: Progress) -> str:
    """Return a sentence about the peers and keys that a renewal waits for, or empty text if there are none."""
    parts = [f"{get_text_list(list(renewal.peers), 'and')} to accept the new card"] if renewal.peers else []
    parts += [f"{counted(len(renewal.keys), 'key')} to get a new party"] if renewal.keys else []
    return f"Waiting for {', and for '.join(parts)}." if parts else ""
