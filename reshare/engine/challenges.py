"""When a party asks the holders of a generation for proofs of possession.

A challenge stays in the room until its holders return, so it is rarely repeated. That matters because a room holds a
limited number of messages, and a reshare can be held for days. Letters take it to the holders outside the room
(`reshare.ledger.proofs_by_letter`).
"""

import os
from collections.abc import Collection, Sequence
from dataclasses import replace
from datetime import datetime, timedelta

from django.db import transaction

from keys.shares.identities import identity_open
from keys.shares.storage import ShareUnusable
from reshare.engine import pacing
from reshare.engine.outside_room import tell_peers
from reshare.engine.snapshot import Snapshot
from reshare.evidence import queries
from reshare.models import ProofChallenge
from reshare.possession import messages, reports
from reshare.possession.messages import Challenge
from reshare.possession.status import FRESH, ShareHolder
from reshare.possession.topics import Topic
from reshare.rule.guards import cannot_commit
from reshare.rule.table import EnabledTransition
from reshare.rule.types import Holder, HolderStatus, Order, OrderKind
from reshare.rule.view import View

REQUEST_PAUSE = timedelta(seconds=20)  # between the challenges that operators request by opening a page
# An unanswered challenge is repeated after pauses that double, because a crash can lose it or its answer. A repeat
# voids the answers that are on their way, so the old holders, for whom nothing urgent waits, get all of `FRESH`.
FIRST_RETRY, LAST_RETRY = timedelta(seconds=30), timedelta(hours=6)


def ask_new_holders(topic: Topic, last: ProofChallenge | None, snapshot: Snapshot) -> ProofChallenge | None:
    """Challenge an attempt's new holders if a step or an operator needs their proofs. Return the new challenge."""
    [row], now = topic.rows, snapshot.now
    rid = bytes(row.rid or b"")
    held, holders = snapshot.held.get(rid, ()), snapshot.holders[rid]
    others, occasions = _to_ask(topic, holders, snapshot), snapshot.quorum(rid, is_old=False).occasions
    if not others or not (held or row.wants_proofs):
        return None
    hoped = [_after_proof(each) if each in others and each.would_prove else each.evidence for each in holders]
    is_requested = row.wants_proofs and _is_older(last, REQUEST_PAUSE, now)
    if (
        is_requested
        or _is_outdated(last, occasions, now)
        or _permits(replace(snapshot.view, holders={rid: hoped}), held)
    ):
        return _ask(topic, last, others, occasions, now)
    return _repeat(topic, last, others, occasions, now, FIRST_RETRY) if held else None


def needs_old_holders(snapshot: Snapshot) -> dict[bytes, list[EnabledTransition]]:
    """Return the steps that wait for the old holders' answers, by `rid`. A vote that strands nothing needs none."""
    needed: dict[bytes, list[EnabledTransition]] = {}
    for rid, moves in snapshot.held_aborts.items():
        for move in moves if rid in snapshot.rows else ():
            is_vote = move.transition.name.startswith("abort")
            if (
                not (is_vote and move.attempt and cannot_commit(snapshot.view, move.attempt))
                or snapshot.rows[rid].override
            ):
                needed.setdefault(rid, []).append(move)
    return needed


def ask_old_holders(topic: Topic, last: ProofChallenge | None, snapshot: Snapshot) -> ProofChallenge | None:
    """Challenge the old holders if a step needs their proofs and it is this key's turn. Return the new challenge."""
    needed, now = needs_old_holders(snapshot), snapshot.now
    quorums = {rid: snapshot.old_quorums[rid] for rid in needed}
    others = _to_ask(topic, next(iter(quorums.values())).holders, snapshot)
    occasions = frozenset[str]().union(*(old.quorum.occasions for old in quorums.values()))
    if not others:
        return None
    answering = {holder.party for holder in others if holder.would_prove}
    hoped = {rid: snapshot.view.proved_old[rid] | answering for rid in needed}
    overrides = {Order(OrderKind.OVERRIDE, rid) for rid, old in quorums.items() if old.permits_override(hoped[rid])}
    view = replace(snapshot.view, proved_old=hoped, orders=snapshot.view.orders | overrides)
    held = [move for moves in needed.values() for move in moves]
    if not (_is_outdated(last, occasions, now) or _permits(view, held)):
        pacing.leave_queue(last)
        return _repeat(topic, last, others, occasions, now, FRESH)
    is_ordered = any(move.transition.order is not None for move in held)
    lane = ProofChallenge.Lane.ORDERED if is_ordered else ProofChallenge.Lane.AUTOMATIC
    return _ask(topic, last, others, occasions, now, lane) if pacing.take_turn(topic, lane, now) else None


