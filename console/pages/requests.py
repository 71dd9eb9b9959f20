"""The pages on which an operator asks for a new key, a new quorum, a refresh, kits, or the replacement of a peer."""

import re
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any
from uuid import UUID

from django.core.exceptions import PermissionDenied
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.shortcuts import get_object_or_404
from django.template.response import TemplateResponse
from django.urls import reverse
from django.utils.html import format_html

from audit.services.people import PROPOSE
from console.pages.plans import lines_of, progress_url, whole_request
from console.pages.policy_pages import page_url, render
from console.toolkit.forms import once, shown
from console.toolkit.forms.decision import actor_of
from console.toolkit.forms.fields import Printable
from console.toolkit.forms.kits import KitForm
from console.toolkit.forms.requests import NewKeyForm, QuorumForm, RefreshForm, ReplacementForm
from console.toolkit.forms.terms import in_console_words, without_field
from console.toolkit.lists.admins import BadList, ReadOnlyAdmin
from console.toolkit.wording.labels import Text, bold, counted, quoted
from console.toolkit.wording.plans import KIT_COST
from keys.models import KeyShare
from keys.selectors import public_key_hex
from peers.models import Peer, Plan
from peers.plans.content import MAX_REQUEST_REASON
from peers.plans.members import Members
from peers.plans.requests import IN_USE, Requester
from reshare.models import Move
from vertex.errors import ApiError

WHO_ASKS = "Only operators and approvers can ask for a new key, a new quorum, a refresh or a recovery kit."
_SHOWN = 200  # keys that a page lists
_LINES = 4  # moves that are described one by one
_OTHER_MOVE = re.compile(r"quorum change ([0-9a-f-]{36})")
_Form = NewKeyForm | QuorumForm | RefreshForm | ReplacementForm | KitForm


def new_key(keys: ReadOnlyAdmin, request: HttpRequest) -> HttpResponse:
    """Show the form of a new key."""
    _check_may_ask(request)
    texts: dict[str, Any] = {
        "title": "New key",
        "heading": "New key",
        "lead": "Operators at every vertex, including this one, must approve. The key is generated once they all have.",
        "button": "Ask for the key",
    }
    return _page(keys, request, NewKeyForm, back=reverse("admin:keys_keyshare_changelist"), **texts)


def change_quorum(keys: ReadOnlyAdmin, request: HttpRequest, key_id: UUID) -> HttpResponse:
    """Show the form of a key's new quorum."""
    share = _share(request, key_id)
    texts: dict[str, Any] = {
        "title": "Request a reshare",
        "heading": format_html("Change the quorum of the key {}", quoted(share.title)),
        "lead": (
            "The public key stays the same. Operators at every vertex, including this one, must approve. The new "
            "quorum then gets its shares and the old shares are erased."
        ),
        "button": "Ask for this quorum",
    }
    return _page(keys, request, partial(QuorumForm, share=share), back=page_url(share), **texts)


def refresh(keys: ReadOnlyAdmin, request: HttpRequest, key_id: UUID) -> HttpResponse:
    """Show the page that asks for new shares of a key."""
    share = _share(request, key_id)
    texts: dict[str, Any] = {
        "title": "Refresh shares",
        "heading": format_html("Refresh the shares of the key {}", quoted(share.title)),
        "lead": "Each vertex gets a new share. The public key and the quorum stay the same. The operators of each "
        "vertex then confirm the deletion of its old share, unless the key's policy there does it for them. "
        "Make new backups afterwards, because an old share can't sign with new ones.",
        "button": "Ask for new shares",
    }
    return _page(keys, request, partial(RefreshForm, share=share), back=page_url(share), **texts)


def replace_peer(peers: ReadOnlyAdmin, request: HttpRequest, peer: Peer) -> HttpResponse:
    """Show the form that moves all keys of a peer to another. Afterwards show its moves, and the keys left out."""
    _check_may_ask(request)
    heading = format_html("Replace the peer {}", bold(peer.name))
    page = {"title": "Replace this peer", "heading": heading, "back": page_url(peer)}
    if "sent" in request.GET:
        return render(request, peers, "replaced", **page, **_outcome(request.GET["sent"]))
    shares = _shares_with(peer)
    texts: dict[str, Any] = {
        "lead": (
            "Another peer takes its place in all keys that it shares with this vertex. Public keys and thresholds "
            "stay the same. Operators at every vertex, including this one, must approve."
        ),
        "button": "Request this reshare",
        "closed": "" if shares else f"{peer.name} holds no share of a key that is in use here.",
    }
    form = partial(ReplacementForm, peer=peer, shares=shares)
    return _page(peers, request, form, shares, **page, **texts, **_listed(shares))


