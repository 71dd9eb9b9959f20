"""Sorts, quantifiers and solver calls for formulas in effectively propositional logic (EPR)."""

import inspect
from graphlib import TopologicalSorter

import z3

Party, Ballot, Attempt, Quorum, Witnesses = map(z3.DeclareSort, ("Party", "Ballot", "Attempt", "Quorum", "Witnesses"))
# The first letter of a variable gives its sort.
SORTS = {"p": Party, "m": Party, "b": Ballot, "c": Ballot, "a": Attempt, "q": Quorum, "w": Witnesses}
# Z3 counts its own steps, so unlike a timeout this limit gives the same result on a busy machine.
RESOURCE_LIMIT = 50_000_000

_bound = []


def relation(name, letters=""):
    """Declare a relation. `letters` has the sort of each argument."""
    return z3.Function(name, *(SORTS[letter] for letter in letters), z3.BoolSort())


def parameters(action):
    """Return a constant for each parameter of an action, after the state and the facts."""
    return [z3.Const(name, SORTS[name]) for name in list(inspect.signature(action).parameters)[2:]]


def arguments(letters):
    """Return a constant for each argument of a relation."""
    return [z3.Const(f"argument{index}", SORTS[letter]) for index, letter in enumerate(letters)]


def _quantify(quantifier, body):
    # The depth in the name keeps an inner quantifier from capturing an outer variable.
    variables = [z3.Const(f"{name}_{len(_bound)}", SORTS[name[0]]) for name in inspect.signature(body).parameters]
    _bound.append(variables)
    try:
        return quantifier(variables, body(*variables))
    finally:
        _bound.pop()


def forall(body):
    return _quantify(z3.ForAll, body)


def exists(body):
    return _quantify(z3.Exists, body)


class UndecidedError(Exception):
    """The solver answered "unknown"."""


def solve(*formulas, limit=RESOURCE_LIMIT):
    """Return the names of the true constants in a model of the formulas, or None if they have no model.

    Raise UndecidedError if the solver can't tell.
    """
    # In a new context, the result doesn't depend on earlier queries.
    context = z3.Context()
    solver = z3.SimpleSolver(ctx=context)
    solver.set(rlimit=limit)
    solver.add(z3.And(*formulas).translate(context))
    result = solver.check()
    if result == z3.unknown:
        raise UndecidedError(solver.reason_unknown())
    if result == z3.unsat:
        return None
    model = solver.model()
    return {constant.name() for constant in model if constant.arity() == 0 and z3.is_true(model[constant])}


def follows(conclusion, *premises):
    """Return whether the premises imply the conclusion. The query must be decidable."""
    query = (*premises, z3.Not(conclusion))
    require_decidable(*query)
    return solve(*query) is None


def require_decidable(*formulas):
    """Raise graphlib.CycleError unless the formulas are in stratified EPR.

    A function leads from the sorts of its arguments to that of its result. So does an existential quantifier, from the
    universal variables that it depends on. Without a cycle there are finitely many terms, so the query is decidable.
    """
    order = TopologicalSorter()

    def visit(term, positive, scope):
        """Return the free variables of `term`. `scope` has the enclosing variables, innermost first."""
        if z3.is_var(term):
            return {scope[z3.get_var_index(term)]}
        if z3.is_quantifier(term):
            own = [_Variable(term.var_sort(index).name()) for index in reversed(range(term.num_vars()))]
            free = visit(term.body(), positive, own + scope) - set(own)
            if term.is_exists() == positive:
                for variable in own:
                    variable.depends_on = free
                existentials.extend(own)
            return free
        children, kind = term.children(), term.decl().kind()
        if kind == z3.Z3_OP_UNINTERPRETED and not z3.is_bool(term):
            order.add(term.sort().name(), *(child.sort().name() for child in children))
        free = set()
        for index, child in enumerate(children):
            if kind == z3.Z3_OP_NOT or (kind == z3.Z3_OP_IMPLIES and index == 0):
                free |= visit(child, not positive, scope)
            else:
                free |= visit(child, positive, scope)
                if kind not in (z3.Z3_OP_AND, z3.Z3_OP_OR, z3.Z3_OP_IMPLIES) and z3.is_bool(child):
                    visit(child, not positive, scope)
        return free

    existentials = []
    visit(z3.And(*formulas), True, [])
    for variable in existentials:
        order.add(variable.sort, *variable.universal_sorts())
    order.prepare()


class _Variable:
    """A bound variable. `depends_on` is None if it is universal."""

    def __init__(self, sort):
        self.sort, self.depends_on = sort, None

    def universal_sorts(self):
        if self.depends_on is None:
            return {self.sort}
        return {sort for variable in self.depends_on for sort in variable.universal_sorts()}
