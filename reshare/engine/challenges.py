"""When a party asks the new holders for proofs of possession, and when it answers theirs.

A challenge stays in the room until its holders return, so it is rarely repeated. That matters because a room holds a
limited number of messages, and a reshare can be held for days. A party without the room asks by letter
(`reshare.ledger.proofs_by_letter`).
"""

import os
from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime, timedelta

from django.db import transaction
from django.db.models import F

from keys.shares.identities import identity_open
from keys.shares.storage import ShareUnusable
from reshare.engine.old_losses import report_old_losses
from reshare.engine.outside_room import tell_peers
from reshare.engine.snapshot import Snapshot
from reshare.evidence.counting import attempt_of, counted_receipts
from reshare.evidence.preimages import absent_parties
from reshare.models import ProofChallenge, Reshare, ShareReport
from reshare.orders.wake import wake_worker
from reshare.possession import messages, reports
from reshare.possession.expiry import expire_evidence, expire_hello
from reshare.possession.messages import Challenge, Report, ShareState
from reshare.possession.status import Loss, NewHolder, new_holders
from reshare.rule.guards import may_abort, silent_holders
from reshare.rule.types import Attempt, Holder, HolderStatus, Kind
from reshare.rule.view import is_short, permits_vote, survives

REQUEST_PAUSE = timedelta(seconds=20)  # between the challenges that operators request by opening a page
# An unanswered challenge is repeated after pauses that double, because a crash can lose it or its answer.
FIRST_RETRY, LAST_RETRY = timedelta(seconds=30), timedelta(hours=6)
ANSWER_EVERY, ANSWER_BURST = timedelta(seconds=10), 5  # the limit on answers to one party
MAX_POSTED = 200  # the challenges of one absent party that this party posts, so that it can't fill the room


def receive(row: Reshare, encoded: bytes, message: Challenge | Report) -> bool:
    """Store a challenge or report from an attempt's room. Return whether it was news."""
    if isinstance(message, Challenge):
        return store_challenge(row, encoded, message, by_letter=False)
    _pass_on_answer(row, encoded, message)
    is_news = reports.receive_answer(row, message, encoded)
    if is_news and message.state == ShareState.MISSING and absent_parties(row):
        tell_peers(row)
    return is_news


def store_challenge(row: Reshare, encoded: bytes, challenge: Challenge, *, by_letter: bool) -> bool:
    """Store another party's newest challenge, if this party must answer it or post it. Return whether it was news."""
    me = bytes(row.identity.public)
    is_party = challenge.party != me and challenge.party.hex() in (*row.old_parties, *row.new_parties)
    has_task = me.hex() in row.new_parties or (by_letter and row.session_id is not None)
    if not (is_party and has_task and challenge.digest == bytes(row.digest or b"")):
        return False
    ProofChallenge.objects.get_or_create(reshare=row, party=challenge.party)
    known = ProofChallenge.objects.filter(reshare=row, party=challenge.party)
    fields = {"serial": challenge.serial, "message": encoded, "answer": None, "other_answers": {}}
    is_new = bool(known.filter(serial__lt=challenge.serial).update(**fields))
    if by_letter:  # another party may have posted it to the room first
        is_new |= bool((known if is_new else known.filter(letters=0)).update(letters=F("letters") + 1))
    return is_new


def _pass_on_answer(row: Reshare, encoded: bytes, report: Report) -> None:
    """Keep a new holder's first answer to a challenge that came by letter, and send it to the challenger."""
    holder = report.party.hex()
    if not report.challenge or report.gid != row.new_gid or holder not in row.new_parties:
        return
    asked = ProofChallenge.objects.filter(reshare=row, message=report.challenge, letters__gt=0)
    for kept in asked.exclude(other_answers__has_key=holder).values_list("other_answers", flat=True):
        asked.update(other_answers=kept | {holder: encoded.hex()})
        tell_peers(row)


def exchange_proofs(snapshot: Snapshot) -> None:
    """Answer the challenges that are due, and ask for the proofs that are needed. Call this outside of transactions.

    This updates `snapshot.holders`, and puts what each attempt's room must have into `snapshot.messages`.
    """
    is_asked = False
    for rid, row in snapshot.rows.items():
        expire_hello(row, snapshot.now)
        if rid in snapshot.holders:
            is_asked |= _exchange(row, snapshot)
    report_old_losses(snapshot, is_asked=is_asked)


def _exchange(row: Reshare, snapshot: Snapshot) -> bool:
    """Exchange the proofs of one attempt. Return whether another party or an operator has asked for them."""
    rid, me, now = bytes(row.rid or b""), snapshot.view.me, snapshot.now
    reports.apply_withdrawals(bytes(row.new_gid or b""))
    expire_evidence(row)
    challenges = {bytes(challenge.party): challenge for challenge in row.challenges.all()}
    own = challenges.pop(me, None)
    due = [each for each in challenges.values() if me.hex() in row.new_parties and _may_answer(each, now)]
    has_news = _vouch(row, snapshot, due)
    receipts = counted_receipts(row, snapshot.signed)
    holders = snapshot.holders[rid] = new_holders(row, receipts, now, own=snapshot.own_checks.get(rid))
    if _is_challenge_due(row, own, holders, snapshot) and (asked := _ask(row, own, holders, now)) is not None:
        own, has_news = asked, True
    if row.wants_proofs:
        Reshare.objects.filter(id=row.id).update(wants_proofs=False)
    unasked = ShareReport.objects.filter(gid=row.new_gid, party=me).values_list("message", flat=True)
    outgoing = [own.message if own else None, *unasked, *_for_room(challenges.values())]
    snapshot.messages[rid] = [bytes(message) for message in outgoing if message]
    if has_news and row.session_id is not None:
        wake_worker(row)  # this worker may be running another attempt's session
    if has_news and (row.session_id is None or any(each.letters for each in due)):
        tell_peers(row)
    return bool(due) or row.wants_proofs


