"""The steps that all changes of rules and policies share: locking rows, asking a second person, recording the event.

One person may add protection. Two people must decide about anything that loosens a policy in use.
"""

from collections.abc import Callable, Collection, Iterable
from typing import Any
from uuid import UUID

from django.db.models import Q, QuerySet

from audit import services as audit
from audit.models import Decision
from audit.services import OperatorAnswer, decide
from keys.models import ApiUser, KeyShare, Policy, Rule
from keys.shares.generations import other_lines, share_standing_for
from vertex.errors import ApiError, get_or_refuse
from vertex.locks import locked_fairly

Authority = Decision | str  # a taken decision, or the one actor who makes a change
_PROMISES: list[Callable[[Policy], int]] = []


def register_promise(count: Callable[[Policy], int]) -> None:
    """Add a function that counts the keys that don't exist yet, but for which operators have approved a policy."""
    _PROMISES.append(count)


def actor_of(by: Authority, *, loosens: bool) -> str:
    """Return the actor of a change. Raise ApiError if the change loosens a policy, and no taken decision covers it."""
    if isinstance(by, Decision) and by.state == Decision.State.TAKEN:
        return by.decided_by or ""
    if isinstance(by, Decision) or loosens:
        raise ApiError("policy_validation_failed", "this change loosens a policy, so two operators must approve it")
    return by


def change_or_propose(
    kind: str, subject: str, actor: str, *, acknowledged: bool = False, **arguments: UUID | None
) -> Decision | None:
    """Make a change, or propose it if two people must decide. `acknowledged`: the actor confirms the condition.

    Return the decision if it still waits for the second person, else None.
    """
    named = {name: str(value) if value is not None else None for name, value in arguments.items()}
    decision = decide(
        kind=kind, subject=subject, answer=OperatorAnswer(actor, acknowledged=acknowledged), arguments=named
    )
    return decision if decision.state == Decision.State.PROPOSED else None


def record_change(action: str, actor: str, subject: str, **data: Any) -> None:
    """Record a change as an event. Ids among the data become text."""
    as_json = {name: str(value) if isinstance(value, UUID) else value for name, value in data.items()}
    audit.record(action=action, actor=actor, subject=subject, data=as_json)


def keys_under(policy: Policy) -> QuerySet[KeyShare]:
    """Return the shares that have this policy, as their own or as their user's default."""
    return KeyShare.objects.filter(Q(policy=policy) | Q(user__default_policy=policy))


def count_keys(shares: QuerySet[KeyShare], kind: str, subject: str, *, promised: int = 0) -> int:
    """Return the number of these shares' keys plus `promised`, for a statement. Refreshes don't change it."""
    proposal = audit.open_proposal(kind=kind, subject=subject)
    if not promised and proposal is not None and proposal.statement["keys"] == (counted := shares.count()):
        return counted  # a stored proposal that counts shares instead of keys keeps its hash
    return shares.values("identity").distinct().count() + promised


def is_used(policy: Policy) -> bool:
    """Return whether a key or a user has this policy, or a key is about to get it."""
    is_attached = keys_under(policy).exists() or ApiUser.objects.filter(default_policy=policy).exists()
    return is_attached or promised_keys(policy) > 0


def promised_keys(policy: Policy) -> int:
    """Return how many keys that don't exist yet will get this policy without a further decision."""
    return sum(count(policy) for count in _PROMISES)


def lock_key(key_id: UUID) -> KeyShare:
    """Return the share that stands for a share's key now. Lock all shares of the key, as in `lock_keys`."""
    shares = KeyShare.objects.select_related("identity").defer("sealed_share")
    named = get_or_refuse(shares, "key_id_not_exists", "there is no such key", id=key_id)
    of_key = KeyShare.objects.filter(Q(identity=named.identity_id) | other_lines(named))
    list(of_key.select_for_update().order_by("created_at").values("id", "identity"))
    return share_standing_for(named)


def lock_keys(ids: Collection[UUID]) -> list[KeyShare]:
    """Return keys. Lock all shares of their parties now, because a signature locks its share before the policies."""
    list(KeyShare.objects.select_for_update(of=("self",)).filter(identity__shares__in=ids).order_by("created_at"))
    keys = list(KeyShare.objects.select_related("policy", "user__owner").filter(id__in=ids).order_by("created_at"))
    if len(keys) < len(ids):
        raise ApiError("key_id_not_exists", "there is no such key")
    return keys


def lock_user(user_id: UUID) -> ApiUser:
    """Return a user, locked until the commit."""
    users = ApiUser.objects.select_for_update(of=("self",)).select_related("default_policy", "owner")
    return get_or_refuse(users, "user_id_not_exists", "there is no such user", id=user_id)


def lock_rule(rule_id: UUID) -> Rule:
    """Return a rule, locked until the commit, so that it can't be deleted while a policy begins to use it."""
    return get_or_refuse(Rule.objects.select_for_update(), "rule_not_found", "there is no such rule", id=rule_id)


def lock_rules(ids: Iterable[UUID]) -> list[Rule]:
    """Return rules, locked in the order of their ids."""
    return [lock_rule(rule_id) for rule_id in sorted(set(ids))]


def lock_policy(policy_id: UUID) -> Policy:
    """Return a policy, locked until the commit."""
    return get_or_refuse(locked_fairly(Policy), "policy_not_found", "there is no such policy", id=policy_id)
