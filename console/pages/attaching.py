"""The page on which an operator chooses, reads and attaches the policy of a key, or a user's default policy."""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Any
from uuid import UUID

from django import forms
from django.conf import settings
from django.http import HttpRequest, HttpResponse
from django.shortcuts import get_object_or_404
from django.urls import reverse
from django.utils.html import format_html
from django.utils.safestring import SafeString

from audit.models import Decision
from audit.risks import ranked
from console.pages.policy_pages import (
    change,
    check_may_write,
    linked_policy,
    may_write,
    page_url,
    render,
    row_or_404,
    search,
    waiting_url,
)
from console.toolkit.forms import shown
from console.toolkit.forms.decision import actor_of
from console.toolkit.lists.admins import ReadOnlyAdmin
from console.toolkit.wording.policy_change import change_warnings, move_advice
from console.toolkit.wording.rules import book_for, policy_html
from keys.models import ApiUser, KeyShare, Policy
from keys.policies.attaching import PolicyOfKey, PolicyOfUser, key_policy_set, user_policy_set
from keys.policies.callers import waiver_sentence
from keys.policies.content import content_of
from keys.shares.generations import share_standing_for

_NO_POLICY = "none"  # the query's `policy` for detaching


@dataclass(frozen=True)
class _Holder:
    """A key or a user whose policy changes. `keys` names the keys concerned, and `kind` the decision of operators."""

    row: KeyShare | ApiUser
    heading: str
    present: Policy | None
    keys: str
    kind: str
    service: Callable[..., Decision | None]
    has_received_rules: bool = False


class _WaiverForm(forms.Form):
    """The confirmation of a policy's waiver. It has no field for a policy without one."""

    def __init__(self, data: Any, waiver: str) -> None:
        super().__init__(data)
        if waiver:
            unticked = {"required": "Tick this to confirm the permission to sign anything, or choose another policy."}
            self.fields["waiver"] = forms.BooleanField(label=f"I confirm that {waiver}", error_messages=unticked)


def of_key(policies: ReadOnlyAdmin, request: HttpRequest, key_id: UUID) -> HttpResponse:
    """Show the page that changes a key's policy."""
    check_may_write(request)
    share = share_standing_for(get_object_or_404(KeyShare.objects.defer("sealed_share"), pk=key_id))
    heading, service = f"Policy of the key {share.title}", partial(key_policy_set, key_id=share.pk)
    holder = _Holder(share, heading, share.policy, "this key", PolicyOfKey.name, service, bool(share.received_policies))
    return _page(policies, request, holder)


def of_user(policies: ReadOnlyAdmin, request: HttpRequest, user_id: UUID) -> HttpResponse:
    """Show the page that changes a user's default policy."""
    check_may_write(request)
    user = get_object_or_404(ApiUser, pk=user_id)
    heading, service = f"Default policy of the API user {user.name}", partial(user_policy_set, user_id=user.pk)
    holder = _Holder(user, heading, user.default_policy, "every key of this user", PolicyOfUser.name, service)
    return _page(policies, request, holder)


def _page(policies: ReadOnlyAdmin, request: HttpRequest, holder: _Holder) -> HttpResponse:
    """Offer the policies. If the query names one, show it beside the present one, with the button that attaches it."""
    about, back = (holder.kind, str(holder.row.pk)), page_url(holder.row)
    context = {"holder": holder, "back": back, "waiting": waiting_url(*about), "two": settings.VERTEX_TWO_PERSON}
    page = partial(render, request, policies, "attach", title=holder.heading, **context)
    if "policy" not in request.GET:
        others = Policy.objects.all()
        if holder.present and not holder.has_received_rules:  # otherwise attaching it again lets the key sign
            others = others.exclude(pk=holder.present.pk)
        return page(**search(request, policies, others))
    chosen = None if request.GET["policy"] == _NO_POLICY else row_or_404(Policy.objects.all(), request.GET["policy"])
    before, after = (content_of(policy) if policy else None for policy in (holder.present, chosen))
    shown.bind(request, [before, after, holder.has_received_rules, context["waiting"]])
    form = _WaiverForm(request.POST if request.method == "POST" else None, waiver_sentence(chosen, holder.keys))
    if form.is_valid():
        policy_id, confirmed = chosen.pk if chosen else None, form.cleaned_data.get("waiver", False)
        attach = partial(holder.service, policy_id=policy_id, callers_sign_anything=confirmed, actor=actor_of(request))
        done = "The policy is attached." if chosen else "The policy is detached."
        if changed := change(request, attach, done=done, then=back, about=about):
            return changed
    present, then = (linked_policy(policy) if policy else "" for policy in (holder.present, chosen))
    of_key = isinstance(holder.row, KeyShare)
    warnings = list(change_warnings(before, after, of_key=of_key))
    warnings += move_advice(before, after, holder=holder.row.pk, of_key=of_key)
    return page(form=form, present=present, chosen=then, warnings=ranked(warnings))


def policies_of_key(request: HttpRequest, share: KeyShare) -> dict[str, Any]:
    """Return the variables with which a key's page shows its policies, and those that its old quorum sent."""
    own, default = (linked_policy(policy) if policy else "" for policy in (share.policy, share.user.default_policy))
    book = book_for(share.received_policies)
    return {
        "own_policy": own,
        "default_policy": default,
        "policy_waits": waiting_url(PolicyOfKey.name, str(share.pk)),
        "received": [(policy.get("from", ""), policy_html(policy, book=book)) for policy in share.received_policies],
        "may_write": may_write(request),
    }


def default_policy_html(user: ApiUser, *, changeable: bool) -> SafeString:
    """Return a user's default policy as sentences, with links to a waiting change and to the page that changes it."""
    html = linked_policy(user.default_policy) if user.default_policy else format_html("<p>{}</p>", "none")
    if waiting := waiting_url(PolicyOfUser.name, str(user.pk)):
        html += format_html(
            '<p class="vx-hint"><a href="{}">A change is waiting for a second operator.</a></p>', waiting
        )
    if changeable:
        url = reverse("admin:keys_policy_of_user", args=[user.pk])
        html += format_html('<p class="vx-row"><a class="vx-button" href="{}">Change the default policy</a></p>', url)
    return html
