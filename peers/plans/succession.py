"""The replacement of the leaving peers by the joining ones in the `callers` of a key that has moved."""

from collections.abc import Collection
from typing import Any
from uuid import UUID, uuid4

from django.db.models import QuerySet

from keys.models import ApiUser, KeyShare, Policy
from keys.policies.attaching import attach_to_keys
from keys.policies.callers import effective_callers, replace_callers
from keys.policies.changes import lock_key, lock_policy, lock_rules
from keys.policies.editing import policy_store
from mpc.hashing import TH
from peers.as_callers import lock_named
from peers.models import PlannedKey, StandingApproval
from peers.plans.state import PlanState

_GONE = (KeyShare.State.SUPERSEDED, KeyShare.State.ERASED, KeyShare.State.DISCARDED)


class Successions:
    """The changes of callers that the decision about a move covers."""

    def __init__(self, state: PlanState) -> None:
        self._stays = state.own in state.content.new
        self._joining = state.members.names(state.content.joining)
        self._grants: dict[UUID, tuple[list[str], bool]] = {}

    def of(self, share: KeyShare, leaving: Collection[str]) -> dict[str, Any]:
        """Return the callers that a key loses and gets, and whether the new ones can have anything signed.

        A joining peer gets nothing unless a leaving one may ask.
        """
        grants = [self._granted(each) for each in (share.policy_id, share.user.default_policy_id) if each is not None]
        granted = {name for callers, _ in grants for name in callers}
        lost = sorted(granted.intersection(leaving)) if self._stays else []
        joining = [name for name in self._joining if lost and name not in granted]
        return {"leaving": lost, "joining": joining, "sign_anything": bool(joining) and any(w for _, w in grants)}

    def _granted(self, policy_id: UUID) -> tuple[list[str], bool]:
        if policy_id not in self._grants:
            policy = Policy.objects.get(pk=policy_id)
            self._grants[policy_id] = effective_callers(policy, policy.rules.all()), policy.callers_sign_anything
        return self._grants[policy_id]


def hand_over(
    state: PlanState, share_id: UUID, *, leaving: list[str], joining: list[str], sign_anything: bool, actor: str
) -> None:
    """Replace callers for a key's new share, if a leaving peer is still one. Operators have read `sign_anything`.

    A policy that only this move's keys have is changed, so that later rules of it still reach them. Its leaving callers
    stay until all these keys have moved. Otherwise the key gets a copy, because no other key may get a new caller.
    """
    active = {peer.name for vertex, peer in state.members.peers.items() if vertex in state.content.joining}
    joining = list(lock_named(active.intersection(joining)))
    share = lock_key(share_id)
    policies = [lock_policy(each) for each in dict.fromkeys((share.policy_id, share.user.default_policy_id)) if each]
    granting = [each for each in policies if set(leaving) & set(effective_callers(each, each.rules.all()))]
    if not granting:
        return
    if any(each.callers_sign_anything for each in policies) and not sign_anything:
        joining = []
    if granting[0].id == share.policy_id and _only_serves(state, granting[0]):
        moved = state.plan.keys.filter(done=True).values("share__identity")
        waiting = _keys_with(granting[0]).exclude(identity__in=moved).exists()
        replace_callers(granting[0], remove=() if waiting else leaving, add=joining, actor=actor)
    elif joining:  # otherwise a copy would only remove peers that can't ask without a share
        attach_to_keys([share], _copy(state, share.policy, granting[0], leaving, joining, actor), actor)


def _keys_with(policy: Policy) -> QuerySet[KeyShare]:
    return KeyShare.objects.filter(policy=policy).exclude(state__in=_GONE)


def _only_serves(state: PlanState, policy: Policy) -> bool:
    """Return whether a policy is nobody's default, waits for no new key, and has only keys that this move covers."""
    covered = state.plan.keys.filter(refusal__isnull=True).values("share__identity")
    others = _keys_with(policy).exclude(identity__in=covered)
    return not (others.exists() or ApiUser.objects.filter(default_policy=policy).exists() or _is_promised(policy))


def _is_promised(policy: Policy) -> bool:
    """Return whether a standing approval, or an approved plan, gives this policy to keys that don't exist yet."""
    waiting = PlannedKey.objects.filter(policy=policy, share=None, plan__ended_at=None)
    return StandingApproval.objects.filter(policy=policy).exists() or waiting.exists()


def _copy(
    state: PlanState, own: Policy | None, granting: Policy, leaving: list[str], joining: list[str], actor: str
) -> Policy:
    """Return a policy like the key's own, with the rules and the waiver of the one that names the leaving peers."""
    base = own or Policy()
    rules = {*(own.rules.all() if own else ()), *granting.rules.all()}
    kept = effective_callers(own, own.rules.all()) if own else []
    copy = Policy(
        confirms_deletion=base.confirms_deletion,
        allows=[action for action in granting.allows if own is None or action in own.allows],
        callers=sorted({*kept, *joining} - set(leaving)),
        callers_sign_anything=granting.callers_sign_anything or base.callers_sign_anything,
    )
    stem = f"{(own or granting).name[:170]} (after move"
    mark = TH("copy", state.digest, repr([_grants(copy), sorted(str(rule.id) for rule in rules)]).encode())
    made = Policy.objects.filter(name=(name := f"{stem} {mark.hex()[:8]})")).first()  # for an earlier key of this move
    if made is not None and _grants(made) == _grants(copy) and rules <= set(made.rules.all()):
        return made
    copy.name = name if made is None else f"{stem} {uuid4().hex[:8]})"
    return policy_store(copy, lock_rules(rule.id for rule in rules), actor)


def _grants(policy: Policy) -> tuple[object, ...]:
    return policy.confirms_deletion, policy.allows, policy.callers, policy.callers_sign_anything
