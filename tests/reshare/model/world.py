"""A model of n parties that follow the real transition table. It finds all moves that each party may make.

The model adds only an environment to `reshare.rule`: parties, a keystore, a database that may be restored, and receipts
that may never arrive.

The model needs few states, and they still cover every case:

* **Receipts.** A state has the receipts that each party has *sent*. A party may act on any subset of them, because the
  others may be late or lost. `knowledge.py` lists the subsets that matter. A receipt counts as sent once it is in
  the journal. This misses no move, because more sent receipts never forbid one.
* **Crashes.** A party may stop after any step, so each number of performed steps leads to a state of its own. The
  transition table later finds the remaining steps.
* **Orders, time limits and ends of the protocol** may come at any moment, so the View always has all of them.
* **The database** is not in the state, unless `explicit` is set. Its rows may be in any state at any time, which covers
  any number of restores.
* **Losses.** A holder may lose its old share or a stored new share at any moment, up to the size's limits. No party
  learns of that, except from the answers to its challenges. `answers.py` lists the answers that matter.
* **Parties** of one role are interchangeable, so a state is a sorted tuple.
"""

from collections.abc import Iterator
from typing import NamedTuple

from reshare.rule.facts import Facts
from reshare.rule.steps import Database, Drop, Erase, Journal, Seal, Send, Step
from reshare.rule.table import TABLE, EnabledTransition, Transition, enabled
from reshare.rule.types import (
    Acceptor,
    Attempt,
    Ballot,
    Deadline,
    Kind,
    Mode,
    New,
    Old,
    Order,
    OrderKind,
    Receipt,
    Run,
)
from reshare.rule.view import View
from tests.reshare.model.answers import (
    ACCEPTED,
    EXCUSES,
    LOST,
    LOST_OLD,
    MARKS,
    ME,
    OUTDATED,
    OVERRIDDEN,
    UNEXCUSED,
    USER_DELETED,
    Answers,
    is_excused,
    outdated_answers,
    unexcused_answers,
)
from tests.reshare.model.knowledge import Knowledge, PossibleKnowledge, split_receipts

GID = b"gid"
DIGEST = b"digest of "
# Three combinations of database states are enough, because no guard combines the states of the old share, the new share
# and the protocol.
_DATABASE_STATES = (
    (Old.ACTIVE, New.CREATED, Run.HELLO),
    (Old.RETIRING, New.QUARANTINED, Run.THROUGH),
    (Old.ERASED, New.PARKED, Run.FAILED),
)
# Transitions that follow from the journal alone. They happen immediately if the database is not part of the state.
_DUE = frozenset({"reissue", "attest"})
# Transitions that change only database rows. They are left out if the database is not part of the state.
_ROWS = frozenset({"retire", "resume", "remake row", "park", "book"})
# The model leaves these transitions out, because no other transition depends on their results.
_UNREAD = frozenset({"book", "announce"})


class Size(NamedTuple):
    """The size of a search: the number of parties, and limits on what may happen.

    `attempts` has the ballot (`k`, `rid`) of each attempt. Parties may propose a `k` up to `highest`.
    """

    t: int
    leaving: int  # Parties only in the old quorum.
    staying: int  # Parties in both quorums.
    joining: int  # Parties only in the new quorum.
    attempts: tuple[tuple[int, bytes], ...] = ((1, b"a"),)
    highest: int = 1
    extra: int = 0  # number of required deletions above the minimum n - t + 1
    requested_extra: int | None = None  # number of `extra` deletions that honest parties requested; None means all
    liar: bool = False  # Whether the old quorum also has a dishonest party, which signs anything and never erases.
    deletions: int = 0  # Maximum number of shares that their users may delete.
    explicit: bool = False
    restores: int = 0
    forgetful: bool = False  # a deliberate mistake: a restore loses the acceptor record as well
    losses: int = 0  # maximum number of new shares that their holders may lose
    old_losses: int = 0  # maximum number of old shares that their holders may lose
    overrides: bool = False  # whether operators may override the guards that protect the old quorum
    forgets_dealing: bool = False  # whether a keystore may be restored while its journal has only a dealer's promise

    @property
    def new_t(self) -> int:
        return max(1, self.staying + self.joining - 1)

    @property
    def n(self) -> int:
        return self.leaving + self.staying + self.liar

    @property
    def d(self) -> int:
        return self.n - self.t + 1 + self.extra

    @property
    def tolerated(self) -> int:
        """The number of old parties that may fall silent without keeping the others from finishing."""
        return max(
            0, min(self.n - self.t, self.t - 1) - (self.extra if self.requested_extra is None else self.requested_extra)
        )