def make_kits(keys: ReadOnlyAdmin, request: HttpRequest, key_id: UUID | None = None) -> HttpResponse:
    """Show the form of one key's recovery kit, or of those of all keys that the list's search and filters find."""
    _check_may_ask(request)
    page = {"title": "Make a recovery kit", "heading": "Recovery kits", "of_kits": True}
    if "sent" in request.GET:
        return render(request, keys, "replaced", **page, **_outcome(request.GET["sent"]))
    try:
        found = [_share(request, key_id)] if key_id else keys.get_changelist_instance(request).queryset
    except BadList as error:
        return TemplateResponse(request, "bad_list.html", {"problem": str(error)}, status=400)
    shares = [share for share in found if share.state in IN_USE]
    texts: dict[str, Any] = page | {
        "heading": f"Make a recovery kit of {counted(len(shares), 'key')}",
        "lead": (
            f"With a kit, the funds survive the loss of all vertices. {KIT_COST} Operators at every vertex, including "
            "this one, must approve. Afterwards, give the file to the custodians so that they can test it in a drill."
        ),
        "button": "Ask for the kit",
        "closed": "" if shares else "None of these keys is in use.",
        "back": page_url(KeyShare(id=key_id)) if key_id else reverse("admin:keys_keyshare_changelist"),
    }
    return _page(keys, request, partial(KitForm, shares=shares), shares, **texts, **_listed(shares))


def _listed(shares: Sequence[KeyShare]) -> dict[str, Any]:
    return {"keys": shares[:_SHOWN], "number": len(shares), "more": max(0, len(shares) - _SHOWN)}


def _check_may_ask(request: HttpRequest) -> None:
    if not request.user.has_perm(PROPOSE):
        raise PermissionDenied(WHO_ASKS)


def _share(request: HttpRequest, key_id: UUID) -> KeyShare:
    _check_may_ask(request)
    return get_object_or_404(KeyShare.objects.defer("sealed_share"), pk=key_id)


def _shares_with(peer: Peer) -> list[KeyShare]:
    """Return all keys in use of which a peer holds a party. No index finds them, so this reads each key's parties."""
    held = {bytes(party).hex() for party in peer.parties.values_list("party", flat=True)}
    in_use = KeyShare.objects.filter(state__in=IN_USE)
    ids = [key_id for key_id, parties in in_use.values_list("id", "parties") if held.intersection(parties)]
    return list(in_use.filter(id__in=ids).defer("sealed_share").order_by("created_at"))


def _page(
    model_admin: ReadOnlyAdmin,
    request: HttpRequest,
    make_form: Callable[[Any, Members], _Form],
    shares: Sequence[KeyShare] = (),
    **context: Any,
) -> HttpResponse:
    """Show a form, or make its request and lead to its progress. `shares` are the keys that it may leave out."""
    page = partial(render, request, model_admin, "request", **context)
    try:
        form = make_form(request.POST if request.method == "POST" else None, Members.read())
    except ApiError as error:
        return page(closed=f"This request can't be made: {error.message}.")
    if "keys" in context:
        shown.bind(request, [share.id for share in shares])
    why = "Optional. Operators at every company see this before they approve."
    form.fields["reason"] = Printable(label="Reason", required=False, max_length=MAX_REQUEST_REASON, help_text=why)
    receipt = once.receipt_of(request)
    outcome = once.outcome_of(receipt) if form.is_bound else None
    if outcome is None and form.is_valid():
        caller = Requester(actor_of(request), reason=form.cleaned_data.pop("reason"))
        try:
            outcome = once.once(receipt, partial(_ask, form, caller, shares))
        except ApiError as error:
            form.refuse(error)
    if outcome is None:
        return page(form=form, form_id=once.form_id(request))
    return HttpResponseRedirect(outcome["url"] or f"{request.path}?sent={receipt}")


def _ask(form: _Form, caller: Requester, shares: Sequence[KeyShare]) -> dict[str, Any]:
    """Make a form's request, and return its outcome. That has a `url` if one page of progress shows all of it."""
    plans, reasons = form.ask(caller)
    by_key = ((share, public_key_hex(share.scheme, share.public_key) or "") for share in shares)
    left_out = [(str(share.id), share.title, in_console_words(reasons[key])) for share, key in by_key if key in reasons]
    url = progress_url(plans[0]) if len(plans) == 1 and not left_out else ""
    return {"url": url, "plans": [str(plan.id) for plan in plans], "left_out": left_out}


def _outcome(receipt: str) -> dict[str, Any]:
    if not receipt.isalnum() or (outcome := once.outcome_of(receipt)) is None:
        raise Http404
    plans = Plan.objects.filter(id__in=outcome["plans"]).order_by("created_at")
    left_out = [(*key, _with_links(without_field(reason))) for *key, reason in outcome["left_out"]]
    whole, number = whole_request(plans), len(outcome["plans"])
    lines = [] if whole and number > _LINES else lines_of(plans)
    return {"number": number, "lines": lines, "left_out": left_out, **whole}


def _with_links(reason: str) -> Text:
    """Return the reason why a key is left out, with a link in place of another request's id."""
    if (found := _OTHER_MOVE.search(reason)) is None:
        return reason
    before, url, after = reason[: found.start()], page_url(Move(id=UUID(found[1]))), reason[found.end() :]
    return format_html('{}<a class="vx-link" href="{}">another reshare</a>{}', before, url, after)
