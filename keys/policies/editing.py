"""The creation, change and deletion of rules and policies. Each change is recorded as an event."""

from collections.abc import Collection, Mapping, Sequence
from typing import Any
from uuid import UUID

from django.db import transaction

from audit.models import Decision
from audit.services import DecisionKind, Question
from keys.models import ApiUser, KeyShare, Policy, Rule
from keys.policies.admission import check_added_rule, check_new_policy
from keys.policies.builtin import KINDS
from keys.policies.callers import check_removable, lock_callers
from keys.policies.changes import (
    Authority,
    actor_of,
    change_or_propose,
    count_keys,
    is_used,
    keys_under,
    lock_policy,
    lock_rule,
    lock_rules,
    promised_keys,
    record_change,
)
from keys.policies.content import callers_of, content_of
from keys.policies.external import check_key
from keys.policies.signed_by import SignedBy
from keys.policies.spent import take_over_counts
from keys.policies.waiting import end_refused_sessions
from keys.signals import callers_changed
from keys.validation.name_forms import insert_named
from vertex.errors import ApiError
from vertex.outbound import url_problem


def external_rule_add(*, name: str, url: str, pubkey: str, jwt_alg: str, actor: str) -> Rule:
    """Add a rule that an external server decides. Raise `bad_request_params` if the URL or the key can't be used."""
    check_server(url=url, pubkey=pubkey, jwt_alg=jwt_alg)
    return rule_store(name, Rule.EXTERNAL, {"url": url, "pubkey": pubkey, "jwt_alg": jwt_alg}, actor)


def check_server(*, url: str, pubkey: str, jwt_alg: str) -> None:
    """Raise `bad_request_params` if this vertex can't use a rule server with this URL and key."""
    if (why := url_problem(url, hosts="VERTEX_RULE_HOSTS")) is not None:
        raise ApiError("bad_request_params", f"url: {why}")
    try:
        check_key(pubkey, jwt_alg)
    except ValueError as error:
        raise ApiError("bad_request_params", f"pubkey: {error}") from error


def built_in_rule_add(*, name: str, kind: str, parameters: dict[str, Any], actor: str) -> Rule:
    """Add a rule of a built-in kind. Raise `bad_request_params` if its parameters are wrong."""
    checked = KINDS[kind].validated(parameters)
    if (mistake := KINDS[kind].mistake(checked) or KINDS[kind].missing_limit(checked)) is not None:
        raise ApiError("bad_request_params", mistake)
    return rule_store(name, kind, checked, actor)


def rule_store(name: str, kind: str, parameters: dict[str, Any], actor: str) -> Rule:
    """Store a rule whose parameters are valid. Raise `unique_violation` if its name is taken."""
    with transaction.atomic():
        rule = Rule(name=name, kind=kind, parameters=parameters)
        _unique(rule, "a rule")
        record_change("rule.added", actor, str(rule.id), name=rule.name, kind=kind, parameters=parameters)
    return rule


def _unique(row: Rule | Policy, what: str) -> None:
    if not insert_named(row):
        raise ApiError("unique_violation", f"{what} with this name already exists")


@transaction.atomic
def rule_delete(*, rule_id: UUID, actor: str) -> None:
    """Delete a rule that is part of no policy."""
    rule = lock_rule(rule_id)
    if rule.policies.exists():
        raise ApiError("rule_in_use", "a policy still uses this rule: remove the rule from the policy first")
    rule.counts.update(deleted_rule={"id": str(rule.id), "kind": rule.kind, "parameters": rule.parameters})
    rule.delete()
    record_change("rule.deleted", actor, str(rule_id), name=rule.name)


@transaction.atomic
def policy_create(
    *,
    name: str,
    rules: Sequence[UUID],
    confirms_deletion: bool = False,
    allows: Collection[str] = (),
    callers: Collection[str] = (),
    callers_sign_anything: bool = False,
    refresh_every_days: int | None = None,
    confirms_refresh: bool = False,
    actor: str,
) -> Policy:
    """Create a policy with these rules and grants. A policy without rules refuses nothing."""
    peers = lock_callers(callers, sign_anything=callers_sign_anything)
    found = lock_rules(rules)
    check_new_policy(name, found)
    policy = Policy(
        name=name,
        confirms_deletion=confirms_deletion,
        allows=sorted(set(allows)),
        callers=peers,
        callers_sign_anything=callers_sign_anything,
        refresh_every_days=refresh_every_days,
        confirms_refresh=confirms_refresh,
    )
    return policy_store(policy, found, actor)


