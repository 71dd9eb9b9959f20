"""Changes of rules and policies, and of the policies that keys and users have. Each change is recorded as an event.

One person may add protection. Two people must decide about anything that loosens a policy in use.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any
from uuid import UUID

import msgspec
from django.db import IntegrityError, transaction
from django.db.models import Q, QuerySet

from audit import services as audit
from audit.models import Decision
from audit.services import DecisionKind, OperatorAnswer, Question, decide, owner_actors
from keys.models import ApiUser, KeyShare, Policy, Rule
from keys.policies.admission import check_added_rule, check_default_policy, check_new_policy, check_policy_of_key
from keys.policies.builtin import KINDS
from keys.policies.content import content_of, why_missing
from keys.policies.external import check_key
from keys.policies.request import plain
from keys.policies.waiting import end_refused_sessions
from keys.selectors import public_key_hex
from vertex.errors import ApiError, get_or_refuse
from vertex.outbound import url_problem


def external_rule_add(*, name: str, url: str, pubkey: str, jwt_alg: str, actor: str) -> Rule:
    """Add a rule that an external server decides. Raise `bad_request_params` if the URL or the key can't be used."""
    if (why := url_problem(url, hosts="VERTEX_RULE_HOSTS")) is not None:
        raise ApiError("bad_request_params", f"url: {why}")
    try:
        check_key(pubkey, jwt_alg)
    except ValueError as error:
        raise ApiError("bad_request_params", f"pubkey: {error}") from error
    return _add(name, Rule.EXTERNAL, {"url": url, "pubkey": pubkey, "jwt_alg": jwt_alg}, actor)


def built_in_rule_add(*, name: str, kind: str, parameters: dict[str, Any], actor: str) -> Rule:
    """Add a rule of a built-in kind. Raise ValidationError (`bad_request_params`) if its parameters are wrong."""
    checked = _validated(kind, parameters)
    if (mistake := KINDS[kind].mistake(checked)) is not None:
        raise ApiError("bad_request_params", mistake)
    return _add(name, kind, checked, actor)


def _validated(kind: str, parameters: dict[str, Any]) -> dict[str, Any]:
    checked = KINDS[kind].Parameters(data=parameters)
    checked.is_valid(raise_exception=True)
    return dict(plain(checked.validated_data))


def _add(name: str, kind: str, parameters: dict[str, Any], actor: str) -> Rule:
    with transaction.atomic():
        rule = Rule(name=name, kind=kind, parameters=parameters)
        _unique(rule, "a rule")
        _record("rule.added", actor, str(rule.id), name=name, kind=kind, parameters=parameters)
    return rule


def _unique(row: Rule | Policy, what: str) -> None:
    try:
        with transaction.atomic():
            row.save(force_insert=True)
    except IntegrityError as error:
        raise ApiError("unique_violation", f"{what} of this name exists already") from error


@transaction.atomic
def rule_delete(*, rule_id: UUID, actor: str) -> None:
    """Delete a rule that is part of no policy."""
    rule = _rule(rule_id)
    if rule.policies.exists():
        raise ApiError("rule_in_use", "a policy has this rule: remove the rule from the policy first")
    rule.delete()
    _record("rule.deleted", actor, str(rule_id), name=rule.name)


@transaction.atomic
def policy_create(
    *, name: str, rules: Sequence[UUID], confirms_deletion: bool = False, allows: Collection[str] = (), actor: str
) -> Policy:
    """Create a policy with these rules and grants. A policy without rules refuses nothing."""
    found = _rules(rules)
    check_new_policy(name, found)
    return _create(Policy(name=name, confirms_deletion=confirms_deletion, allows=sorted(set(allows))), found, actor)


def _create(policy: Policy, rules: Sequence[Rule], actor: str) -> Policy:
    _unique(policy, "a policy")
    policy.rules.set(rules)
    _record("policy.created", actor, str(policy.id), **content_of(policy), rule_ids=[str(each.id) for each in rules])
    return policy


@transaction.atomic
def policy_delete(*, policy_id: UUID, actor: str) -> None:
    """Delete a policy that no key and no user has."""
    policy = _policy(policy_id)
    if KeyShare.objects.filter(policy=policy).exists():
        raise ApiError("policy_in_use_by_keys", "keys have this policy: detach it first")
    if ApiUser.objects.filter(default_policy=policy).exists():
        raise ApiError("policy_in_use_by_users", "users have this policy as default: remove it there first")
    policy.delete()
    _record("policy.deleted", actor, str(policy_id), name=policy.name)


