"""The change of a moved key's `callers` at a vertex that stays: leaving peers go, and joining ones may come.

A staying vertex takes only joining vertices from the proposed `callers`. It edits the policy in place unless keys
outside the move share it, in which case the moved keys get a copy. If a caller is removed while the move is pending,
the key is skipped, because the joining vertex would otherwise inherit that caller.
"""

from collections.abc import Collection, Mapping
from typing import Any
from uuid import UUID, uuid4

from django.db.models import QuerySet

from keys.models import ApiUser, KeyShare, Policy
from keys.policies.attaching import attach_to_keys
from keys.policies.callers import effective_callers, judges_content, replace_callers
from keys.policies.changes import Authority, actor_of, lock_keys, lock_rules, promised_keys
from keys.policies.content import schedule_of
from keys.policies.editing import policy_store
from keys.validation.name_forms import has_name, shortened
from mpc.hashing import TH
from peers.as_callers import lock_named
from peers.models import PlannedKey, StandingApproval
from peers.plans.state import PlanState
from vertex.locks import locked_fairly


class Successions:
    """The changes of callers that the decision about a move covers."""

    def __init__(self, state: PlanState) -> None:
        self._stays = state.own in state.content.new
        self._plan, self._names = state.content, state.members.names
        self._policies: dict[UUID, Policy] = {}

    def of(self, share: KeyShare, leaving: Collection[str]) -> dict[str, Any]:
        """Return the callers that a key loses and gets, and whether the new ones can have anything signed.

        A joining peer inherits the grant of the one peer that it replaces, unless the request proposes callers without
        it. Any other joining peer must be proposed, and then gets a grant only beside a rule that judges.
        """
        plan, ids = self._plan, (share.policy_id, share.user.default_policy_id)
        policies = [self._policy(policy_id) for policy_id in ids if policy_id is not None and self._stays]
        granted = {name for policy in policies for name in effective_callers(policy, policy.rules.all())}
        lost = sorted(granted.intersection(leaving))
        inherits = bool(lost) and plan.replaces_one
        wanted = plan.joining if inherits and plan.callers is None else {*plan.joining} & {*(plan.callers or ())}
        joining = [name for name in self._names(wanted) if name not in granted]
        has_waiver = any(policy.callers_sign_anything for policy in policies)
        if not inherits and (has_waiver or not any(map(_judges, policies))):
            joining = []
        return {"leaving": lost, "joining": joining, "sign_anything": bool(joining) and has_waiver}

    def _policy(self, policy_id: UUID) -> Policy:
        if policy_id not in self._policies:
            self._policies[policy_id] = Policy.objects.prefetch_related("rules").get(pk=policy_id)
        return self._policies[policy_id]


def _judges(policy: Policy) -> bool:
    return any(map(judges_content, policy.rules.all()))


def hand_over(state: PlanState, changes: Mapping[UUID, Mapping[str, Any]], *, by: Authority) -> None:
    """Change the callers of new shares, by their ids, as operators have read it from `Successions.of`."""
    shares = lock_keys(changes)
    active = lock_named([peer.name for vertex, peer in state.members.peers.items() if vertex in state.content.joining])
    ids = {policy_id for share in shares for policy_id in (share.policy_id, share.user.default_policy_id) if policy_id}
    locked = {policy.id: policy for policy in locked_fairly(Policy).filter(id__in=ids).order_by("name")}
    # All keys are judged before the first change, because they can share a policy.
    judged = [(share, _granting(state, share, locked, changes[share.id]["leaving"])) for share in shares]
    for share, granting in judged:
        change, policies = changes[share.id], _policies_of(share, locked)
        has_new_waiver = any(policy.callers_sign_anything for policy in policies) and not change["sign_anything"]
        joining = [name for name in change["joining"] if name in active and not has_new_waiver]
        if granting is not None:
            _replace(state, share, granting, change["leaving"], joining, by)


def _policies_of(share: KeyShare, locked: Mapping[UUID, Policy]) -> list[Policy]:
    return [locked[policy_id] for policy_id in (share.policy_id, share.user.default_policy_id) if policy_id is not None]


