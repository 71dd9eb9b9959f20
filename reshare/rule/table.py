"""The commit rule as one ordered table of named transitions. Only this table moves a reshare through its life cycle.

`enabled(view)` yields the transitions that may happen now. Some transitions need an order (`OrderKind`) of an operator,
a policy or the user.

A transition writes the journal before the database, and sends receipts last, so that a party never contradicts what it
has sent. Only `store` writes its database row first. A crash after any step is safe, because the same table finds the
steps that are left.
"""

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any, NamedTuple

from reshare.rule import guards as g
from reshare.rule import view as v
from reshare.rule.facts import counts_for
from reshare.rule.steps import Database, Drop, Erase, Journal, Prove, Seal, Send, Step, Verify
from reshare.rule.types import (
    Attempt,
    Ballot,
    DeletionState,
    Holder,
    HolderStatus,
    Kind,
    Mode,
    New,
    Old,
    Order,
    OrderKind,
    Receipt,
)
from reshare.rule.view import View

Guard = Callable[[View, Any, Any], bool]
Steps = Callable[[View, Any, Any], tuple[Step, ...]]


class Transition(NamedTuple):
    """A named transition with its condition (`when`) and its steps.

    The field `over` is "attempt", "ballot" or "gid": the condition is evaluated for each attempt, for each ballot, or
    only once.
    """

    name: str
    section: int  # number of the step in docs/internals/lifecycle.md
    over: str
    when: Guard
    steps: Steps
    order: OrderKind | None = None


class EnabledTransition(NamedTuple):
    """A transition that may happen now, with the attempt and ballot that it is about and the steps to perform."""

    transition: Transition
    attempt: Attempt | None
    ballot: Ballot | None
    steps: tuple[Step, ...]


def _issue(view: View, receipt: Receipt, **changes: Any) -> tuple[Journal, Send]:
    record = view.acceptor._replace(issued=view.acceptor.issued | {receipt}, **changes)
    return Journal(record), Send(receipt)


def deal(view: View, attempt: Attempt, ballot: Ballot) -> tuple[Step, ...]:
    promise = Receipt(Kind.PROMISED, view.me, ballot.rid, ballot.k, None, Mode.DEALING)
    journal, send = _issue(view, promise, promised=ballot)
    return journal, Database(old=Old.RETIRING, deletion=(attempt.rid, DeletionState.PENDING)), send


def store(view: View, attempt: Attempt, ballot: Ballot) -> tuple[Step, ...]:
    journal, send = _issue(view, Receipt(Kind.STORED, view.me, attempt.rid, attempt.k, attempt.digest))
    row = Database(new=(attempt.rid, New.QUARANTINED))
    return Seal(attempt.rid), row, Prove(attempt.rid), journal, send


def fail(view: View, attempt: Attempt, ballot: Ballot) -> tuple[Step, ...]:
    journal, send = _issue(view, Receipt(Kind.FAILED, view.me, attempt.rid, attempt.k))
    return journal, Drop(attempt.rid), Database(new=(attempt.rid, New.DISCARDED)), send


def confirm(view: View, attempt: Attempt, ballot: Ballot) -> tuple[Step, ...]:
    journal, send = _issue(view, Receipt(Kind.CONFIRMED, view.me, attempt.rid, attempt.k, attempt.digest))
    state = Old.RETIRING if v.holds_old_share(view) else None
    row = None if v.given_up(view) else (attempt.rid, DeletionState.CONFIRMED)
    return journal, Database(old=state, deletion=row), send


def abort(view: View, attempt: Attempt, ballot: Ballot) -> tuple[Step, ...]:
    """Return the steps by which this party votes to abort.

    The ABORTED receipt has no digest, because a party may abort before it knows the digest. A vote that only joins an
    abort leaves the old share active.
    """
    journal, send = _issue(view, Receipt(Kind.ABORTED, view.me, attempt.rid, attempt.k))
    is_retiring = v.holds_old_share(view) and attempt.rid not in view.facts.aborted
    return journal, Database(old=Old.RETIRING if is_retiring else None), send


def accept(view: View, attempt: Attempt, ballot: Ballot) -> tuple[Step, ...]:
    promised = max(ballot, view.acceptor.promised or ballot)
    confirmed = (r for r in view.receipts if r.kind == Kind.CONFIRMED and counts_for(r, attempt))
    known = view.acceptor.certificate if ballot.rid not in view.facts.committed else tuple(sorted(confirmed))
    record = view.acceptor._replace(promised=promised, accepted=ballot, certificate=known)
    state = Old.SUPERSEDED if view.old_key else None
    return Journal(record), Database(
        old=state, deletion=(attempt.rid, DeletionState.CONFIRMED) if view.old_key else None
    )


