"""Helpers for tests of who may call a key after a move: policies that name callers, and moves that complete."""

from secrets import token_bytes
from typing import Any
from uuid import uuid4

from keys.models import KeyShare, Policy
from keys.policies import editing
from keys.policies.callers import effective_callers
from peers.models import Plan
from peers.plans import steps as completion
from peers.plans.state import changing
from tests.keys.policed import rule
from tests.peers.plans.scene import Scene


def granting(*callers: str, name: str = "p", **grants: Any) -> Policy:
    rules = [] if grants.get("callers_sign_anything") else [rule("message_prefix", name, prefixes=["00"]).id]
    return editing.policy_create(name=name, rules=rules, callers=callers, actor="admin", **grants)


def approved(scene: Scene, policy: Policy | None, keys: int = 1) -> Plan:
    """Return an approved move in which d replaces c."""
    plan = scene.waiting("move", "staying", keys=keys, policy=policy)
    scene.approve(plan)
    return plan


def complete(plan: Plan, index: int = 0) -> KeyShare:
    """Give a key a new share as a complete reshare does, and return it."""
    with changing(plan.id) as state:
        assert state is not None
        key = state.keys[index]
        share = KeyShare.objects.get(id=key.share_id)
        KeyShare.objects.filter(id=share.id).update(state="superseded")
        share.id, share.gid, share.data_key, share.generation = uuid4(), token_bytes(32), uuid4().hex, 2
        share.save(force_insert=True)
        key.seen = key.seen._replace(new_share_id=share.id)
        completion.complete(state, [key])
    return KeyShare.objects.get(id=share.id)


def callers(share: KeyShare | None) -> str:
    share = KeyShare.objects.get(id=share.id if share else None)
    policies = [each for each in (share.policy, share.user.default_policy) if each is not None]
    return "".join(sorted({name for each in policies for name in effective_callers(each, each.rules.all())}))