def withdraw(topic: Topic, own: ProofChallenge | None) -> None:
    """End this party's challenge, because no step needs its answers any more."""
    if own is not None and (own.message is not None or own.is_queued):
        reports.forget_asked(topic.gid)
        lane = own.lane
        _save(own, message=None, asked_at=None, lane="", is_queued=False)
        pacing.wake_next(lane)


def _save(challenge: ProofChallenge, **fields: object) -> None:
    vars(challenge).update(fields)
    queries.save_later(challenge, fields)


def _to_ask(topic: Topic, holders: Sequence[ShareHolder], snapshot: Snapshot) -> list[ShareHolder]:
    """Return the holders whose shares this worker has not read back itself."""
    return [each for each in holders if not each.here and each.party not in snapshot.checks.get(topic.gid, {})]


def _permits(view: View, held: Sequence[EnabledTransition]) -> bool:
    return any(move.transition.when(view, move.attempt, move.ballot) for move in held)


def _is_outdated(last: ProofChallenge | None, occasions: Collection[str], now: datetime) -> bool:
    """Return whether no answer to this party's last challenge could be a proof."""
    return last is None or last.asked_at is None or last.asked_at > now or not set(occasions) <= set(last.occasions)


def _is_older(last: ProofChallenge | None, pause: timedelta, now: datetime) -> bool:
    return last is None or last.asked_at is None or now > last.asked_at + pause


def _after_proof(holder: ShareHolder) -> Holder:
    return Holder(HolderStatus.UNPAIRED if holder.needs_repair else HolderStatus.PROVED)


def _repeat(
    topic: Topic,
    last: ProofChallenge | None,
    others: Sequence[ShareHolder],
    occasions: Collection[str],
    now: datetime,
    first_pause: timedelta,
) -> ProofChallenge | None:
    """Repeat an unanswered challenge if that is due."""
    unanswered = [holder.asked_since for holder in others if holder.asked_since is not None]
    if not unanswered or last is None or last.asked_at is None:
        return None
    if not _is_older(last, min(max(last.asked_at - min(unanswered), first_pause), LAST_RETRY), now):
        return None
    return _ask(topic, last, others, occasions, now)


def _ask(
    topic: Topic,
    last: ProofChallenge | None,
    others: Sequence[ShareHolder],
    occasions: Collection[str],
    now: datetime,
    lane: str = "",
) -> ProofChallenge | None:
    """Store a new challenge of this party, and return it. Return None if its identity key is lost."""
    asked_at = reports.microseconds(now)
    serial = max(asked_at, last.serial + 1 if last else 0)
    try:
        identity = identity_open(topic.identity)
    except ShareUnusable:
        return None
    message = messages.sign(identity, Challenge(topic.me, topic.subject, serial, asked_at, os.urandom(32)))
    fields = {"serial": serial, "message": message, "asked_at": now, "occasions": sorted(occasions)}
    with transaction.atomic():
        challenge = topic.challenge_of(topic.me)
        _save(challenge, **fields, lane=lane, is_queued=False)
        reports.record_asked(topic.gid, [holder.party for holder in others], now)
    if any(holder.is_overdue for holder in others):  # it may have lost the room
        tell_peers(topic.identity.id, topic.old_gid)
    return challenge
