"""The console's pages of policies: the list, a policy as sentences with its keys, and the forms that change it."""

from functools import partial
from typing import Any
from uuid import UUID

from django.contrib import admin, messages
from django.core.exceptions import PermissionDenied
from django.db.models import Q, QuerySet
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import URLPattern, path, reverse
from django.utils.html import format_html_join
from django.utils.safestring import SafeString
from unfold.decorators import display

from audit.names import uuids_in
from audit.searching import stored_id
from audit.services.decisions import open_proposals
from console.pages import attaching
from console.pages.callers import callers_of_policy
from console.pages.policy_pages import SHOWN, change, check_may_write, may_write, page_url, render, row_or_404, search
from console.pages.rules import RuleAdmin
from console.toolkit.forms import shown
from console.toolkit.forms.decision import actor_of
from console.toolkit.forms.policy import PolicyForm, ScheduleForm
from console.toolkit.lists.admins import FirstRows, ReadOnlyAdmin
from console.toolkit.wording.rules import policy_sentences, rule_sentences, sentences_html
from keys.models import ApiUser, KeyShare, Policy, Rule
from keys.policies import editing
from keys.policies.content import content_of, schedule_of
from keys.policies.schedules import ChangeSchedule, schedule_set
from peers.schedule.status import overdue_under
from vertex.errors import ApiError


