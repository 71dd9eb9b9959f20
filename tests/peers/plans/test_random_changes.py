"""Seeded changes of quorum with default terms. This vertex plays each vertex of a change in turn.

Its policies then judge real calls, and all sets of signers are tried. So no formula of the product is the judge.
"""

import random
from collections import Counter
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import combinations, count

import pytest
from django.db import transaction
from msgspec.structs import replace

from console.toolkit.wording.day_totals import day_total
from keys.models import KeyShare
from keys.policies import editing
from peers.models import PeerParty
from peers.plans import grants, requests
from peers.plans.access import Grant
from tests.keys.policed import rule
from tests.keys.policies.called import denial
from tests.keys.policies.daily_limits import coins
from tests.peers.plans.callers import complete
from tests.peers.plans.others import numbers

NAMES, NONCES = "abcde", count()


@dataclass
class Change:
    """A change of quorum. `callers` are each old holder's, and `limit` is each vertex's for a day."""

    old: str
    old_t: int
    new: str
    new_t: int
    initiator: str
    absent: str
    callers: dict[str, str]
    limit: int

    @classmethod
    def draw(cls, rng):
        old = "".join(rng.sample(NAMES, rng.randint(2, 4)))
        replaced = old[:-1] + next(name for name in NAMES if name not in old)
        new = rng.choice([replaced, "".join(rng.sample(NAMES, rng.randint(2, 5)))])
        old_t, new_t, chance = rng.randint(2, len(old)), rng.randint(2, len(new)), rng.choice([0.3, 0.6, 0.9])
        absent = old[-1] if old[-1] not in new and old_t < len(old) and rng.random() < 0.5 else ""
        callers = {each: "".join(x for x in NAMES if x != each and rng.random() < chance) for each in old}
        return cls(old, old_t, new, new_t, old[0], absent, callers, rng.randint(1, 4))

    def swapped(self, table):
        old, new, initiator, absent = (
            each.translate(table) for each in (self.old, self.new, self.initiator, self.absent)
        )
        callers = {name.translate(table): own.translate(table) for name, own in self.callers.items()}
        return Change(old, self.old_t, new, self.new_t, initiator, absent, callers, self.limit)

    def statement(self, scene, name, plan):
        """Return what an honest vertex states, without its rules."""
        if name not in self.old:
            return Grant(knows_signed_by=True)
        own, leaving, joining = {*self.callers[name]}, {*self.old} - {*self.new}, {*self.new} - {*self.old}
        inherits = len(leaving) == len(joining) == 1 and leaving <= own and name in self.new

        def named(names):
            return numbers(plan, scene.vertices(names))

        reports = {named(each)[0]: named(self.callers[each]) for each in leaving - {name}}
        return Grant(named(own), named(joining - own if inherits else ()), reports, bool(joining), 0, self.old_t)


@contextmanager
def undone():
    """Roll a block back. Unlike an atomic block, this doesn't join its transactions into one."""
    savepoint = transaction.savepoint()
    yield
    transaction.savepoint_rollback(savepoint)


def signs(share, wei, peer=""):
    return denial(share, peer, **coins(wei, next(NONCES))) is None


def play(scene, change, spent):
    """Go through a change as a. Return the decision's statement, and a's callers and what it has left afterwards."""
    limit = rule("ethereum", chain_ids=[1], max_value_per_day=str(change.limit))
    for name, other in scene.others.items():
        other.policies = [{"name": "p", "rules": [{"name": "r", "kind": limit.kind, "parameters": limit.parameters}]}]
        other.states = lambda plan, name=name: change.statement(scene, name, plan)
    policy = editing.policy_create(name="p", rules=[limit.id], callers=list(change.callers.get("a", "")), actor="admin")
    key = scene.key(change.old, change.old_t, policy=policy)
    if spent % 2:
        scene.key("ab", policy=policy)  # then the moved key gets a copy of the policy
    for name, callers in change.callers.items():
        PeerParty.objects.filter(peer__name=name).update(callers=scene.vertices(callers))
    assert not spent or signs(key.share, spent)
    if change.initiator == "a":
        quorum = {"parties": change.new, "new_threshold": change.new_t, "absent": list(change.absent)}
        plan = scene.checked(requests.reshare_request(scene.caller(), share=key.share, **quorum))
    else:
        content = scene.content("move", change.old, change.new, [key], by=change.initiator, new_threshold=change.new_t)
        plan = scene.asked(content, change.absent)
    state = scene.state(plan)
    stated = grants.access_of(state, state.keys[0]).stated[state.own]
    assert replace(stated, rules=None) == change.statement(scene, "a", state.content)
    statement = scene.approve(plan).statement
    if "a" not in change.new:
        return statement, "", 0
    share = complete(plan) if key.share else KeyShare.objects.get(planned__plan=plan)
    callers = "".join(name for name in change.new if name != "a" and signs(share, 0, name))
    return statement, callers, next(left for left in count() if left > 2 * change.limit or not signs(share, 1))


def able(holders, threshold, callers, without=""):
    """Return the vertices that get a signature from some set of signers."""
    sets = combinations({*holders} - {without}, threshold)
    return {x for signers in sets for x in signers if all(x in callers[y] for y in signers if y != x)}


def spend(left, threshold, first=""):
    """Pay one wei at a time for as long as a quorum has any left, preferring the signers `first`. Return the sum."""
    for paid in count():
        signers = sorted(+left, key=lambda name: (name not in first, -left[name], name))[:threshold]
        if len(signers) < threshold or (first and signers[0] not in first):
            return paid
        left.subtract(signers)
    raise AssertionError


SEEDS = [
    pytest.param(range(8), marks=pytest.mark.long, id="8"),
    *(pytest.param(range(n, n + 24), marks=pytest.mark.long, id=f"from {n}") for n in range(8, 150, 24)),
]


@pytest.mark.parametrize("seeds", SEEDS)
def test_nobody_gains_a_signature_unnamed_and_the_days_sum_is_within_the_shown_total(scene, seeds):
    for seed in seeds:
        change = Change.draw(random.Random(seed))
        before, left = Counter(dict.fromkeys(change.old, change.limit)), Counter()
        paid = spend(before, change.old_t, first={*change.old} - {*change.new})
        callers, decisions = {}, {}
        for name in sorted({*change.old, *change.new} - {change.absent}):
            table = str.maketrans("a" + name, name + "a")
            with undone():
                statement, own, left[name] = play(
                    scene, change.swapped(table), change.limit - before.get(name, change.limit)
                )
            callers[name], decisions[name] = (
                own.translate(table),
                (statement.get("terms", {}) | statement["plan"]["outlook"], table),
            )
        paid += spend(left, change.new_t)
        for name, (shown, table) in decisions.items():
            for without, entry in ((name, "new_without_this_vertex"), ("", "new_callers")):
                gained = able(change.new, change.new_t, callers, without) - able(
                    change.old, change.old_t, change.callers, without
                )
                assert gained == {each.translate(table) for each in shown.get(entry, ())}, (seed, change, name, entry)
            assert paid <= day_total(change.limit, shown["day"]["holders"], shown["day"]["threshold"]), (seed, change)
