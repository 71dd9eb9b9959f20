"""Everything that one party knows about one generation of shares, and conditions that several transitions use."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from mpc.wire import MAX_K, MAX_K_STEP
from reshare.rule import facts as reading
from reshare.rule.facts import Facts
from reshare.rule.types import (
    Acceptor,
    Attempt,
    Ballot,
    Deadline,
    DeletionState,
    Holder,
    Kind,
    New,
    Old,
    Order,
    OrderKind,
    Receipt,
    Run,
)

# The record of a party that has issued no receipt yet.
EMPTY = Acceptor()


_UNREAD = Facts()


@dataclass(frozen=True, slots=True)
class View:
    """Everything that one party knows about one generation of shares (`gid`). Attempts are named by their `rid`.

    `acceptor` comes from the journal. `old_key` and `new_keys` show which data keys exist in the keystore.

    `old`, `new` and `deletions` are states in the database. A restored backup may have set these states back, so no
    guard that protects the key relies on them.
    """

    me: bytes
    gid: bytes
    attempts: tuple[Attempt, ...]
    acceptor: Acceptor = EMPTY
    old: Old | None = None  # None if this party never held a share of `gid`
    old_key: bool = False
    new: Mapping[bytes, New] = field(default_factory=dict)
    new_keys: frozenset[bytes] = frozenset()
    deletions: Mapping[bytes, DeletionState] = field(default_factory=dict)  # this party's rows of the deletion table
    receipts: frozenset[Receipt] = frozenset()
    runs: Mapping[bytes, Run] = field(default_factory=dict)
    named_dealer: frozenset[bytes] = frozenset()  # the failed attempts whose hellos name this party as a dealer
    overdue: frozenset[tuple[Deadline, bytes]] = frozenset()
    orders: frozenset[Order] = frozenset()
    session_keys_left: bool = False  # whether a session key that could reveal the old share still exists
    holders: Mapping[bytes, Sequence[Holder]] = field(default_factory=dict)  # an attempt without them can't proceed
    suspended: frozenset[bytes] = frozenset()  # the attempts whose confirmation a stop or a pause suspends
    old_reads_back: bool = False  # whether this party has just read its old share back from storage
    # The old parties that have just proved their shares to this party, for each attempt that it is about to give up.
    proved_old: Mapping[bytes, frozenset[bytes]] = field(default_factory=dict)
    facts: Facts = _UNREAD

    def __post_init__(self) -> None:
        if self.facts is _UNREAD:
            object.__setattr__(self, "facts", reading.read(self.attempts, self.receipts))

    def ordered(self, kind: OrderKind, rid: bytes = b"") -> bool:
        return Order(kind, rid) in self.orders


def given_up(view: View) -> bool:
    """Return whether the old share is erased or must be erased. Nothing may use it any more."""
    return view.acceptor.accepted is not None or view.acceptor.deleted


def holds_old_share(view: View) -> bool:
    """Return whether the old share exists and may be used to sign and to deal."""
    return view.old_key and not given_up(view)


def promised_nothing_higher(view: View, ballot: Ballot) -> bool:
    return view.acceptor.promised is None or view.acceptor.promised <= ballot


def committed(view: View, rid: bytes) -> bool:
    """Return whether this party knows that the attempt is committed, from receipts or from its own acceptor record."""
    accepted = view.acceptor.accepted
    return rid in view.facts.committed or (accepted is not None and accepted.rid == rid)


def acceptable(view: View, ballot: Ballot) -> bool:
    """Return whether this party may accept the ballot.

    The ballot's attempt must be committed. The ballot must be the attempt's own, or a later one that enough parties
    have promised.
    """
    own = any(attempt.ballot == ballot for attempt in view.attempts)
    return committed(view, ballot.rid) and (own or ballot in view.facts.carriable)


def survives(holders: Sequence[Holder], attempt: Attempt) -> bool:
    """Return whether enough of these new holders pass to sign."""
    return sum(1 for holder in holders if holder.passes) >= attempt.new_t


def permits_vote(holders: Sequence[Holder], attempt: Attempt) -> bool:
    """Return whether no new holder holds the vote, and the key survives.

    The second condition matters because a vote is final, and a party that can't ask for proofs may erase on it.
    """
    return not any(holder.holds_vote for holder in holders) and survives(holders, attempt)


def ballots(view: View, attempt: Attempt) -> Iterator[Ballot]:
    """Yield every known ballot of this attempt, highest first.

    These are the attempt's own ballot and all that were proposed, accepted or completed.
    """
    known = {attempt.ballot, view.acceptor.accepted, *view.facts.proposed, *view.facts.complete}
    yield from sorted((ballot for ballot in known if ballot is not None and ballot.rid == attempt.rid), reverse=True)


def unfinished(view: View) -> frozenset[bytes]:
    """Return the `rid`s of all attempts that have not ended, as far as this party knows."""
    rids = {attempt.rid for attempt in view.attempts if view.me in attempt.old}
    rids |= {receipt.rid for receipt in view.acceptor.issued if receipt.kind not in (Kind.STORED, Kind.FAILED)}
    if view.acceptor.promised is not None:
        rids.add(view.acceptor.promised.rid)
    return frozenset(rids) - view.facts.aborted - view.facts.completed


def completed(view: View) -> bool:
    return bool(view.facts.complete)


def restored(view: View) -> bool:
    """Return whether this keystore was restored from an older copy, and no operator has agreed to go on yet."""
    return view.acceptor.restored and not view.ordered(OrderKind.AGREE)


def on_hold(view: View) -> bool:
    """Return whether automatic steps must wait until an operator agrees to go on.

    They wait after a party has signed contradicting receipts, or after this keystore was restored.
    """
    return restored(view) or (view.facts.conflicted and not view.ordered(OrderKind.AGREE))


def is_plausible(view: View, ballot: Ballot) -> bool:
    """Return whether an honest party can have reached this ballot.

    Its `k` may be at most MAX_K_STEP above the highest `k` that this party knows from its own promise or from attempts.
    """
    own = [attempt.k for attempt in view.attempts]
    own += [view.acceptor.promised.k] if view.acceptor.promised is not None else []
    return ballot.k <= min(max(own, default=0) + MAX_K_STEP, MAX_K - 1)


def highest_ballot(view: View) -> Ballot:
    """Return the highest known ballot that an honest party can have reached."""
    if is_plausible(view, view.facts.highest):
        return view.facts.highest
    known = (receipt.ballot for receipt in view.receipts)
    return max((ballot for ballot in known if is_plausible(view, ballot)), default=reading.NO_BALLOT)


def receipts_unknown_to_journal(view: View) -> frozenset[Receipt]:
    """Return this party's own receipts that its journal lacks because the keystore was restored."""
    record = view.acceptor

    def covered(receipt: Receipt) -> bool:
        match receipt.kind:
            case Kind.PROMISED:
                return record.promised is not None and receipt.ballot <= record.promised
            case Kind.DELETED:
                return record.accepted is not None and receipt.ballot <= record.accepted
            case Kind.COMPLETED:
                return True
        return any(r.kind == receipt.kind and r.rid == receipt.rid for r in record.issued)

    return frozenset(r for r in view.receipts if r.party == view.me and not covered(r))