def erase(view: View, attempt: Attempt | None, ballot: Ballot | None) -> tuple[Step, ...]:
    before = (Database(old=Old.SUPERSEDED),) if view.old in (Old.ACTIVE, Old.RETIRING) else ()
    return *before, Erase(view.gid), Verify(view.gid), Database(old=Old.ERASED)


def attest(view: View, attempt: Attempt, ballot: Ballot) -> tuple[Step, ...]:
    return (Send(v.deletion_receipt(view, attempt, ballot)),)


def discard(view: View, attempt: Attempt, ballot: Ballot) -> tuple[Step, ...]:
    return Drop(attempt.rid), Database(new=(attempt.rid, New.DISCARDED))


def promise(view: View, ballot: Ballot) -> tuple[Step, ...]:
    receipt = Receipt(Kind.PROMISED, view.me, ballot.rid, ballot.k, None, Mode.CARRYING, view.acceptor.accepted)
    journal, send = _issue(view, receipt, promised=ballot)
    return journal, send


def propose(view: View, attempt: Attempt, ballot: Ballot) -> tuple[Step, ...]:
    highest = v.highest_ballot(view)
    return promise(view, Ballot(max(highest, view.acceptor.promised or highest).k + 1, attempt.rid))


def answer(view: View, attempt: Attempt, ballot: Ballot) -> tuple[Step, ...]:
    return promise(view, ballot)


def give_up(view: View, attempt: Attempt | None, ballot: Ballot | None) -> tuple[Step, ...]:
    return Journal(view.acceptor._replace(deleted=True)), Database(old=Old.SUPERSEDED)


def adopt(view: View, attempt: Attempt | None, ballot: Ballot | None) -> tuple[Step, ...]:
    """Return the step that adds this party's own receipts to its journal.

    The journal lacks them because the keystore was restored from an older copy.
    """
    found = v.receipts_unknown_to_journal(view)
    record = view.acceptor
    promised = [r.ballot for r in found if r.kind in (Kind.PROMISED, Kind.DELETED)]
    accepted = [r.ballot for r in found if r.kind == Kind.DELETED]
    issued = record.issued | {r for r in found if r.kind != Kind.DELETED}
    record = record._replace(
        promised=max([*promised, record.promised] if record.promised else promised, default=None),
        accepted=max([*accepted, record.accepted] if record.accepted else accepted, default=None),
        issued=issued,
        restored=True,
    )
    return (Journal(record),)


def reissue(view: View, attempt: Attempt | None, ballot: Ballot | None) -> tuple[Step, ...]:
    return tuple(Send(receipt) for receipt in sorted(v.receipts_to_reissue(view), key=repr))


def _old(state: Old) -> Steps:
    return lambda view, attempt, ballot: (Database(old=state),)


def _new(state: New) -> Steps:
    return lambda view, attempt, ballot: (Database(new=(attempt.rid, state)),)


def book(view: View, attempt: Attempt, ballot: Ballot) -> tuple[Step, ...]:
    return (Database(deletion=(attempt.rid, v.deletion_due(view, attempt))),)


def announce(view: View, attempt: Attempt, ballot: Ballot) -> tuple[Step, ...]:
    return (Send(Receipt(Kind.COMPLETED, view.me, attempt.rid, attempt.k, attempt.digest)),)


