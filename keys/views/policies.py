"""/admin/policies: rules and policies. /policies/evaluate: a dry run of them."""

from collections.abc import Callable
from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.serializers import Serializer

from audit.models import Decision
from keys import selectors
from keys.address_book.vocabulary import vocabulary_of
from keys.address_book.wording import Wording
from keys.chains.table import is_recognised, read_request
from keys.effects import stored_effects
from keys.models import KeyShare, Policy, Rule, Scheme
from keys.policies import attaching, editing, owners, received_rules, schedules
from keys.policies.dry_runs import awaited_approval, explain
from keys.selectors import fields_of
from keys.serializers.policies import (
    BuiltInRuleSerializer,
    EvaluateAnswer,
    EvaluatedEd25519Serializer,
    EvaluatedPsbtSerializer,
    EvaluatedSignSerializer,
    EvaluateSerializer,
    ExternalRuleSerializer,
    GrantsOfPolicySerializer,
    KeyIdSerializer,
    OwnerOfKeySerializer,
    PoliciesAnswer,
    PolicyIdAnswer,
    PolicyIdSerializer,
    PolicyOfKeySerializer,
    PolicyOfUserSerializer,
    PolicySerializer,
    RuleIdAnswer,
    RuleIdSerializer,
    RuleOfPolicySerializer,
    RulesAnswer,
    ScheduleSerializer,
)
from keys.validation.key_ids import parse_public_key
from keys.validation.requests import valid
from keys.views.authentication import principal_in
from keys.views.base import AdminView, ApiView, ReaderView, body_or_query, run_call_now
from transactions.effects import Unreadable
from vertex.door import waiting_places
from vertex.openapi import IDEMPOTENCY_KEY, Empty, Waiting, refuses


class PolicyChange(AdminView):
    """A change of rules or policies by an operator."""

    def change(
        self, request: Request, service: Callable[..., Decision | None], serializer: type[Serializer[Any]], **more: Any
    ) -> Response:
        """Make a change by calling the service with the request's fields.

        The answer is 200 if the change is made, or 202 with the decision's id if another operator must approve it.
        """
        fields = valid(serializer, body_or_query(request) if request.method == "DELETE" else request.data)
        fields = selectors.with_share_ids(principal_in(request), fields, sole_key=True)
        waiting = service(**fields, **more, actor=principal_in(request).actor)
        if waiting is None:
            return Response({})
        location = {"Location": f"/decisions/{waiting.id}"}
        return Response({"decision_id": str(waiting.id)}, status=202, headers=location)


class NewRow(AdminView):
    """The common part of the views that add a rule or a policy."""

    def add(self, request: Request, name: str, service: Callable[..., Any], fields: dict[str, Any]) -> Response:
        """Create a row by calling `service`. `name` is the field of the answer that has the row's id."""

        def made() -> tuple[dict[str, Any], dict[str, Any]]:
            answer = {name: str(service(**fields, actor=principal_in(request).actor).id)}
            return answer, answer

        return run_call_now(request, action=request.path_info.rstrip("/").rpartition("/")[2], make=made)


class AddExternalRule(NewRow):
    """POST /admin/policies/add-external-rule"""

    @refuses("unique_violation")
    @extend_schema(request=ExternalRuleSerializer, parameters=[IDEMPOTENCY_KEY], responses={200: RuleIdAnswer})
    def post(self, request: Request) -> Response:
        """Create a rule that an external server evaluates. The vertex and the server exchange signed JWTs."""
        fields = valid(ExternalRuleSerializer, request.data)
        return self.add(request, "rule_id", editing.external_rule_add, fields)


class AddBuiltInRule(NewRow):
    """POST /admin/policies/add-built-in-rule"""

    @refuses("unique_violation")
    @extend_schema(request=BuiltInRuleSerializer, parameters=[IDEMPOTENCY_KEY], responses={200: RuleIdAnswer})
    def post(self, request: Request) -> Response:
        """Create a built-in rule. It has no effect until you add it to a policy."""
        fields = valid(BuiltInRuleSerializer, request.data)
        return self.add(request, "rule_id", editing.built_in_rule_add, fields)


class ListRules(ReaderView):
    """GET /admin/policies/list-all-rules"""

    @extend_schema(responses=RulesAnswer)
    def get(self, request: Request) -> Response:
        """List all rules, by name."""
        rules = Rule.objects.order_by("name")
        results = [{"rule_id": str(rule.id), **fields_of(rule, "name", "kind", "parameters")} for rule in rules]
        return Response({"rules": results})


class DeleteRule(PolicyChange):
    """DELETE /admin/policies/delete-rule"""

    @refuses("rule_not_found", "rule_in_use")
    @extend_schema(parameters=[RuleIdSerializer], request=RuleIdSerializer, responses={200: Empty})
    def delete(self, request: Request) -> Response:
        """Delete an unused rule. The ID may be in the body or the query."""
        return self.change(request, editing.rule_delete, RuleIdSerializer)


