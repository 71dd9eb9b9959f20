"""Evaluation of the specification's formulas for concrete parties, attempts and ballots.

A state maps atoms such as `("confirmed", party, rid)` to their values, and a missing atom is false. A value is a bool,
or a Z3 formula if the solver is to choose it.
"""

from collections.abc import Callable
from itertools import combinations, product
from typing import NamedTuple

import z3

from reshare.rule import facts
from reshare.rule.types import Attempt, Ballot
from tests.reshare.induction import spec
from tests.reshare.induction.logic import SORTS, arguments, parameters

# The number of old parties in each kind of quorum, as the product computes it.
THRESHOLDS = {
    "commits": lambda attempt: facts.confirmed_needed(attempt),
    "completes": lambda attempt: facts.deleted_needed(attempt),
    "aborts": lambda attempt: facts.aborted_needed(attempt),
    "keeps": lambda attempt: facts.kept_needed(attempt),
    "promises": lambda attempt: facts.promises_needed([attempt]),
    "vouch": lambda attempt: facts.reports_needed([attempt]),
    "signs_old": lambda attempt: attempt.t,
}


class Quorum(NamedTuple):
    """A set of parties. A party that counts promises takes `f` from the attempt `basis`: the lowest that it knows."""

    members: frozenset[bytes]
    basis: Attempt


def _subsets(parties):
    return [frozenset(some) for size in range(1, len(parties) + 1) for some in combinations(parties, size)]


class Instance:
    """The meaning of the specification's sorts and fixed relations, for these attempts and ballots up to `highest`."""

    def __init__(self, attempts, highest, liars=()):
        by_rid = {attempt.rid: attempt for attempt in attempts}
        self.old = old = frozenset(attempts[0].old)
        groups = dict.fromkeys([attempts[0].old, *(attempt.new for attempt in attempts)])
        sets = dict.fromkeys(members for group in groups for members in _subsets(group))
        bases = {attempt.d: attempt for attempt in attempts}.values()
        self.domains = {
            "Party": sorted({party for group in groups for party in group}),
            "Attempt": list(by_rid),
            "Ballot": sorted(Ballot(k, rid) for k in range(1, highest + 1) for rid in by_rid),
            "Quorum": [Quorum(members, basis) for members in sets for basis in bases],
            "Witnesses": _subsets(attempts[0].old),
        }

        def reaches(name, q, rid=None):
            return q.members <= old and len(q.members) >= THRESHOLDS[name](by_rid.get(rid, q.basis))

        self.fixed = {name: lambda *values, name=name: reaches(name, *values) for name in THRESHOLDS} | {
            "rid": lambda b: b.rid,
            "own": lambda b: b == by_rid[b.rid].ballot,
            "below": lambda b, c: b < c,
            "old": lambda m: m in old,
            "liar": lambda m: m in liars,
            "new": lambda m, a: m in by_rid[a].new,
            "member": lambda m, q: m in q.members,
            "witness": lambda m, w: m in w,
            "vouch": lambda w, q: w <= q.members and len(w) == THRESHOLDS["vouch"](q.basis),
            "signs_new": lambda q, a: q.members <= set(by_rid[a].new) and len(q.members) >= by_rid[a].new_t,
        }

    def values(self, letters):
        """Return every combination of values for the sorts of these letters."""
        return product(*(self.domains[SORTS[letter].name()] for letter in letters))

    def satisfies_axioms(self):
        return evaluator(z3.And(*spec.AXIOMS))(self, {})


def _connective(build, neutral):
    def connect(values):
        unknown = []
        for value in values:
            if not isinstance(value, bool):
                unknown.append(value)
            elif value != neutral:
                return value
        if not unknown:
            return neutral
        return unknown[0] if len(unknown) == 1 else build(unknown)

    return connect


conjunction, disjunction = _connective(z3.And, True), _connective(z3.Or, False)


def negation(value):
    return not value if isinstance(value, bool) else z3.Not(value)


def evaluator(formula, constants=()):
    """Return a function of an instance, a state and a value for each constant, which evaluates the formula."""
    function = _translate(formula, [constant.decl().name() for constant in constants])
    return lambda instance, state, *values: function(instance, state, values)


def _translate(term, constants):
    """Return the term as a function. `scope` has the values of the constants, then those of the bound variables."""
    if z3.is_var(term):
        position = -1 - z3.get_var_index(term)
        return lambda instance, state, scope: scope[position]
    if z3.is_quantifier(term):
        body = _translate(term.body(), constants)
        sorts = [term.var_sort(index).name() for index in range(term.num_vars())]
        connect = conjunction if term.is_forall() else disjunction
        return lambda instance, state, scope: connect(
            body(instance, state, scope + values) for values in product(*(instance.domains[sort] for sort in sorts))
        )
    kind, name = term.decl().kind(), term.decl().name()
    if kind == z3.Z3_OP_FALSE:
        return lambda *context: False
    if kind == z3.Z3_OP_IMPLIES:
        return _translate(z3.Or(z3.Not(term.arg(0)), term.arg(1)), constants)
    if kind == z3.Z3_OP_DISTINCT and term.num_args() == 2:
        return _translate(z3.Not(term.arg(0) == term.arg(1)), constants)
    parts = [_translate(child, constants) for child in term.children()]
    if kind in (z3.Z3_OP_AND, z3.Z3_OP_OR):
        connect = conjunction if kind == z3.Z3_OP_AND else disjunction
        return lambda *context: connect(part(*context) for part in parts)
    if kind == z3.Z3_OP_NOT:
        return lambda *context: negation(parts[0](*context))
    if kind == z3.Z3_OP_EQ and not z3.is_bool(term.arg(0)):
        return lambda *context: parts[0](*context) == parts[1](*context)
    if kind != z3.Z3_OP_UNINTERPRETED:
        raise NotImplementedError(f"the operator {name} is not supported")
    if name in constants:
        position = constants.index(name)
        return lambda instance, state, scope: scope[position]

    def apply(instance, state, scope):
        values = [part(instance, state, scope) for part in parts]
        fixed = instance.fixed.get(name)
        return fixed(*values) if fixed else state.get((name, *values), False)

    return apply


class FiniteAction(NamedTuple):
    """Evaluators for an action. Each takes the action's parameters, and a change also its relation's arguments."""

    name: str
    letters: str
    guards: dict[str, Callable]
    changes: dict[str, Callable]


def actions(known):
    """Yield the specification's actions, whose guards read the facts from `known`."""
    for name, action in spec.ACTIONS.items():
        constants = parameters(action)
        guards, changes, _ = action(spec.ANY_STATE, known, *constants)
        updates = {}
        for relation, change in changes.items():
            variables = arguments(spec.RELATIONS[relation])
            updates[relation] = evaluator(change(*variables), constants + variables)
        conditions = {label: evaluator(guard, constants) for label, guard in guards.items()}
        yield FiniteAction(name, "".join(map(str, constants)), conditions, updates)
