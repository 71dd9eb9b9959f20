"""The console's pages of policies and rules, which are read-only."""

import json
from typing import Any

from django.contrib import admin
from django.db.models import QuerySet
from django.http import HttpRequest
from django.urls import reverse
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString
from unfold.decorators import display

from console.pages.callers import callers_of_policy
from console.toolkit.admins import ReadOnlyAdmin
from keys.models import Policy, Rule


def as_json(value: Any) -> SafeString:
    """Return a value as indented JSON in HTML."""
    return format_html('<pre class="vx-pre">{}</pre>', json.dumps(value, indent=2, sort_keys=True))


@admin.register(Policy)
class PolicyAdmin(ReadOnlyAdmin):
    empty_text = "A policy is a set of rules for keys. Create it with POST /admin/policies/create-policy."
    list_display = ["name", "rule_names", "peers", "grants", "created_at"]
    fields = ["name", "rule_names", "peers", "grants", "id", "created_at"]
    search_fields = ["name", "id"]

    def get_queryset(self, request: HttpRequest) -> QuerySet[Policy]:
        return super().get_queryset(request).prefetch_related("rules")

    @display(description="rules")
    def rule_names(self, policy: Policy) -> SafeString | str:
        rules = sorted((rule.name, reverse("admin:keys_rule_change", args=[rule.pk])) for rule in policy.rules.all())
        return format_html_join("\n", '<div><a class="vx-link" href="{1}">{0}</a></div>', rules) or "none"

    @display(description="peers that may ask")
    def peers(self, policy: Policy) -> str:
        return callers_of_policy(policy)

    @display(description="allows besides")
    def grants(self, policy: Policy) -> str:
        """Return the actions that this policy permits, and that would otherwise be refused or need an operator."""
        deletion = ["deletion of old shares without an operator"] if policy.confirms_deletion else []
        return ", ".join([*deletion, *policy.allows]) or "nothing"


@admin.register(Rule)
class RuleAdmin(ReadOnlyAdmin):
    empty_text = "A rule refuses calls. Create it with POST /admin/policies/add-built-in-rule."
    list_display = ["name", "kind", "created_at"]
    list_filter = ["kind"]
    fields = ["name", "kind", "parameters_shown", "id", "created_at"]
    search_fields = ["name", "id"]

    @display(description="parameters")
    def parameters_shown(self, rule: Rule) -> SafeString:
        return as_json(rule.parameters)
