"""The schedule of refreshes that a policy asks for, and its changes. `peers.schedule` starts the refreshes."""

from collections.abc import Mapping
from typing import Any
from uuid import UUID

from django.db import transaction

from audit.models import Decision
from audit.services import DecisionKind, OperatorAnswer, Question, decide
from keys.models import KeyShare, Policy
from keys.policies.changes import (
    Authority,
    actor_of,
    count_keys,
    is_used,
    keys_under,
    lock_policy,
    promised_keys,
    record_change,
)
from keys.policies.content import content_of
from vertex.errors import ApiError


def shortest(*days: int | None) -> int | None:
    """Return the shortest of these schedules. None stands for no schedule."""
    return min(filter(None, days), default=None)


def refresh_days(share: KeyShare) -> int | None:
    """Return the days between a key's refreshes, by its own policy and its user's default policy."""
    return shortest(*(policy.refresh_every_days for policy in (share.policy, share.user.default_policy) if policy))


def schedule_set(
    *, policy_id: UUID, refresh_every_days: int | None, confirms_refresh: bool | None = None, actor: str
) -> Decision | None:
    """Set or end a policy's schedule. With `confirms_refresh`, also give or take that grant.

    Two people must decide if a policy in use gets the grant, or asks for fewer refreshes. Return the decision if it
    still waits for the second person, else None.
    """
    with transaction.atomic():
        policy = lock_policy(policy_id)
        confirms = policy.confirms_refresh if confirms_refresh is None else confirms_refresh
        wanted = {"refresh_every_days": refresh_every_days, "confirms_refresh": confirms}
        if not _loosens(policy, wanted):
            _store(policy, wanted, actor)
            return None
    decision = decide(kind=ChangeSchedule.name, subject=str(policy_id), answer=OperatorAnswer(actor), arguments=wanted)
    return decision if decision.state == Decision.State.PROPOSED else None


class ChangeSchedule(DecisionKind):
    """The decision to loosen the schedule of a policy in use."""

    name = "refresh_schedule"
    title = "Change this policy's refreshes"
    meaning = (
        "The policy's keys will be refreshed less often, or refreshes will delete their old shares without an "
        "operator's confirmation."
    )
    done = "The policy has the new schedule."

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        if "refresh_every_days" not in arguments:
            raise ApiError("policy_not_found", "no change to this schedule has been proposed")
        policy = lock_policy(UUID(subject))
        keys = count_keys(keys_under(policy), self.name, subject, promised=promised_keys(policy))
        return Question({**arguments, "keys": keys, "policy": content_of(policy)})

    def carry_out(self, decision: Decision) -> None:
        _store(lock_policy(UUID(decision.subject)), decision.arguments, decision)


def _loosens(policy: Policy, fields: Mapping[str, Any]) -> bool:
    is_rarer = shortest(policy.refresh_every_days, fields["refresh_every_days"]) != fields["refresh_every_days"]
    return (is_rarer or fields["confirms_refresh"] > policy.confirms_refresh) and is_used(policy)


def _store(policy: Policy, fields: Mapping[str, Any], by: Authority) -> None:
    actor = actor_of(by, loosens=_loosens(policy, fields))
    if any(getattr(policy, name) != value for name, value in fields.items()):
        Policy.objects.filter(id=policy.id).update(**fields)
        record_change("policy.schedule_set", actor, str(policy.id), **fields)