@transaction.atomic
def policy_rule_add(*, policy_id: UUID, rule_id: UUID, actor: str) -> None:
    """Add a rule to a policy. Do nothing if the policy already has the rule.

    One person may do this, because an additional rule can only refuse more calls.
    """
    policy, rule = _policy(policy_id), _rule(rule_id)
    if not policy.rules.contains(rule):
        check_added_rule(policy, rule)
        policy.rules.add(rule)
        _record("policy.rule_added", actor, str(policy.id), rule=str(rule.id))
        end_refused_sessions(_under(policy))


@transaction.atomic
def grants_remove(*, policy_id: UUID, actor: str) -> None:
    """Remove all grants of a policy: `confirms_deletion` and `allows`."""
    policy = _policy(policy_id)
    policy.confirms_deletion, policy.allows = False, []
    policy.save(update_fields=["confirms_deletion", "allows"])
    _record("policy.grants_removed", actor, str(policy.id))
    end_refused_sessions(_under(policy))


def policy_rule_remove(*, policy_id: UUID, rule_id: UUID, actor: str) -> Decision | None:
    """Remove a rule from a policy.

    If the policy is in use, two people must decide. Return the decision if it still waits for the second person, else
    None.
    """
    with transaction.atomic():
        policy, rule = _policy(policy_id), _rule(rule_id)
        _check_held(policy, rule)
        if not _is_used(policy):
            _remove(policy, rule, actor)
            return None
    return _decide(RemoveRule.name, f"{policy_id}:{rule_id}", actor)


def key_policy_set(*, key_id: UUID, policy_id: UUID | None, actor: str) -> Decision | None:
    """Attach a policy to a key share. If `policy_id` is None, detach the present policy.

    Two people must decide if the change could allow more calls than before. Return the decision if it still waits for
    the second person, else None.
    """
    with transaction.atomic():
        key, policy = _key(key_id), _policy(policy_id) if policy_id is not None else None
        if policy is None and key.policy_id is None and not key.received_policies:
            raise ApiError("policy_not_found", "this key has no policy")
        if key.policy_id == policy_id and not key.received_policies:
            return None
        if _only_protects(key.policy_id, policy) and not key.received_policies:
            check_policy_of_key(key, policy)
            _attach(key, policy, actor)
            return None
    return _decide(PolicyOfKey.name, str(key_id), actor, policy_id=policy_id)


@transaction.atomic
@audit.recorded_last()
def received_rules_attach(*, key_id: UUID, actor: str) -> Policy:
    """Create a policy with a share's present rules and those that the old quorum's parties sent, and attach it.

    One person may do this, because the new policy allows nothing that the present policy refuses.
    """
    key = _key(key_id)
    if not key.received_policies:
        raise ApiError("policy_not_found", "this key has no received rules that still wait to be attached")
    for each in key.received_policies:
        if not each["rules"]:  # without them, the new policy would allow what the old quorum refused
            text = f'the policy "{each["name"][:200]}" of the old quorum has not arrived: {why_missing(each)}'
            raise ApiError("policy_not_found", f"{text}. Create it here, and use attach-policy-to-key")
    policy = _received_policy(str(key_id), key.received_policies, key, {}, actor)
    _attach(key, policy, actor)
    return policy


@transaction.atomic
@audit.recorded_last()
def rules_attach_before_joining(
    *, about: str, received: Sequence[Mapping[str, Any]], keys: Iterable[UUID], made: dict[bytes, Rule], actor: str
) -> None:
    """Create a policy with rules of an old quorum, and attach it to keys that will join that quorum.

    The keys must have the same policy, whose rules the new policy has too. Call this after operators have approved the
    received rules. `about` (an id) makes the names of policy and rules unique. Pass the same `made`, at first empty, to
    all calls of a move, so that a rule of many policies is stored once.
    """
    joining = _keys(list(keys))
    _attach_all(joining, _received_policy(about, received, joining[0], made, actor), actor)


def _received_policy(
    about: str, received: Sequence[Mapping[str, Any]], key: KeyShare, made: dict[bytes, Rule], actor: str
) -> Policy:
    """Create a policy with the rules of a key's policy and those that other parties sent. Add new rules to ``made``.

    The policy may be larger than a new one, or let the key never sign, because no rule of the old quorum may be lost.
    """
    held, default = (list(each.rules.all()) if each else [] for each in (key.policy, key.user.default_policy))
    present = {_effect(rule.kind, rule.parameters): rule for rule in (*default, *held)}
    rules: dict[bytes, Rule] = {}
    for number, given in enumerate(rule for policy in received for rule in policy["rules"]):
        effect = _effect(given["kind"], given["parameters"])
        if effect not in rules:
            name = f"{about} {number}: {given['name']}"[:200]
            rules[effect] = present.get(effect) or made.get(effect) or _received_rule(name, given, actor)
    all_rules = _rules(rule.id for rule in (*held, *rules.values()))
    policy = _create(Policy(name=f"received with {about}"), all_rules, actor)
    made.update({effect: rule for effect, rule in rules.items() if effect not in present})
    return policy