def policy_store(policy: Policy, rules: Sequence[Rule], actor: str) -> Policy:
    """Store a new policy with these rules. Raise `unique_violation` if its name is taken."""
    _unique(policy, "a policy")
    policy.rules.set(rules)
    record_change(
        "policy.created", actor, str(policy.id), **content_of(policy), rule_ids=[str(rule.id) for rule in rules]
    )
    return policy


@transaction.atomic
def policy_delete(*, policy_id: UUID, actor: str) -> None:
    """Delete a policy that no key and no user has."""
    policy = lock_policy(policy_id)
    if KeyShare.objects.filter(policy=policy).exists():
        raise ApiError("policy_in_use_by_keys", "this policy is still attached to keys: detach it first")
    if ApiUser.objects.filter(default_policy=policy).exists():
        raise ApiError("policy_in_use_by_users", "this policy is still a user's default policy: unset it there first")
    if promised_keys(policy):
        text = "an approved quorum change will attach this policy to its keys: wait for it to end, or cancel it"
        raise ApiError("policy_in_use_by_keys", text)
    policy.delete()
    record_change("policy.deleted", actor, str(policy_id), name=policy.name)


@transaction.atomic
def policy_rule_add(*, policy_id: UUID, rule_id: UUID, actor: str) -> None:
    """Add a rule to a policy. Do nothing if the policy already has the rule.

    One person may do this, because an additional rule can only refuse more calls.
    """
    policy, rule = lock_policy(policy_id), lock_rule(rule_id)
    if not policy.rules.contains(rule):
        check_added_rule(policy, rule)
        policy.rules.add(rule)
        take_over_counts([rule], keys_under(policy))
        _inform_holders(policy, rule)
        record_change("policy.rule_added", actor, str(policy.id), rule=str(rule.id))
        end_refused_sessions(keys_under(policy))


@transaction.atomic
def grants_remove(*, policy_id: UUID, actor: str) -> None:
    """Remove all grants of a policy: `confirms_deletion`, `confirms_refresh`, `allows`, `callers` and the waiver."""
    policy = lock_policy(policy_id)
    removed = callers_of(policy)
    policy.confirms_deletion, policy.allows, policy.callers, policy.callers_sign_anything = False, [], [], False
    policy.confirms_refresh = False
    policy.save(update_fields=["confirms_deletion", "confirms_refresh", "allows", "callers", "callers_sign_anything"])
    callers_changed.send(sender=Policy, shares=keys_under(policy))
    record_change("policy.grants_removed", actor, str(policy.id), **removed)
    end_refused_sessions(keys_under(policy))


def policy_rule_remove(*, policy_id: UUID, rule_id: UUID, actor: str) -> Decision | None:
    """Remove a rule from a policy.

    If the policy is in use, two people must decide. Return the decision if it still waits for the second person, else
    None.
    """
    with transaction.atomic():
        policy, rule = lock_policy(policy_id), lock_rule(rule_id)
        _check_held(policy, rule)
        if not is_used(policy):
            _remove(policy, rule, actor)
            return None
    return change_or_propose(RemoveRule.name, f"{policy_id}:{rule_id}", actor)


class RemoveRule(DecisionKind):
    """The decision to remove a rule from a policy. `Decision.subject` is ``<policy id>:<rule id>``."""

    name = "remove_rule"
    title = "Remove this rule"
    meaning = "This rule will no longer restrict any key under this policy."
    done = "The rule was removed from the policy."

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        policy, rule = self._named(subject)
        _check_held(policy, rule)
        if is_used(policy):
            check_removable(policy, rule)
        statement = {"removed": rule.name, "kind": rule.kind, "parameters": rule.parameters}
        keys = count_keys(keys_under(policy), self.name, subject, promised=promised_keys(policy))
        return Question(statement | {"keys": keys, "policy": content_of(policy)})

    def carry_out(self, decision: Decision) -> None:
        _remove(*self._named(decision.subject), decision)

    @staticmethod
    def _named(subject: str) -> tuple[Policy, Rule]:
        policy_id, _, rule_id = subject.partition(":")
        return lock_policy(UUID(policy_id)), lock_rule(UUID(rule_id))


def _remove(policy: Policy, rule: Rule, by: Authority) -> None:
    actor = actor_of(by, loosens=is_used(policy))
    policy.rules.remove(rule)
    _inform_holders(policy, rule)
    record_change("policy.rule_removed", actor, str(policy.id), rule=str(rule.id))


def _inform_holders(policy: Policy, changed: Rule) -> None:
    if changed.kind == SignedBy.name:
        callers_changed.send(sender=Policy, shares=keys_under(policy))


def _check_held(policy: Policy, rule: Rule) -> None:
    if not policy.rules.contains(rule):
        raise ApiError("rule_not_in_policy", "this policy does not have this rule")