class Db(NamedTuple):
    """The part of a party's database that the conditions of transitions depend on.

    The deletion table is left out, because it only follows the other rows.
    """

    old: Old | None
    new: tuple[New | None, ...]


class Local(NamedTuple):
    """The state of one party.

    `active` has the attempts whose new share was ever active. `sent` has the party's own receipts, with `ME` as the
    signer.
    """

    role: int  # 0: only in the old quorum, 1: in both quorums, 2: only in the new quorum
    acceptor: Acceptor
    old_key: bool
    new_keys: frozenset[bytes]
    active: frozenset[bytes]
    sent: frozenset[Receipt]
    db: Db | None
    restores: int = 0


State = tuple[int, ...]


class World:
    """All states that a party can have, and the moves between them. Each of these states has a number.

    A state of the whole model is a tuple with the number of each party's state, sorted within each role. The dishonest
    party is left out.
    """

    def __init__(self, size: Size, table: tuple[Transition, ...] = TABLE) -> None:
        self.size, self.table = size, table
        skipped = _UNREAD if size.explicit else _UNREAD | _ROWS | _DUE
        self.acting = tuple(transition for transition in table if transition.name not in skipped)
        self.owing = tuple(transition for transition in table if transition.name in _DUE)
        self._settled: dict[Local, Local] = {}
        roles = [0] * size.leaving + [1] * size.staying + [2] * size.joining
        names = tuple(bytes([65 + index]) for index in range(len(roles)))
        liar = (b"liar",) if size.liar else ()
        self.names = names + liar
        old = tuple(name for name, role in zip(names, roles, strict=True) if role < 2) + liar
        new = tuple(name for name, role in zip(names, roles, strict=True) if role > 0)
        self.attempts = tuple(
            Attempt(rid, k, GID, DIGEST + rid, old, size.t, new, size.new_t, size.d) for k, rid in size.attempts
        )
        self.mine = tuple(
            tuple(a._replace(old=self._proof(old, role < 2), new=self._proof(new, role > 0)) for a in self.attempts)
            for role in range(3)
        )
        self.rids = tuple(attempt.rid for attempt in self.attempts)
        self.locals: list[Local] = []
        self._ids: dict[Local, int] = {}
        self._sent: dict[frozenset[Receipt], int] = {}
        self.sent_of: list[int] = []  # for each entry of `locals`, the index of the sent receipts in `parts_of`
        # For each set of receipts, the indices of its votes, deletions and promises in `part_receipts`.
        self.parts_of: list[tuple[int, ...]] = []
        self.part_receipts: list[frozenset[Receipt]] = []
        self._part_numbers: dict[frozenset[Receipt], int] = {}
        self._moves: dict[tuple[int, Knowledge], tuple[tuple[str, int], ...]] = {}
        # `tests/reshare/induction/refinement.py` compares the next two with the specification.
        self.reached: dict[tuple[int, int], tuple[tuple[str, int], ...]] = {}
        self.knowledge_by_parts: dict[tuple[tuple[int, ...], ...], int] = {}
        self._numbers: dict[tuple[Knowledge, ...], int] = {}
        self.knowledges: list[tuple[Knowledge, ...]] = []
        self.lies = frozenset(self._lies()) if size.liar else frozenset()
        self.possible = PossibleKnowledge(
            self.attempts,
            names,
            dealers=size.t + size.extra,
            highest=size.highest,
            lies=self.lies,
            reordered=size.explicit,
        )
        self.start: State = tuple(self.intern(self._fresh(role)) for role in roles)
        self.groups = (0, size.leaving, size.leaving + size.staying, len(roles))
        every = [OrderKind.CONFIRM, OrderKind.ABORT, OrderKind.ERASE, OrderKind.SUPERSEDE, OrderKind.CARRY]
        whole = {Order(OrderKind.AGREE)} | ({Order(OrderKind.DELETE)} if size.deletions else set())
        self.orders = frozenset({Order(kind, rid) for kind in (*every, OrderKind.DROP) for rid in self.rids} | whole)
        self.overrides = frozenset(Order(OrderKind.OVERRIDE, rid) for rid in self.rids)
        self.excuses = EXCUSES if size.overrides else (UNEXCUSED, OUTDATED)
        self.overdue = frozenset((deadline, rid) for deadline in Deadline for rid in self.rids)

    @staticmethod
    def _proof(quorum: tuple[bytes, ...], sits: bool) -> tuple[bytes, ...]:
        return (ME, *quorum[1:]) if sits else quorum

    def _fresh(self, role: int) -> Local:
        db = Db(Old.ACTIVE if role < 2 else None, tuple(New.CREATED if role else None for _ in self.rids))
        shown_db = db if self.size.explicit else None
        return Local(role, Acceptor(), role < 2, frozenset(), frozenset(), frozenset(), shown_db)

    def intern(self, local: Local) -> int:
        found = self._ids.get(local)
        if found is None:
            found = self._ids[local] = len(self.locals)
            self.locals.append(local)
            number = self._sent.setdefault(local.sent, len(self._sent))
            if number == len(self.parts_of):
                self.parts_of.append(tuple(self._number(part) for part in split_receipts(local.sent)))
            self.sent_of.append(number)
        return found

    def _number(self, receipts: frozenset[Receipt]) -> int:
        number = self._part_numbers.setdefault(receipts, len(self.part_receipts))
        if number == len(self.part_receipts):
            self.part_receipts.append(receipts)
        return number

    def canonical(self, state: State) -> State:
        low, mid, high, end = self.groups
        return (*sorted(state[low:mid]), *sorted(state[mid:high]), *sorted(state[high:end]))

    # The knowledge that parties may have

    def receipts(self, state: State) -> frozenset[Receipt]:
        """Return all receipts that were sent in this state, and every receipt that the dishonest party could send."""
        found = {
            receipt._replace(party=name)
            for name, identifier in zip(self.names, state, strict=False)
            for receipt in self.locals[identifier].sent
        }
        return frozenset(found) | self.lies

    def _lies(self) -> Iterator[Receipt]:
        every = [Ballot(k, rid) for k in range(1, self.size.highest + 1) for rid in self.rids]
        for attempt in self.attempts:
            for kind in (Kind.CONFIRMED, Kind.ABORTED):
                digest = attempt.digest if kind == Kind.CONFIRMED else None
                yield Receipt(kind, b"liar", attempt.rid, attempt.k, digest)
            yield Receipt(Kind.PROMISED, b"liar", attempt.rid, attempt.k, None, Mode.DEALING)
        for ballot in every:
            yield Receipt(Kind.DELETED, b"liar", ballot.rid, ballot.k, DIGEST + ballot.rid)
            for reported in (None, *(other for other in every if other < ballot)):
                yield Receipt(Kind.PROMISED, b"liar", ballot.rid, ballot.k, None, Mode.CARRYING, reported)

    def parts(self, state: State) -> tuple[tuple[int, ...], ...]:
        """Return three tuples of indices in `part_receipts`: the parties' votes, deletions and PROMISED receipts."""
        low, mid, high, end = self.groups
        sent = [self.parts_of[self.sent_of[identifier]] for identifier in state]
        each = [[numbers[part] for numbers in sent] for part in range(3)]
        return tuple((*sorted(n[low:mid]), *sorted(n[mid:high]), *sorted(n[high:end])) for n in each)

    def knowledge(self, state: State) -> int:
        """Return the index in `knowledges` of the knowledge that parties may have in this state."""
        key = self.parts(state)
        found = self.knowledge_by_parts.get(key)
        if found is None:
            subsets = self.possible.subsets(tuple(tuple(self.part_receipts[number] for number in part) for part in key))
            found = self.knowledge_by_parts[key] = self._numbers.setdefault(subsets, len(self.knowledges))
            if found == len(self.knowledges):
                self.knowledges.append(subsets)
        return found

    # The moves that a party can make

    def views(self, local: Local, known: Knowledge, excuse: str = UNEXCUSED) -> Iterator[View]:
        """Yield the views from which this party can make each move that needs at most this excuse."""
        attempts, record = self.mine[local.role], local.acceptor
        holds = local.old_key and record.accepted is None and not record.deleted
        if excuse == OUTDATED:
            possible = outdated_answers(attempts, known.shares, holds_old_share=holds)
        else:
            possible = unexcused_answers(attempts, known.shares, local.sent, holds_old_share=holds)
        orders = self.orders | self.overrides if excuse == OVERRIDDEN else self.orders
        for answers in possible:
            yield from self.views_with(local, known, answers, orders)

    def views_with(self, local: Local, known: Knowledge, answers: Answers, orders: frozenset[Order]) -> Iterator[View]:
        """Yield the party's view for each state of its database."""
        sent = frozenset(receipt for receipt in local.sent if receipt.kind not in MARKS)
        possible_in = {Run.HELLO: self.rids if answers.has_dealers else (), Run.THROUGH: known.through}
        # All dealers that the hellos name have dealt before the first share is stored.
        dealt = {receipt.rid for receipt in sent if receipt.mode == Mode.DEALING}
        named_dealer = frozenset(rid for rid in self.rids if rid in dealt or rid not in known.shares.stored)
        for old, new, run in _DATABASE_STATES:
            rows = (
                dict.fromkeys(self.rids, new) if local.db is None else dict(zip(self.rids, local.db.new, strict=True))
            )
            if local.role == 0:
                rows = {}
            state = old if local.db is None else local.db.old
            yield View(
                me=ME,
                gid=GID,
                attempts=self.mine[local.role],
                acceptor=local.acceptor,
                old=state if local.role < 2 else None,
                old_key=local.old_key,
                old_reads_back=local.old_key,
                new={rid: row for rid, row in rows.items() if row is not None},
                new_keys=local.new_keys,
                receipts=frozenset() if self.size.forgetful else sent,
                runs=dict.fromkeys(possible_in.get(run, self.rids), run),
                named_dealer=named_dealer,
                overdue=self.overdue,
                orders=orders,
                holders=answers.holders,
                proved_old=dict.fromkeys(self.rids, answers.proved_old),
                facts=known.facts,
            )
        if self.size.deletions and local.role < 2 and local.db is None:
            # The view of a party that has no receipts about any attempt.
            yield View(ME, GID, (), local.acceptor, Old.ACTIVE, local.old_key, facts=Facts(), orders=self.orders)

    def apply(self, local: Local, step: Step) -> Local:
        match step:
            case Journal(record):
                if self.size.losses and record.accepted is not None:
                    local = _marked(local, ACCEPTED, record.accepted.rid)
                if record.deleted:
                    local = _marked(local, USER_DELETED)
                return local._replace(acceptor=record._replace(certificate=()))
            case Database(old, new, _):
                active = local.active | {new[0]} if new is not None and new[1] == New.ACTIVE else local.active
                db = local.db
                if db is not None and old is not None:
                    db = db._replace(old=old)
                if db is not None and new is not None:
                    rows = tuple(new[1] if rid == new[0] else row for rid, row in zip(self.rids, db.new, strict=True))
                    db = db._replace(new=rows)
                return local._replace(db=db, active=active)
            case Seal(rid):
                return local._replace(new_keys=local.new_keys | {rid})
            case Drop(rid):
                return local._replace(new_keys=local.new_keys - {rid})
            case Erase(gid):
                if gid != GID and local.new_keys:  # deliberate mistake: a wrong `gid` erases the newest share
                    return local._replace(new_keys=local.new_keys - {max(local.new_keys)})
                return local._replace(old_key=False)
            case Send(receipt) if receipt.kind != Kind.COMPLETED:
                return local._replace(sent=local.sent | {receipt})
        return local

    def prefixes(self, local: Local, steps: tuple[Step, ...]) -> Iterator[Local]:
        """Yield the party's state after one step, after two steps, and so on. It may crash or continue after each."""
        sealed_only = False
        for step in steps:
            local = self.apply(local, step)
            sealed_only = isinstance(step, Seal) or (sealed_only and not isinstance(step, Journal))
            if self.size.explicit:
                yield local
            elif not sealed_only:
                # Skip states in which a new share is sealed but not yet in the journal, because they don't affect other
                # parties.
                yield self._settle(local)

    def _settle(self, local: Local) -> Local:
        """Perform the transitions that follow from the journal alone. They need no receipts of other parties."""
        settled = self._settled.get(local)
        if settled is None:
            settled = local
            for view in self.views(local, Knowledge(Facts(), frozenset())):
                for move in enabled(view, self.owing):
                    for step in move.steps:
                        settled = self.apply(settled, step)
            self._settled[local] = settled
        return settled

    def moves(self, identifier: int, known: Knowledge) -> tuple[tuple[str, int], ...]:
        """Return every move that this party can make with this knowledge.

        A move has a label, and the number of the party's state after the move.
        """
        key = (identifier, known)
        found = self._moves.get(key)
        if found is None:
            local = self.locals[identifier]
            after: dict[int, str] = {}
            for excuse in self.excuses:
                for view in self.views(local, known, excuse):
                    for move in enabled(view, self.acting):
                        for result in self.prefixes(local, move.steps):
                            if self.within(result):
                                after.setdefault(self.intern(result), _label(move) + excuse)
            for label, result in (*self._restored(local), *self._lost(local, known)):
                after.setdefault(self.intern(result), label)
            after.pop(identifier, None)
            found = self._moves[key] = tuple((name, result) for result, name in after.items())
        return found

    def possible_moves(self) -> Iterator[tuple[int, Knowledge, View, EnabledTransition]]:
        """Yield every move that was possible so far, with the party that can make it, its knowledge and its view."""
        for identifier, known in tuple(self._moves):
            for view in self.views(self.locals[identifier], known):
                for move in enabled(view):
                    yield identifier, known, view, move

    def within(self, local: Local) -> bool:
        """Return whether the `k` that the party has promised is within the search's limit. Return True if it has
        promised none."""
        promised = local.acceptor.promised
        return promised is None or promised.k <= self.size.highest

    def _lost(self, local: Local, known: Knowledge) -> Iterator[tuple[str, Local]]:
        """Yield each loss of a share that the size still allows, with the party's state after it."""
        if len(known.shares.lost) < self.size.losses:
            for rid in sorted(local.new_keys):
                if local.acceptor.has_issued(Kind.STORED, rid):
                    yield f"lose {rid.decode()}", _marked(local._replace(new_keys=local.new_keys - {rid}), LOST, rid)
        is_given_up = local.acceptor.accepted is not None or local.acceptor.deleted
        if known.shares.lost_old < self.size.old_losses and local.old_key and not is_given_up:
            yield "lose old", _marked(local._replace(old_key=False), LOST_OLD)

    def _restored(self, local: Local) -> Iterator[tuple[str, Local]]:
        """Yield the party's state after its database or keystore was restored to a time before the first attempt."""
        older = self._fresh(local.role)
        if local.restores < self.size.restores:
            acceptor = older.acceptor if self.size.forgetful else local.acceptor
            yield "restore", local._replace(db=older.db, acceptor=acceptor, restores=local.restores + 1)
        has_only_dealt = [r.mode for r in local.acceptor.issued] == [Mode.DEALING] and local.acceptor.accepted is None
        if self.size.forgets_dealing and has_only_dealt:
            yield "restore keystore", local._replace(acceptor=Acceptor(restored=True))

    def reach(self, identifier: int, known: int) -> tuple[tuple[str, int], ...]:
        """Return every move that this party can make with any knowledge in `knowledges[known]`.

        A move has a label, and the number of the party's state after the move.
        """
        key = (identifier, known)
        found = self.reached.get(key)
        if found is None:
            after: dict[int, str] = {}
            for subset in self.knowledges[known]:
                for name, result in self.moves(identifier, subset):
                    if result not in after or (is_excused(after[result]) and not is_excused(name)):
                        after[result] = name
            found = self.reached[key] = tuple((name, result) for result, name in after.items())
        return found

    def successors(self, state: State) -> Iterator[tuple[str, State]]:
        known = self.knowledge(state)
        for position, identifier in enumerate(state):
            if position in self.groups or state[position - 1] != identifier:
                for name, result in self.reach(identifier, known):
                    yield name, self.canonical((*state[:position], result, *state[position + 1 :]))


def _marked(local: Local, mark: str, rid: bytes = b"") -> Local:
    return local._replace(sent=local.sent | {Receipt(mark, ME, rid, 0)})


def _label(move: EnabledTransition) -> str:
    return move.transition.name if move.attempt is None else f"{move.transition.name} {move.attempt.rid.decode()}"