def _effect(kind: str, parameters: Mapping[str, Any]) -> bytes:
    """Return bytes that are equal for rules that refuse the same calls."""
    return msgspec.json.encode([kind, parameters], order="deterministic")


def _received_rule(name: str, given: Mapping[str, Any], actor: str) -> Rule:
    if given["kind"] == Rule.EXTERNAL:
        wanted = {field: str(given["parameters"].get(field, "")) for field in ("url", "pubkey", "jwt_alg")}
        return external_rule_add(name=name, **wanted, actor=actor)
    if given["kind"] not in KINDS:
        raise ApiError("bad_request_params", f"this vertex has no rules of kind {given['kind']}: upgrade it first")
    return _add(name, given["kind"], _validated(given["kind"], given["parameters"]), actor)


def user_policy_set(*, user_id: UUID, policy_id: UUID | None, actor: str) -> Decision | None:
    """Set a user's default policy. If `policy_id` is None, remove the present one.

    Two people must decide if the change could allow more calls than before. Return the decision if it still waits for
    the second person, else None.
    """
    with transaction.atomic():
        user, policy = _user(user_id), _policy(policy_id) if policy_id is not None else None
        if _only_protects(user.default_policy_id, policy) or user.default_policy_id == policy_id:
            if user.default_policy_id != policy_id:
                check_default_policy(user, policy)
            _set_default(user, policy, actor)
            return None
    return _decide(PolicyOfUser.name, str(user_id), actor, policy_id=policy_id)


# --- decisions of two people ----------------------------------------------------------------------------------------


class PolicyOfKey(DecisionKind):
    name = "policy_of_key"
    title = "Change this key's policy"
    meaning = "From then on this key's calls must pass the new policy, and no longer the old one."
    done = "The key has the new policy."

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        key, policy = _key(UUID(subject)), _named(arguments)
        if policy != key.policy:
            check_policy_of_key(key, policy)
        statement = {
            "key_id": subject,
            "public_key": public_key_hex(key.scheme, key.public_key),
            "user": key.user.name,
            "policy_now": content_of(key.policy) if key.policy is not None else None,
            "policy_then": content_of(policy) if policy is not None else None,
            "policies_of_the_old_quorum": key.received_policies,
        }
        return Question(statement, key.user_id, owner_actors(key.user.owner_name))

    def carry_out(self, decision: Decision) -> None:
        _attach(_key(UUID(decision.subject)), _named(decision.arguments), decision.decided_by or "")


class PolicyOfUser(DecisionKind):
    name = "policy_of_user"
    title = "Change this user's default policy"
    meaning = "From then on all calls of this user must pass the new policy, and no longer the old one."
    done = "The user has the new policy."

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        user, policy = _user(UUID(subject)), _named(arguments)
        check_default_policy(user, policy)
        statement = {
            "user": user.name,
            "keys": user.shares.count(),
            "policy_now": content_of(user.default_policy) if user.default_policy is not None else None,
            "policy_then": content_of(policy) if policy is not None else None,
        }
        return Question(statement, user.id, owner_actors(user.owner_name))

    def carry_out(self, decision: Decision) -> None:
        _set_default(_user(UUID(decision.subject)), _named(decision.arguments), decision.decided_by or "")


class RemoveRule(DecisionKind):
    """The decision to remove a rule from a policy. `Decision.subject` is ``<policy id>:<rule id>``."""

    name = "remove_rule"
    title = "Remove this rule"
    meaning = "Every key under this policy may then do what the rule refuses."
    done = "The policy no longer has the rule."

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        policy, rule = self._named(subject)
        _check_held(policy, rule)
        statement = {"removed": rule.name, "kind": rule.kind, "parameters": rule.parameters}
        return Question(statement | {"keys": _under(policy).count(), "policy": content_of(policy)})

    def carry_out(self, decision: Decision) -> None:
        _remove(*self._named(decision.subject), decision.decided_by or "")

    @staticmethod
    def _named(subject: str) -> tuple[Policy, Rule]:
        policy_id, _, rule_id = subject.partition(":")
        return _policy(UUID(policy_id)), _rule(UUID(rule_id))