class CreatePolicy(NewRow):
    """POST /admin/policies/create-policy"""

    @refuses("unique_violation", "rule_not_found")
    @extend_schema(request=PolicySerializer, parameters=[IDEMPOTENCY_KEY], responses={200: PolicyIdAnswer})
    def post(self, request: Request) -> Response:
        """Create a policy. A call passes it if all of its rules pass."""
        return self.add(request, "policy_id", editing.policy_create, valid(PolicySerializer, request.data))


class ListPolicies(ReaderView):
    """GET /admin/policies/list-all-policies"""

    @extend_schema(responses=PoliciesAnswer)
    def get(self, request: Request) -> Response:
        """List all policies, by name. Each has the ids of its rules."""
        policies = Policy.objects.order_by("name").prefetch_related("rules")
        results = [
            {
                "policy_id": str(policy.id),
                "rules": sorted(str(rule.id) for rule in policy.rules.all()),
                **fields_of(policy, "name", "confirms_deletion", "allows", "callers", "callers_sign_anything"),
                **fields_of(policy, "refresh_every_days", "confirms_refresh"),
            }
            for policy in policies
        ]
        return Response({"policies": results})


class DeletePolicy(PolicyChange):
    """DELETE /admin/policies/delete-policy"""

    @refuses("policy_not_found", "policy_in_use_by_keys", "policy_in_use_by_users")
    @extend_schema(parameters=[PolicyIdSerializer], request=PolicyIdSerializer, responses={200: Empty})
    def delete(self, request: Request) -> Response:
        """Delete an unused policy. The ID may be in the body or the query."""
        return self.change(request, editing.policy_delete, PolicyIdSerializer)


class AddRule(PolicyChange):
    """POST /admin/policies/add-rule-to-policy"""

    @refuses("policy_not_found", "rule_not_found")
    @extend_schema(request=RuleOfPolicySerializer, responses={200: Empty})
    def post(self, request: Request) -> Response:
        """Add a rule to a policy."""
        return self.change(request, editing.policy_rule_add, RuleOfPolicySerializer)


class RemoveRule(PolicyChange):
    """POST /admin/policies/remove-rule-from-policy"""

    @refuses("policy_not_found", "rule_not_found", "rule_not_in_policy", "policy_validation_failed")
    @extend_schema(request=RuleOfPolicySerializer, responses={200: Empty, 202: Waiting()})
    def post(self, request: Request) -> Response:
        """Remove a rule from a policy. If the policy is in use, two operators decide."""
        return self.change(request, editing.policy_rule_remove, RuleOfPolicySerializer)


class RemoveGrants(PolicyChange):
    """POST /admin/policies/remove-grants-from-policy"""

    @refuses("policy_not_found")
    @extend_schema(request=GrantsOfPolicySerializer, responses={200: Empty})
    def post(self, request: Request) -> Response:
        """Remove the grants of a policy. The grants `confirms_deletion`, `confirms_refresh`, `allows`, `callers` and
        `callers_sign_anything` permit actions that would otherwise be refused or need an operator."""
        return self.change(request, editing.grants_remove, GrantsOfPolicySerializer)


class SetSchedule(PolicyChange):
    """POST /admin/policies/set-refresh-schedule"""

    @refuses("policy_not_found", "policy_validation_failed")
    @extend_schema(request=ScheduleSerializer, responses={200: Empty, 202: Waiting()})
    def post(self, request: Request) -> Response:
        """Set how often a policy's keys are refreshed. Two operators decide if a policy in use gets the grant
        `confirms_refresh`, or asks for fewer refreshes."""
        return self.change(request, schedules.schedule_set, ScheduleSerializer)


class AttachPolicy(PolicyChange):
    """POST /admin/policies/attach-policy-to-key"""

    @refuses("policy_not_found", "key_id_not_exists", "policy_validation_failed", "share_erased")
    @extend_schema(request=PolicyOfKeySerializer, responses={200: Empty, 202: Waiting()})
    def post(self, request: Request) -> Response:
        """Attach a policy to a key. If it replaces another policy or has grants, two operators decide.

        The id of an earlier share stands for the key's present one.
        """
        return self.change(request, attaching.key_policy_set, PolicyOfKeySerializer)


class AttachReceived(AdminView):
    """POST /admin/policies/attach-received-policy"""

    @refuses("policy_not_found", "key_id_not_exists", "unique_violation")
    @extend_schema(request=KeyIdSerializer, responses={200: PolicyIdAnswer})
    def post(self, request: Request) -> Response:
        """Attach the rules that a key's old quorum sent. This vertex received them with its share, in a reshare."""
        fields = selectors.with_share_ids(principal_in(request), valid(KeyIdSerializer, request.data), sole_key=True)
        policy = received_rules.received_rules_attach(**fields, actor=principal_in(request).actor)
        return Response({"policy_id": str(policy.id)})