TABLE: tuple[Transition, ...] = (
    # These transitions come first, because they bring a restored or interrupted party up to date with its journal.
    Transition("adopt", 8, "gid", g.adopt, adopt),
    Transition("reissue", 5, "gid", g.reissue, reissue),
    Transition("erase", 5, "gid", g.erase, erase),
    Transition("attest", 5, "ballot", g.attest, attest),
    Transition("retire", 1, "gid", g.retire, _old(Old.RETIRING)),
    Transition("resume", 4, "gid", g.resume, _old(Old.ACTIVE)),
    Transition("remake row", 2, "attempt", g.remake_row, _new(New.QUARANTINED)),
    # Transitions of the protocol: deal the old share, and store the new one.
    Transition("deal", 1, "attempt", g.deal, deal),
    Transition("supersede", 7, "attempt", g.may_deal, deal, OrderKind.SUPERSEDE),
    Transition("store", 2, "attempt", g.store, store),
    Transition("fail", 2, "attempt", g.fail, fail),
    # Transitions after an outcome. Completion takes precedence over an abort, and both take precedence over a vote.
    Transition("activate", 6, "attempt", g.activate, _new(New.ACTIVE)),
    Transition("announce", 6, "attempt", g.announce, announce),
    Transition("accept completed", 6, "ballot", g.accept_completed, accept),
    Transition("accept confirmed", 5, "ballot", g.accept_confirmed, accept),
    Transition("accept following", 5, "ballot", g.accept_following, accept),
    Transition("accept gone", 5, "ballot", g.accept_gone, accept),
    Transition("accept ordered", 5, "ballot", g.may_accept, accept, OrderKind.ERASE),
    Transition("park", 4, "attempt", g.park, _new(New.PARKED)),
    Transition("discard superseded", 4, "attempt", g.discard_superseded, discard),
    Transition("discard unanimous", 4, "attempt", g.discard_unanimous, discard),
    Transition("discard failed", 2, "attempt", g.discard_failed, discard),
    Transition("discard parked", 4, "attempt", g.may_discard, discard, OrderKind.DROP),
    # Transitions that cast this party's vote. Once the attempt is aborted, a waiting confirmation comes too late.
    Transition("abort following", 3, "attempt", g.abort_following, abort),
    Transition("confirm", 3, "attempt", g.confirm, confirm, OrderKind.CONFIRM),
    Transition("confirm gone", 3, "attempt", g.confirm_gone, confirm),
    Transition("abort", 3, "attempt", g.may_abort, abort, OrderKind.ABORT),
    Transition("abort failed", 3, "attempt", g.abort_failed, abort),
    Transition("abort late", 3, "attempt", g.abort_late, abort),
    # Transitions that continue a committed attempt under a higher ballot.
    Transition("answer", 7, "ballot", g.answer, answer),
    Transition("propose", 7, "attempt", g.propose, propose, OrderKind.CARRY),
    # Transitions for the user's deletion of the share, and for the deletion table.
    Transition("give up", 8, "gid", g.give_up, give_up, OrderKind.DELETE),
    Transition("book", 3, "attempt", g.book, book),
)


# The transitions whose guards need evidence that the new shares still exist.
NEEDS_PROOFS = frozenset({"confirm", "accept confirmed", "accept following", "accept gone", "accept ordered"})
_NEEDING_PROOFS = tuple(transition for transition in TABLE if transition.name in NEEDS_PROOFS)
# The transitions whose guards need evidence that the old shares still exist.
NEEDS_OLD_QUORUM = frozenset(
    {"abort", "abort following", "abort failed", "abort late", "discard unanimous", "discard parked"}
)
_NEEDING_OLD_QUORUM = tuple(transition for transition in TABLE if transition.name in NEEDS_OLD_QUORUM)


def _subjects(view: View) -> dict[str, list[tuple[Attempt | None, Ballot | None]]]:
    return {
        "gid": [(None, None)],
        "attempt": [(attempt, attempt.ballot) for attempt in view.attempts],
        "ballot": [(attempt, ballot) for attempt in view.attempts for ballot in v.ballots(view, attempt)],
    }


def enabled(view: View, table: tuple[Transition, ...] = TABLE) -> Iterator[EnabledTransition]:
    """Yield every transition that may happen now, with its steps, in the table's order.

    A transition that needs an order is included only if that order was given. Perform one transition and then build a
    new View, because the other transitions may no longer be allowed.
    """
    subjects = _subjects(view)
    for transition in table:
        for attempt, ballot in subjects[transition.over]:
            rid = attempt.rid if attempt is not None else b""
            if transition.order is not None and not view.ordered(transition.order, rid):
                continue
            if transition.when(view, attempt, ballot):
                yield EnabledTransition(transition, attempt, ballot, transition.steps(view, attempt, ballot))


def enabled_by_proofs(view: View) -> list[EnabledTransition]:
    """Return the votes and accepts that may happen if every new holder proves its share."""
    proved = {attempt.rid: [Holder(HolderStatus.PROVED)] * len(attempt.new) for attempt in view.attempts}
    return list(enabled(replace(view, holders=proved), _NEEDING_PROOFS))


def enabled_by_old_quorum(view: View) -> list[EnabledTransition]:
    """Return the votes to abort and the discards that may happen if the old shares exist."""
    if v.completed(view):
        return []
    overrides = {Order(OrderKind.OVERRIDE, attempt.rid) for attempt in view.attempts}
    return list(enabled(replace(view, orders=view.orders | overrides), _NEEDING_OLD_QUORUM))
