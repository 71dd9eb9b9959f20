"""The oracles for the steps that give up a generation.

At each destruction by the product, if some generation had enough intact shares, one still does. At each vote to abort,
the voter's old share is intact, and either enough old shares are or the attempt can never commit. Neither an
accept nor a discard may rest on votes that no journal has.
"""

from contextlib import contextmanager
from pathlib import Path

from django.conf import settings

from tests.reshare.simulator.evidence import Risk, excuse_for, excuse_from, grounds_for


@contextmanager
def judging_destruction(truth, ref):
    """Judge the current vertex's destruction of a data key in the `with` block."""
    truth.find_shares()
    file = Path(settings.VERTEX_KEYSTORE) / "keys" / ref
    share = next((share for share in truth.shares.values() if share.key_file == file), None)
    existed, had_quorum = file.exists(), share is not None and bool(truth.quorums(share.public_key))
    yield
    if existed and truth.originals.pop(file, None) is None:
        truth.destroyed_files.add(file)
    if share is None:
        return
    share.is_destroyed |= existed
    share.was_absent |= not share.is_destroyed
    truth.date_losses()
    attempt = truth.attempts.get(share.rid)
    if attempt and share.party in attempt.stored and not (attempt.is_aborted or truth.is_replaced(attempt.gid)):
        truth.violate("a stored share was discarded although its attempt is undecided", f"the share of {share.vertex}")
    if had_quorum and not truth.quorums(share.public_key):
        _judge_loss(truth, share)


def _judge_loss(truth, share):
    accepted = [each for each in truth.attempts.values() if each.gid == share.gid and share.party in each.accepts]
    if accepted:
        excuses = (_excuse_for_erasure(truth, attempt, share.party) for attempt in accepted)
        truth.excuse_or_violate(next(filter(None, excuses), None), "an erasure destroyed the last quorum", share)
    elif not share.is_released:  # a user may delete the last quorum
        excuse = _excuse_for_discard(truth, truth.attempts[share.rid], share) if share.rid in truth.attempts else None
        truth.excuse_or_violate(excuse, "a discard destroyed the last quorum", share)


def judge_accept(truth, attempt, party):
    """Check the evidence for the accept that a party has just journaled. Return its grounds, or None if it needs none.

    An order voids earlier answers, but that is only held against an erasure that loses the key.
    """
    new = truth.new_shares(attempt.rid)
    if not attempt.is_committed:
        truth.violate("a party accepted although too few holders have confirmed", attempt.count("CONFIRMED"))
    if attempt.is_complete:
        return None
    if not new or len(grounds := grounds_for(truth, party, attempt, new)) < new[0].threshold:
        truth.violate("a party accepted without enough proofs", f"only {len(new and grounds)} new holders pass")
    return grounds_for(truth, party, attempt, new, since=_ordered_at(truth, attempt))


def _excuse_for_erasure(truth, attempt, party):
    if (grounds := attempt.accepts[party]) is None:
        return last_loss(truth, "an erasure", attempt)
    return excuse_from(truth, "an erasure", truth.new_shares(attempt.rid), grounds)


def _excuse_for_discard(truth, attempt, share):
    """A share without `STORED` relies on the dealing, and one of a superseded attempt on the completion."""
    if share.party not in attempt.stored or truth.is_replaced(attempt.gid):
        return last_loss(truth, "a discard", attempt)
    old, since = truth.generation(attempt.gid), max(_ordered_at(truth, attempt), attempt.aborted_at or 0.0)
    return excuse_from(truth, "a discard", old, grounds_for(truth, share.party, attempt, old, since))


def last_loss(truth, harm, attempt):
    """Return the excuse that names the key's last lost share, for a step whose evidence was checked earlier."""
    public_key = truth.generation(attempt.gid)[0].public_key
    lost = [share for share in truth.shares.values() if share.public_key == public_key and truth.is_lost(share)]
    return excuse_for(truth, Risk.LOST_AFTER_ANSWER, harm, max(lost, key=truth.lost_at)) if lost else None


def judge_abort(truth, attempt, party):
    """Judge the vote to abort that a party has just journaled. Call this before it is counted."""
    own, old = truth.shares[party, attempt.gid], truth.generation(attempt.gid)
    grounds = grounds_for(truth, party, attempt, old, since=_ordered_at(truth, attempt) or _deadline(truth, attempt))
    has_failed_early = party not in attempt.dealers and not truth.new_shares(attempt.rid)
    can_commit = not (attempt.is_aborted or attempt.failed or has_failed_early)
    if not truth.is_intact(own):
        excuse = excuse_for(truth, Risk.OVERRIDDEN, "a vote", own) if party in grounds else None
        truth.excuse_or_violate(excuse, "a party voted to abort without its old share", own)
    elif can_commit and len(list(filter(truth.is_intact, old))) < own.threshold:
        excuse = excuse_from(truth, "a vote", old, grounds)
        truth.excuse_or_violate(excuse, "a party voted to abort although too few old shares are intact", own)


def _ordered_at(truth, attempt):
    return truth.evidence.ordered.get((settings.VERTEX_NAME, attempt.rid), 0.0)


def _deadline(truth, attempt):
    """Return the earliest time at which the current vertex's `vote_by` can have passed, or 0 if it hasn't."""
    deadline = attempt.began_at + settings.VERTEX_VOTE_BY - 1
    return deadline if truth.time > deadline and not truth.evidence.clock_steps[settings.VERTEX_NAME] else 0.0
