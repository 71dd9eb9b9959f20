"""Bounded model checking: the solver finds a run of the specification that reaches a goal.

A round offers each action once with each choice of parameters, in a fixed order, and the solver picks those that
happen. So a few rounds contain runs of dozens of steps.
"""

import z3

from tests.reshare.induction import finite, spec
from tests.reshare.induction.finite import conjunction, disjunction, negation
from tests.reshare.induction.logic import solve

# The specification lets any party take any action, but a run should make sense in the product.
BY_NEW_HOLDERS = {"seal", "store", "fail", "prove_new", "activate", "lose_new"}
BY_NEW_HOLDERS |= {"discard_failed", "discard_superseded", "discard_aborted"}


class Runs:
    """All runs of up to `rounds` rounds. The solver also chooses the dealers, overrides and waivers."""

    def __init__(self, instance, rounds):
        self.instance, self.steps, self.conditions = instance, [], []
        self.state = {("old_key", party): True for party in instance.old}
        for name, letters in (("dealer", "pa"), ("overrides", "pa"), ("waives", "pma")):
            self.state |= {(name, *values): z3.Bool(f"{name} {values}") for values in instance.values(letters)}
        actions = list(finite.actions(spec.facts(spec.ANY_STATE)))
        self.dropped = {
            (action.name, guard): z3.Bool(f"{action.name} ignores {guard}")
            for action in actions
            for guard in action.guards
        }
        for _ in range(rounds):
            for action in actions:
                for values in instance.values(action.letters):
                    self._offer(action, values)
        self.condition = z3.And(self.conditions)

    def _offer(self, action, values):
        party = values[0]
        if action.name in BY_NEW_HOLDERS:
            rid = values[-1] if action.letters.endswith("a") else values[-1].rid
            if not self.instance.fixed["new"](party, rid):
                return
        elif party not in self.instance.old:
            return
        happens = z3.Bool(f"step {len(self.steps)}")
        self.steps.append((happens, action.name, values))
        for name, guard in action.guards.items():
            holds = guard(self.instance, self.state, *values)
            self.conditions.append(disjunction([negation(happens), self.dropped[action.name, name], holds]))
        changed = {}
        for name, change in action.changes.items():
            for arguments in self.instance.values(spec.RELATIONS[name]):
                before = self.state.get((name, *arguments), False)
                after = change(self.instance, self.state, *values, *arguments)
                if after is not before:
                    cases = conjunction([happens, after]), conjunction([negation(happens), before])
                    changed[name, *arguments] = disjunction(cases)
        self.state |= changed

    def find(self, goal, without=None):
        """Return the steps of a run whose last state satisfies `goal`, or None. `without` is a guard to ignore."""
        switches = [switch == (guard == without) for guard, switch in self.dropped.items()]
        happened = solve(self.condition, *switches, finite.evaluator(goal)(self.instance, self.state))
        if happened is None:
            return None
        return [(name, *values) for happens, name, values in self.steps if str(happens) in happened]