def _for_room(challenges: Iterable[ProofChallenge]) -> Iterator[bytes | memoryview | None]:
    """Yield the other parties' challenges that came by letter, and this party's answers."""
    for challenge in challenges:
        if challenge.letters <= MAX_POSTED:
            yield challenge.message if challenge.letters else None
            yield challenge.answer


def _may_answer(challenge: ProofChallenge, now: datetime) -> bool:
    is_open = challenge.message is not None and challenge.answer is None
    return is_open and _paced_until(challenge, now) <= now + ANSWER_EVERY * (ANSWER_BURST - 1)


def _paced_until(challenge: ProofChallenge, now: datetime) -> datetime:
    """Return the time until which earlier answers count. The limit restarts if the clock was set back."""
    until = challenge.paced_until or now
    return until if now <= until <= now + ANSWER_EVERY * ANSWER_BURST else now


def _vouch(row: Reshare, snapshot: Snapshot, due: Sequence[ProofChallenge]) -> bool:
    """Check this party's new share if there is a reason to, and answer these challenges. Return whether it signed."""
    rid, share, now = bytes(row.rid or b""), row.new_share, snapshot.now
    has_stored = any(
        (receipt.kind, receipt.party, receipt.rid) == (Kind.STORED, snapshot.view.me, rid)
        for receipt in snapshot.view.receipts
    )
    # The row's state lags behind the steps, which may just have discarded the share of an aborted attempt.
    if share is None or not has_stored or row.state not in Reshare.OPEN or rid in snapshot.view.facts.aborted:
        return False
    is_in_doubt = any(
        each.here and (each.loss or each.asked_since or each.needs_repair) for each in snapshot.holders[rid]
    )
    if rid not in snapshot.own_checks and not (due or row.wants_proofs or is_in_doubt):
        return False
    status = snapshot.own_checks[rid] = snapshot.own_checks.get(rid) or reports.check_own(share)
    has_news = reports.record_own(share, status)
    for challenge in due if status != HolderStatus.SILENT else ():
        challenge.answer = reports.answer(share, bytes(row.digest or b""), bytes(challenge.message or b""))
        paced_until = _paced_until(challenge, now) + ANSWER_EVERY
        unchanged = ProofChallenge.objects.filter(id=challenge.id, serial=challenge.serial)
        unchanged.update(answer=challenge.answer, paced_until=paced_until)
        has_news |= challenge.answer is not None
    return has_news


def _is_challenge_due(
    row: Reshare,
    last: ProofChallenge | None,
    holders: Sequence[NewHolder],
    snapshot: Snapshot,
) -> bool:
    attempt, now = attempt_of(row), snapshot.now
    held, missed = snapshot.held.get(attempt.rid, ()), _missed_by_deadline(attempt, snapshot)
    others = [holder for holder in holders if not holder.here]
    if not others or not (held or missed or row.wants_proofs):
        return False
    if last is None or last.asked_at is None or last.asked_at > now:
        return True
    if row.wants_proofs and now > last.asked_at + REQUEST_PAUSE:
        return True
    if not (held or missed):
        return False
    asked = {holder.party for holder in others if holder.asked_since is not None}
    if missed - asked and not is_short(attempt, snapshot.view.old_losses | (missed & asked)):
        return True  # responses from the holders that have not been asked would suffice
    # Ask at once if fresh proofs from the holders that have answered would suffice.
    hoped = [_after_proof(each) if each in others and _would_prove(each) else each.evidence for each in holders]
    guard = permits_vote if all(move.transition.name == "confirm" for move in held) else survives
    if held and guard(hoped, attempt) and not guard([holder.evidence for holder in holders], attempt):
        return True
    unanswered = [holder.asked_since for holder in others if holder.asked_since is not None]
    if not unanswered:
        return False
    return now > last.asked_at + min(max(last.asked_at - min(unanswered), FIRST_RETRY), LAST_RETRY)


def _missed_by_deadline(attempt: Attempt, snapshot: Snapshot) -> frozenset[bytes]:
    """Return the old holders whose responses this party needs before it votes to abort at the deadline."""
    view, held = snapshot.view, snapshot.held_aborts.get(attempt.rid, ())
    if any(move.transition.name == "abort late" for move in held) and may_abort(view, attempt, attempt.ballot):
        return silent_holders(view, attempt).intersection(attempt.old)
    return frozenset()


def _after_proof(holder: NewHolder) -> Holder:
    return Holder(HolderStatus.UNPAIRED if holder.needs_repair else HolderStatus.PROVED)


def _would_prove(holder: NewHolder) -> bool:
    return holder.asked_since is None and holder.loss in (None, Loss.UNPROVED)


def _ask(
    row: Reshare, last: ProofChallenge | None, holders: Sequence[NewHolder], now: datetime
) -> ProofChallenge | None:
    """Store a new challenge of this party, and return it. Return None if its identity key is lost."""
    me, asked_at = bytes(row.identity.public), reports.microseconds(now)
    serial = max(asked_at, last.serial + 1 if last else 0)
    try:
        identity = identity_open(row.identity)
    except ShareUnusable:
        return None
    message = messages.sign(identity, Challenge(me, bytes(row.digest or b""), serial, asked_at, os.urandom(32)))
    asked = [holder.party for holder in holders if not holder.here]
    with transaction.atomic():
        fields = {"serial": serial, "message": message, "asked_at": now}
        challenge, _ = ProofChallenge.objects.update_or_create(reshare=row, party=me, defaults=fields)
        reports.record_asked(bytes(row.new_gid or b""), asked, now)
    return challenge