class DetachPolicy(PolicyChange):
    """POST /admin/policies/detach-policy-from-key"""

    @refuses("policy_not_found", "key_id_not_exists", "policy_validation_failed")
    @extend_schema(request=KeyIdSerializer, responses={200: Empty, 202: Waiting()})
    def post(self, request: Request) -> Response:
        """Detach a key's policy. If this vertex received its share in a reshare, this also discards the rules that the
        old quorum sent. Two operators decide."""
        return self.change(request, attaching.key_policy_set, KeyIdSerializer, policy_id=None)


class DefaultPolicy(PolicyChange):
    """POST /admin/policies/set-default-user-policy"""

    @refuses("policy_not_found", "user_id_not_exists", "policy_validation_failed")
    @extend_schema(request=PolicyOfUserSerializer, responses={200: Empty, 202: Waiting()})
    def post(self, request: Request) -> Response:
        """Set or remove a user's default policy. The user's calls must pass both this policy and the key's.
        Without `policy_id` the default policy is removed. Two operators decide if a policy is replaced or removed, or
        if the new one has grants."""
        return self.change(request, attaching.user_policy_set, PolicyOfUserSerializer)


class ChangeOwner(PolicyChange):
    """POST /admin/change-key-owner"""

    @refuses(
        "key_id_not_exists",
        "user_id_not_exists",
        "policy_validation_failed",
        "share_erased",
        "key_operation_before_keygen",
        "reshare_conflict",
    )
    @extend_schema(request=OwnerOfKeySerializer, responses={200: Empty, 202: Waiting()})
    def post(self, request: Request) -> Response:
        """Give a key to another API user. Two operators decide.

        The key keeps its policy, spending counts and accounts, and the new owner's default policy replaces the former
        owner's. The last approval fails while the key has unfinished requests or unmined payments.
        """
        return self.change(request, owners.key_owner_set, OwnerOfKeySerializer)


class Evaluate(ApiView):
    """POST /policies/evaluate"""

    @refuses("key_id_not_exists")
    @extend_schema(request=EvaluateSerializer, responses={200: EvaluateAnswer})
    def post(self, request: Request) -> Response:
        """Evaluate the rules for a call as a dry run. Rule servers are asked, but operators are not. The call doesn't
        count for any limit."""
        fields = valid(EvaluateSerializer, request.data)
        share = selectors.share_seen_by(principal_in(request), key_id=fields["key_id"])
        asked = fields["request"]
        if public_key := parse_public_key(str(asked.get("key_id")).strip()):  # rules see the UUID, as in a real call
            asked["key_id"] = selectors.share_id_of(principal_in(request), public_key)
        if fields["action"] == "sign":
            asked |= valid(_serializer_of(share, asked), asked)
            for name in ("payment", "recipient_path", "document") if "psbt" in asked else ():
                asked.pop(name, None)  # the route for PSBTs ignores these, so nothing has validated them
        with waiting_places.take(principal_in(request).actor):  # rule servers may answer slowly
            found = explain(share=share, action=fields["action"], fields=asked)
        results = [
            {
                "policy_id": str(policy.id),
                "rule_id": str(rule.id),
                "rule": rule.name,
                "passes": reason is None,
                "reason": reason,
            }
            for policy, rule, reason in found
        ]
        described = _described(share, asked, principal_in(request).kind == "user") if fields["action"] == "sign" else {}
        answer = {"passes": all(result["passes"] for result in results), "verdicts": results}
        api_key = principal_in(request).token_id or ""
        if awaited := awaited_approval(share=share, action=fields["action"], fields=asked, api_key=api_key):
            answer |= {"passes": False, "awaited_approval": awaited}
        return Response(answer | described)


def _serializer_of(share: KeyShare, asked: dict[str, Any]) -> type[Serializer[Any]]:
    if "psbt" in asked:
        return EvaluatedPsbtSerializer
    return EvaluatedEd25519Serializer if share.scheme == Scheme.ED25519 else EvaluatedSignSerializer


def _described(share: KeyShare, asked: dict[str, Any], for_user: bool) -> dict[str, Any]:
    """Return the effects of a known chain's message, also in words, or why it is unreadable."""
    if not is_recognised(share.scheme, asked):
        return {}
    try:
        reading = read_request(share, asked)
    except Unreadable as error:
        return {"unreadable": str(error)}
    vocabulary = vocabulary_of(str(share.id), reading.effects)
    wording = Wording(reading.effects, vocabulary.for_users() if for_user else vocabulary, reading.text)
    return {"effects": stored_effects(reading.effects), **wording.to_json()}
