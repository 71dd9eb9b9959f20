"""A check that the real transition table refines the specification, at the size of one explicit search.

Each distinct move of a party must be an action of the specification, or change nothing in it. The guards are the
formulas that the solver reasons about. Their facts are evaluated on the sent receipts, so the product's counting code
is checked too. Receipts that are only in a journal are left out, which can't make a fact true.

The search stores no answers. So a move gets those that the specification's holders can have given, and only an excused
move gets the answers of holders that have lost or deleted their shares.
"""

from functools import cache, lru_cache
from types import SimpleNamespace

from reshare.rule.types import Ballot, Kind, Mode
from tests.reshare.induction import finite, spec
from tests.reshare.induction.logic import arguments, relation
from tests.reshare.model.answers import LOST, LOST_OLD, OUTDATED, OVERRIDDEN, USER_DELETED

# The facts that depend on each part of the receipts: votes, deletions and promises (`knowledge.split_receipts`).
FACTS_BY_PART = (("through", "all_stored", "committed", "aborted", "kept", "doomed"), ("complete",), ("carriable",))
BY_ATTEMPT = {
    Kind.STORED: "stored",
    Kind.FAILED: "failed",
    Kind.CONFIRMED: "confirmed",
    Kind.ABORTED: "rejected",
    LOST: "lost_new",
}
BY_PARTY = {LOST_OLD: "lost_old", USER_DELETED: "user_deleted"}
# The facts as plain relations, so that a guard can be evaluated without the receipts of other parties.
GIVEN_FACTS = SimpleNamespace(**{fact.__name__: relation(fact.__name__, letter) for fact, letter in spec.FACTS.items()})


@cache
def _actions():
    return list(finite.actions(GIVEN_FACTS))


@cache
def _facts():
    return {
        fact.__name__: (letter, finite.evaluator(fact(spec.ANY_STATE, *arguments(letter)), arguments(letter)))
        for fact, letter in spec.FACTS.items()
    }


def _rid(subject):
    return subject.rid if isinstance(subject, Ballot) else subject


def true_facts(instance, atoms, names):
    """Return the named facts that hold after the receipts `atoms`. Each depends only on its own attempt's receipts."""
    found = set()
    for rid in instance.domains["Attempt"]:
        relevant = frozenset(atom for atom in atoms if len(atom) > 2 and _rid(atom[2]) == rid)
        found.update(_facts_of_attempt(instance, rid, relevant, names))
    return frozenset(found)


@lru_cache(maxsize=10_000)
def _facts_of_attempt(instance, rid, atoms, names):
    state, found = dict.fromkeys(atoms, True), []
    for name in names:
        letter, holds = _facts()[name]
        subjects = [subject for (subject,) in instance.values(letter) if _rid(subject) == rid]
        found += [(name, subject) for subject in subjects if holds(instance, state, subject)]
    return found


@lru_cache(maxsize=10_000)
def _evidence(instance, atoms, *, outdated):
    """Return which parties may have enough answers, and which may be dealers, after the STORED and losses `atoms`."""
    parties, rids = instance.domains["Party"], instance.domains["Attempt"]
    gone = frozenset() if outdated else atoms
    olds = [m for m in instance.old if not {("lost_old", m), ("user_deleted", m)} & gone]
    news = [(m, a) for m in parties for a in rids if ("stored", m, a) in atoms and ("lost_new", m, a) not in gone]
    answers = [("old_proof", m, p) for m in olds for p in parties]
    answers += [("new_proof", m, p, a) for m, a in news for p in parties]
    state, found = dict.fromkeys(answers, True), set()
    for name in ("old_proved", "new_proved"):
        letters, holds = _facts()[name]
        found |= {(name, *values) for values in instance.values(letters) if holds(instance, state, *values)}
    unstored = [a for a in rids if not any(("stored", m, a) in atoms for m in parties)]
    return frozenset(found | {("dealer", p, a) for p in instance.old for a in unstored})


def _covered(instance, ballot):
    return [c for c in instance.domains["Ballot"] if ballot is not None and c.rid == ballot.rid and c <= ballot]


def receipt_atoms(instance, party, receipts):
    """Yield what the party's receipts mean in the specification."""
    for receipt in receipts:
        if receipt.kind in BY_ATTEMPT:
            yield BY_ATTEMPT[receipt.kind], party, receipt.rid
        elif receipt.kind in BY_PARTY:
            yield BY_PARTY[receipt.kind], party
        elif receipt.kind == Kind.DELETED:
            yield "deleted", party, receipt.ballot
        elif receipt.mode == Mode.DEALING:
            yield "dealt", party, receipt.rid
        elif receipt.mode == Mode.CARRYING:
            yield "promised", party, receipt.ballot
            yield from (("reported", party, receipt.ballot, c) for c in _covered(instance, receipt.reported))