def receipts_to_reissue(view: View) -> frozenset[Receipt]:
    """Return the receipts that the journal has but the database lacks, after a crash or a restore.

    A STORED receipt must prove that the new share exists. So it is left out if that share or its row is missing.
    """

    def can_reissue(receipt: Receipt) -> bool:
        here = receipt.rid in view.new_keys and view.new.get(receipt.rid) not in (None, New.CREATED)
        return receipt.kind != Kind.STORED or here

    return frozenset(filter(can_reissue, view.acceptor.issued - view.receipts))


def deletion_receipt(view: View, attempt: Attempt, ballot: Ballot) -> Receipt:
    """Return this party's DELETED receipt for an accepted ballot.

    Its `k` is that of the ballot, which is higher than the attempt's own if the attempt was proposed again.
    """
    return Receipt(Kind.DELETED, view.me, attempt.rid, ballot.k, attempt.digest)


def deletion_due(view: View, attempt: Attempt) -> DeletionState:
    """Return the state that this party's row in the deletion table must have for this attempt."""
    vote = view.acceptor.vote(attempt.rid)
    if given_up(view) and not view.old_key:
        return DeletionState.ERASED
    if attempt.rid in view.facts.aborted and attempt.rid not in view.facts.completed:
        return DeletionState.ABORTED
    accepted = view.acceptor.accepted
    if (accepted is not None and accepted.rid == attempt.rid) or (vote is not None and vote.kind == Kind.CONFIRMED):
        return DeletionState.CONFIRMED
    return DeletionState.PENDING