CHANGES: tuple[DecisionKind, ...] = (PolicyOfKey(), PolicyOfUser(), RemoveRule())


def _decide(kind: str, subject: str, actor: str, **arguments: UUID | None) -> Decision | None:
    """Make a change, or propose it if two people must decide.

    Return the decision if it still waits for the second person, else None.
    """
    named = {name: str(value) if value is not None else None for name, value in arguments.items()}
    decision = decide(kind=kind, subject=subject, answer=OperatorAnswer(actor), arguments=named)
    return decision if decision.state == Decision.State.PROPOSED else None


def _only_protects(before: UUID | None, policy: Policy | None) -> bool:
    return before is None and policy is not None and not (policy.confirms_deletion or policy.allows)


def _attach(key: KeyShare, policy: Policy | None, actor: str) -> None:
    _attach_all([key], policy, actor)


def _attach_all(keys: Sequence[KeyShare], policy: Policy | None, actor: str) -> None:
    # Update all shares of each party, because a reshare may just have made a new one with the old policy.
    shares = KeyShare.objects.filter(identity_id__in=[key.identity_id for key in keys])
    shares.update(policy=policy, received_policies=[])
    for key in keys:
        if policy is not None:
            _record("policy.attached", actor, str(key.id), policy=policy.id, before=key.policy_id)
        else:
            _record("policy.detached", actor, str(key.id), before=key.policy_id)
    end_refused_sessions(shares)


def _set_default(user: ApiUser, policy: Policy | None, actor: str) -> None:
    before = user.default_policy_id
    user.default_policy = policy
    user.save(update_fields=["default_policy"])
    _record("policy.of_user", actor, str(user.id), policy=policy.id if policy is not None else None, before=before)
    end_refused_sessions(KeyShare.objects.filter(user=user))


def _remove(policy: Policy, rule: Rule, actor: str) -> None:
    policy.rules.remove(rule)
    _record("policy.rule_removed", actor, str(policy.id), rule=str(rule.id))


def _check_held(policy: Policy, rule: Rule) -> None:
    if not policy.rules.contains(rule):
        raise ApiError("rule_not_in_policy", "this policy does not have this rule")


def _under(policy: Policy) -> QuerySet[KeyShare]:
    return KeyShare.objects.filter(Q(policy=policy) | Q(user__default_policy=policy))


def _is_used(policy: Policy) -> bool:
    return _under(policy).exists() or ApiUser.objects.filter(default_policy=policy).exists()


def _named(arguments: Mapping[str, Any]) -> Policy | None:
    """Return the policy that a proposal names, or None if it proposes to remove the present one."""
    if "policy_id" not in arguments:
        raise ApiError("policy_not_found", "nobody has proposed a change of policy")
    return _policy(UUID(arguments["policy_id"])) if arguments["policy_id"] is not None else None


def _key(key_id: UUID) -> KeyShare:
    return _keys([key_id])[0]


def _keys(ids: Collection[UUID]) -> list[KeyShare]:
    """Return keys. Lock all shares of their parties now, because a signature locks its share before the policies."""
    list(KeyShare.objects.select_for_update(of=("self",)).filter(identity__shares__in=ids).order_by("created_at"))
    keys = list(KeyShare.objects.select_related("policy", "user__owner").filter(id__in=ids).order_by("created_at"))
    if len(keys) < len(ids):
        raise ApiError("key_id_not_exists", "there is no such key")
    return keys


def _user(user_id: UUID) -> ApiUser:
    users = ApiUser.objects.select_for_update(of=("self",)).select_related("default_policy", "owner")
    return get_or_refuse(users, "user_id_not_exists", "there is no such user", id=user_id)


def _rule(rule_id: UUID) -> Rule:
    # Locked, so that a rule can't be deleted while a policy begins to use it.
    return get_or_refuse(Rule.objects.select_for_update(), "rule_not_found", "there is no such rule", id=rule_id)


def _rules(ids: Iterable[UUID]) -> list[Rule]:
    return [_rule(rule_id) for rule_id in sorted(set(ids))]


def _policy(policy_id: UUID) -> Policy:
    rows = Policy.objects.select_for_update()
    return get_or_refuse(rows, "policy_not_found", "there is no such policy", id=policy_id)


def _record(action: str, actor: str, subject: str, **data: Any) -> None:
    as_json = {name: str(value) if isinstance(value, UUID) else value for name, value in data.items()}
    audit.record(action=action, actor=actor, subject=subject, data=as_json)