def _granting(state: PlanState, share: KeyShare, locked: Mapping[UUID, Policy], leaving: list[str]) -> Policy | None:
    """Return the policy that still names a leaving peer, or else one under which proposed callers can ask."""
    policies = _policies_of(share, locked)
    naming = [policy for policy in policies if set(leaving) & set(effective_callers(policy, policy.rules.all()))]
    judging = [policy for policy in policies if state.content.callers and not leaving and _judges(policy)]
    return next(iter(naming + judging), None)


def _replace(
    state: PlanState, share: KeyShare, granting: Policy, leaving: list[str], joining: list[str], by: Authority
) -> None:
    """Replace the callers of one key.

    A policy that only this move's keys have is changed, so that later rules of it still reach them. Its leaving callers
    stay until all these keys have moved. Otherwise the key gets a copy, because no other key may get a new caller.
    """
    if granting.id == share.policy_id and _only_serves(state, granting):
        moved = state.plan.keys.filter(done=True).values("share__identity")
        waiting = _keys_with(granting).exclude(identity__in=moved).exists()
        replace_callers(granting, remove=() if waiting else leaving, add=joining, by=by)
    elif joining:  # otherwise a copy would only remove peers that can't ask without a share
        copy = _copy(state, share.policy, granting, leaving, joining, actor_of(by, loosens=True))
        attach_to_keys([share], copy, by)


def _keys_with(policy: Policy) -> QuerySet[KeyShare]:
    return KeyShare.objects.filter(policy=policy).exclude(state__in=KeyShare.ENDED)


def _only_serves(state: PlanState, policy: Policy) -> bool:
    """Return whether a policy is nobody's default, waits for no new key, and has only keys that this move covers."""
    covered = state.plan.keys.filter(refusal__isnull=True).values("share__identity")
    others = _keys_with(policy).exclude(identity__in=covered)
    return not (others.exists() or ApiUser.objects.filter(default_policy=policy).exists() or _is_promised(policy))


def _is_promised(policy: Policy) -> bool:
    """Return whether a standing approval, or an approved plan, gives this policy to keys that don't exist yet."""
    waiting = PlannedKey.objects.filter(policy=policy, share=None, plan__ended_at=None)
    return StandingApproval.objects.filter(policy=policy).exists() or waiting.exists() or promised_keys(policy) > 0


def _copy(
    state: PlanState, own: Policy | None, granting: Policy, leaving: list[str], joining: list[str], actor: str
) -> Policy:
    """Return a policy like the key's own, with the rules and the waiver of the one that names the leaving peers."""
    base = own or Policy()
    rules = {*(own.rules.all() if own else ()), *granting.rules.all()}
    kept = effective_callers(own, own.rules.all()) if own else []
    copy = Policy(
        confirms_deletion=base.confirms_deletion,
        confirms_refresh=own is None or own.confirms_refresh,  # a key without a policy confirms its refreshes
        refresh_every_days=base.refresh_every_days,
        allows=[action for action in granting.allows if own is None or action in own.allows],
        callers=sorted({*kept, *joining} - set(leaving)),
        callers_sign_anything=granting.callers_sign_anything or base.callers_sign_anything,
    )
    stem = f"{shortened((own or granting).name, 170)} (after move"
    mark = TH("copy", state.digest, repr([_grants(copy), sorted(str(rule.id) for rule in rules)]).encode())
    name = f"{stem} {mark.hex()[:8]})"
    made = Policy.objects.filter(has_name(Policy.objects.all(), name)).first()  # for an earlier key of this move
    if made is not None and _grants(made) == _grants(copy) and rules <= set(made.rules.all()):
        return made
    copy.name = name if made is None else f"{stem} {uuid4().hex[:8]})"
    return policy_store(copy, lock_rules(rule.id for rule in rules), actor)


def _grants(policy: Policy) -> tuple[object, ...]:
    return policy.confirms_deletion, policy.allows, policy.callers, policy.callers_sign_anything, schedule_of(policy)