def party_atoms(instance, party, local):
    """Yield what the party's journal, keystore and receipts mean in the specification."""
    record = local.acceptor
    yield from receipt_atoms(instance, party, local.sent | record.issued)
    yield from (("new_key", party, rid) for rid in local.new_keys)
    yield from (("active", party, rid) for rid in local.active)
    yield from (("covers", party, c) for c in _covered(instance, record.accepted))
    if record.promised is not None:
        yield from (("passed", party, c) for c in instance.domains["Ballot"] if c < record.promised)
    if record.accepted is not None:
        yield from (("has_accepted", party), ("accepted", party, record.accepted))
    if record.deleted:
        yield "user_deleted", party
    if local.old_key:
        yield "old_key", party


class Refinement:
    """The comparison of a searched `World` with the specification. `matched` collects the actions that occur."""

    def __init__(self, world):
        self.world, self.matched = world, set()
        self.instance = finite.Instance(world.attempts, world.size.highest, liars={b"liar"})
        # The search visits millions of states, but few distinct cases.
        self._atoms, self._part_facts = cache(self._atoms), cache(self._part_facts)
        self._part_evidence = cache(self._part_evidence)
        self._candidates, self._is_action = cache(self._candidates), cache(self._is_action)

    def deviation(self):
        """Return a description of the first move that the specification doesn't allow, or None."""
        if not self.instance.satisfies_axioms():
            return "the thresholds don't make the quorums intersect"
        for identifier in self.world.start:
            party = self._party(self.world.locals[identifier])
            if self._atoms(identifier) != ({("old_key", party)} if party in self.instance.old else set()):
                return f"the search starts with {sorted(self._atoms(identifier))}"
        # Different receipts can give the same knowledge, so a move must be allowed with each of them.
        facts, evidence = {}, {}
        for parts, known in self.world.knowledge_by_parts.items():
            true = frozenset().union(*(self._part_facts(index, part) for index, part in enumerate(parts)))
            facts[known] = facts.get(known, true) & true
            for outdated in (False, True):
                true = self._part_evidence(parts[0], outdated=outdated)
                evidence[known, outdated] = evidence.get((known, outdated), true) & true
        overrides = {("overrides", *values) for values in self.instance.values("pa")}
        for (identifier, known), moves in self.world.reached.items():
            local = self.world.locals[identifier]
            for label, result in moves:
                given = facts[known] | evidence[known, label.endswith(OUTDATED)]
                given |= overrides if label.endswith(OVERRIDDEN) else set()
                before, after = self._atoms(identifier), self._atoms(result)
                if not self._is_allowed(self._party(local), before, after, given):
                    return f"{label}: from {sorted(before)} to {sorted(after)} with {sorted(given)}"
        return None

    def _party(self, local):
        return self.world.names[self.world.groups[local.role]]

    def _atoms(self, identifier):
        local = self.world.locals[identifier]
        return frozenset(party_atoms(self.instance, self._party(local), local))

    def _part_atoms(self, part):
        for party, number in zip(self.world.names, part, strict=False):
            yield from receipt_atoms(self.instance, party, self.world.part_receipts[number])

    def _part_facts(self, index, part):
        return true_facts(self.instance, set(self._part_atoms(part)), FACTS_BY_PART[index])

    def _part_evidence(self, part, *, outdated):
        names = ("stored", "lost_new", *BY_PARTY.values())
        atoms = frozenset(atom for atom in self._part_atoms(part) if atom[0] in names)
        return _evidence(self.instance, atoms, outdated=outdated)

    def _is_allowed(self, party, before, after, given):
        # To save states, the search merges a step with the STORED or DELETED that follows it. A party that
        # performs all steps of `fail` signs FAILED and discards its share, and these two actions commute.
        between = after - {atom for atom in after - before if atom[0] in ("stored", "failed", "deleted")}
        steps = ((before, between), (between, after))
        return all(start == end or self._is_action(party, start, end, given) for start, end in steps)

    def _is_action(self, party, before, after, given):
        state = dict.fromkeys(before | given, True)
        for action, values in self._candidates(party, before, after):
            if all(guard(self.instance, state, *values) for guard in action.guards.values()):
                self.matched.add(action.name)
                return True
        return False

    def _candidates(self, party, before, after):
        """Return the actions and parameters that have exactly this effect, whatever their guards say."""
        state, changed = dict.fromkeys(before, True), {atom[0] for atom in before ^ after}

        def has_effect(action, values):
            return all(
                change(self.instance, state, *values, party, *rest) == ((name, party, *rest) in after)
                for name, change in action.changes.items()
                if name in spec.LOCAL
                for rest in self.instance.values(spec.LOCAL[name][1:])
            )

        return [
            (action, (party, *rest))
            for action in _actions()
            if changed <= action.changes.keys()
            for rest in self.instance.values(action.letters[1:])
            if has_effect(action, (party, *rest))
        ]