@admin.register(Policy)
class PolicyAdmin(ReadOnlyAdmin):
    empty_text = "A policy is a set of rules for keys. Create its rules first, under “Rules”."
    ordering = ["name"]
    list_display = ["name", "rule_names", "peers", "grants", "created_at"]
    search_fields = ["name", "id"]

    def get_queryset(self, request: HttpRequest) -> QuerySet[Policy]:
        return super().get_queryset(request).prefetch_related("rules")

    def matches(self, text: str) -> Q:
        """Return the condition for policies with this name or id, or with the rule that has this id."""
        rules = Rule.objects.filter(pk__in=uuids_in([stored_id(text) or ""]))
        return super().matches(text) | Q(pk__in=Policy.objects.filter(rules__in=rules))

    @display(description="rules")
    def rule_names(self, policy: Policy) -> SafeString | str:
        rules = sorted((rule.name, page_url(rule)) for rule in policy.rules.all())
        return format_html_join("\n", '<div><a class="vx-link" href="{1}">{0}</a></div>', rules) or "none"

    @display(description="peers that may ask")
    def peers(self, policy: Policy) -> str:
        return callers_of_policy(policy)

    @display(description="also allows")
    def grants(self, policy: Policy) -> str:
        """Return the actions that this policy permits, and that would otherwise be refused or need an operator."""
        deletion = ["deletion of old shares without an operator"] if policy.confirms_deletion else []
        refresh = ["deletion without an operator in a refresh"] if policy.confirms_refresh else []
        return ", ".join([*deletion, *refresh, *policy.allows]) or "nothing"

    def has_add_permission(self, request: HttpRequest) -> bool:
        return may_write(request)

    def get_urls(self) -> list[URLPattern]:
        view = self.admin_site.admin_view
        return [
            path("of-key/<uuid:key_id>/", view(self.of_key_view), name="keys_policy_of_key"),
            path("of-user/<uuid:user_id>/", view(self.of_user_view), name="keys_policy_of_user"),
            path("<str:object_id>/add-rule/", view(self.add_rule_view), name="keys_policy_add_rule"),
            path("<str:object_id>/schedule/", view(self.schedule_view), name="keys_policy_schedule"),
            *super().get_urls(),
        ]

    def add_view(
        self, request: HttpRequest, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        """Show the form of a new policy, in which the query's `rules` are ticked."""
        check_may_write(request)
        posted = request.method == "POST"
        form = PolicyForm(request.POST if posted else None, (request.POST if posted else request.GET).getlist("rules"))
        if form.is_valid():
            try:
                policy = form.save(actor_of(request))
            except ApiError as error:
                form.refuse(error)
            else:
                messages.success(request, "The policy was saved. Attach it from a key's or an API user's page.")
                return HttpResponseRedirect(page_url(policy))
        return render(request, self, "policy_new", title="New policy", add=True, form=form)

    def change_view(
        self, request: HttpRequest, object_id: str, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        if not self.has_view_permission(request):
            raise PermissionDenied
        policy = row_or_404(self.get_queryset(request), object_id)
        holders = _holders(policy)
        shown.bind(request, [content_of(policy), schedule_of(policy), bool(holders["keys"] or holders["users"])])
        if request.method == "POST":
            return _change(request, policy) or HttpResponseRedirect(request.path)
        rules = {rule.name: rule for rule in policy.rules.all()}
        proposals = open_proposals(kind=editing.RemoveRule.name).filter(subject__startswith=str(policy.pk))
        removals = {proposal.subject: page_url(proposal) for proposal in proposals}
        of_rules, overall = policy_sentences(content_of(policy))
        context = {
            "rules": [
                (rules[name], sentences_html(sentences), removals.get(f"{policy.pk}:{rules[name].pk}"))
                for name, sentences in of_rules
            ],
            "overall": sentences_html(overall),
            "has_grants": policy.has_grants,
            "overdue": overdue_under(policy)[:SHOWN],
            "may_write": may_write(request),
            **holders,
        }
        return render(request, self, "policy", title=policy.name, original=policy, policy=policy, **context)

    def of_key_view(self, request: HttpRequest, key_id: UUID) -> HttpResponse:
        return attaching.of_key(self, request, key_id)

    def of_user_view(self, request: HttpRequest, user_id: UUID) -> HttpResponse:
        return attaching.of_user(self, request, user_id)

    def schedule_view(self, request: HttpRequest, object_id: str) -> HttpResponse:
        """Show the form of a policy's refreshes. A POST changes them, or proposes that."""
        check_may_write(request)
        policy = row_or_404(Policy.objects.all(), object_id)
        shown.bind(request, schedule_of(policy))
        form = ScheduleForm(request.POST if request.method == "POST" else None, initial=schedule_of(policy))
        if form.is_valid():
            store = partial(schedule_set, policy_id=policy.pk, **form.cleaned_data, actor=actor_of(request))
            about = ChangeSchedule.name, str(policy.pk)
            if changed := change(request, store, done=ChangeSchedule.done, then=page_url(policy), about=about):
                return changed
        return render(request, self, "policy_schedule", title="Refreshes", original=policy, policy=policy, form=form)

    def add_rule_view(self, request: HttpRequest, object_id: str) -> HttpResponse:
        """Offer the rules that a policy lacks. Show the query's `rule` as sentences, with the button that adds it."""
        check_may_write(request)
        policy = row_or_404(Policy.objects.all(), object_id)
        page = partial(render, request, self, "policy_add_rule", title="Add a rule", original=policy, policy=policy)
        if "rule" not in request.GET:
            lacking = Rule.objects.exclude(policies=policy).only("name")
            return page(**search(request, RuleAdmin(Rule, self.admin_site), lacking))
        rule = row_or_404(Rule.objects.all(), request.GET["rule"])
        if request.method == "POST":
            add = partial(editing.policy_rule_add, policy_id=policy.pk, rule_id=rule.pk, actor=actor_of(request))
            if added := change(request, add, done="The rule was added to the policy.", then=page_url(policy)):
                return added
        return page(rule=rule, sentences=sentences_html(rule_sentences(rule.kind, rule.parameters)))


def _change(request: HttpRequest, policy: Policy) -> HttpResponse | None:
    """Make the change of the button that the operator pressed. Return None if it is refused."""
    asked = request.POST.get("change")
    given: dict[str, Any] = {"policy_id": policy.pk, "actor": actor_of(request)}
    if asked not in ("delete", "remove_grants", "remove_rule"):
        raise PermissionDenied("A policy can't be edited this way. See the policy's page for the changes you can make.")
    check_may_write(request)
    if asked == "delete":
        listed = reverse("admin:keys_policy_changelist")
        return change(request, partial(editing.policy_delete, **given), done="The policy was deleted.", then=listed)
    if asked == "remove_grants":
        done = "All permissions were removed from the policy."
        return change(request, partial(editing.grants_remove, **given), done=done, then=request.path)
    rule = row_or_404(Rule.objects.all(), request.POST.get("rule", ""))
    remove, kind = partial(editing.policy_rule_remove, **given, rule_id=rule.pk), editing.RemoveRule
    return change(request, remove, done=kind.done, then=request.path, about=(kind.name, f"{policy.pk}:{rule.pk}"))


def _holders(policy: Policy) -> dict[str, Any]:
    """Return some of the shares and users that have a policy. The queries don't sort, so they read only a few rows."""
    shares = KeyShare.objects.filter(policy=policy).only("name", "scheme", "state", "created_at")
    keys = sorted(
        shares[: FirstRows.MOST + 1], key=lambda key: (key.state not in KeyShare.ENDED, key.created_at), reverse=True
    )
    users = list(ApiUser.objects.filter(default_policy=policy)[: SHOWN + 1])
    return {
        "keys": keys[:SHOWN],
        "key_count": f"more than {FirstRows.MOST:,}" if len(keys) > FirstRows.MOST else f"{len(keys):,}",
        "more_keys": len(keys) > SHOWN,
        "users": sorted(users[:SHOWN], key=lambda user: user.name),
        "more_users": len(users) > SHOWN,
    }
