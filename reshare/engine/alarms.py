"""Alarms: problems of a reshare that an operator must look at.

Each alarm is stored in the row of its attempt, in an audit event and in the log. Prometheus counts them.
"""

from collections.abc import Iterator
from datetime import datetime, timedelta
from enum import StrEnum

from django.conf import settings
from django.db.models import QuerySet
from prometheus_client.core import GaugeMetricFamily
from prometheus_client.registry import Collector

from keys.models import KeyShare
from reshare.engine.snapshot import Snapshot
from reshare.models import Reshare
from reshare.possession.status import shares_left
from reshare.rule.facts import conflicts
from reshare.rule.types import Attempt, Deadline, HolderStatus, New
from reshare.rule.view import restored

State = Reshare.State


class Alarm(StrEnum):
    """Names of the alarms, as the API, the console and the metric `vertex_alarms` show them."""

    HUNG = "hung"  # the attempt has no outcome after its time limit: propose it again, or supersede it
    DELETIONS_OVERDUE = "deletions_overdue"  # old shares still exist after the time limit for their deletion
    EQUIVOCATION = "two_faces"  # a party signed two receipts that contradict each other
    RESTORED = "restored"  # the keystore was restored from an older copy, which lacks receipts of this vertex
    UNSIGNED_RECEIPT = "unsigned_receipt"  # a receipt lacks the signature of its party's vertex
    SHARE_MISSING = "share_missing"  # a new holder has lost its share, so the old shares must stay
    HOLDER_SILENT = "holder_silent"  # a holder has not answered a challenge to prove its share
    PAIR_STATE_MISSING = "pair_state_missing"  # a new share needs a repair once it is active, so votes wait
    OLD_SHARES_LOST = "old_shares_lost"  # too many old shares are known to be lost, so the new ones must stay


# The alarm for each status in which a new holder holds a reshare.
HOLDING_ALARMS = {
    HolderStatus.LOST: Alarm.SHARE_MISSING,
    HolderStatus.SILENT: Alarm.HOLDER_SILENT,
    HolderStatus.UNPAIRED: Alarm.PAIR_STATE_MISSING,
}


def alarms_of(row: Reshare, attempt: Attempt, state: Reshare.State, snapshot: Snapshot, *, is_lost: bool) -> list[str]:
    """Return the current alarms of one reshare attempt, sorted by name. `is_lost`: all shares that remain are lost."""
    view, now, holders = snapshot.view, snapshot.now, snapshot.holders.get(attempt.rid, ())
    found = {Alarm.UNSIGNED_RECEIPT} if row.unsigned else set()
    late = {deadline for deadline, rid in view.overdue if rid == attempt.rid}
    unstored = Deadline.STORE_BY in late and attempt.rid not in view.facts.stored
    if state in (State.RUNNING, State.VOTING) and (unstored or Deadline.VOTE_BY in late):
        found.add(Alarm.HUNG)
    if state == State.COMMITTED and _passed(row.committed_at, settings.VERTEX_COMPLETE_BY, now):
        found |= {Alarm.HUNG, Alarm.DELETIONS_OVERDUE}
    if state == State.COMPLETE and not is_lost and _passed(row.completed_at, settings.VERTEX_CLEAN_BY, now):
        found.add(Alarm.DELETIONS_OVERDUE)
    for holder in holders if state in Reshare.OPEN else ():
        if holder.is_blocking or (holder.loss and shares_left(holders) < row.new_threshold):  # even if it is waived
            found.add(HOLDING_ALARMS[holder.concern])
    found.update(_old_quorum_alarms(row, state, snapshot))
    pairs = conflicts(view.attempts, view.receipts) if view.facts.conflicted else ()
    if any(attempt.rid in (pair.first.rid, pair.second.rid) for pair in pairs):
        found.add(Alarm.EQUIVOCATION)
    has_ended = is_lost or state in (State.CLEAN, State.ABORTED, State.SUPERSEDED)
    if (view.acceptor.restored and not has_ended) or (restored(view) and view.old_key):
        found.add(Alarm.RESTORED)
    return sorted(str(alarm) for alarm in found)


def _old_quorum_alarms(row: Reshare, state: Reshare.State, snapshot: Snapshot) -> Iterator[Alarm]:
    """Yield the alarms about the old holders. A reshare that replaces one lost holder raises none."""
    rid = bytes(row.rid or b"")
    is_undecided = state in (State.RUNNING, State.VOTING)
    is_parked = state == State.ABORTED and snapshot.view.new.get(rid) == New.PARKED
    if (old := snapshot.old_quorums.get(rid)) is None or not (is_undecided or is_parked):
        return
    held = snapshot.held_aborts.get(rid, ())
    if (old.is_short and old.has_accidents) or (held and is_undecided and old.holds_abort):
        yield Alarm.OLD_SHARES_LOST
    # The deadline of a party that no letter has reached raises only `hung`, because it may have nobody to ask.
    can_ask = row.session_id is not None or bool(row.reached)
    if held and old.awaited and not old.is_short and (can_ask or any(move.transition.order for move in held)):
        yield Alarm.HOLDER_SILENT


def _passed(since: datetime | None, seconds: int, now: datetime) -> bool:
    return since is not None and now > since + timedelta(seconds=seconds)


def suspended_shares() -> QuerySet[KeyShare]:
    """Return the shares that wait for an operator's decision. No decision can bring back a missing share."""
    return _any_suspended().exclude(suspended=KeyShare.MISSING).filter(erased_at=None)


def missing_shares() -> QuerySet[KeyShare]:
    """Return this vertex's shares for which `KeyShare.is_missing` is true."""
    return _any_suspended().filter(suspended=KeyShare.MISSING, state__in=KeyShare.LIVING)


def _any_suspended() -> QuerySet[KeyShare]:
    return KeyShare.objects.exclude(suspended="")  # PostgreSQL uses the partial index only with this condition


class AlarmCollector(Collector):
    """Prometheus metrics, read from the database at each scrape.

    `vertex_alarms` counts the attempts with each alarm, `vertex_suspended_shares` the suspended shares, and
    `vertex_own_missing_shares` those that the keystore has lost.
    """

    def describe(self) -> Iterator[GaugeMetricFamily]:
        yield _alarms()
        yield _suspended()
        yield _missing()

    def collect(self) -> Iterator[GaugeMetricFamily]:
        named = list(Reshare.objects.exclude(alarms=[]).values_list("alarms", flat=True))
        alarms = _alarms()
        for alarm in Alarm:
            alarms.add_metric([alarm], sum(1 for raised in named if alarm in raised))
        yield alarms
        suspended = _suspended()
        suspended.add_metric([], suspended_shares().count())
        yield suspended
        missing = _missing()
        missing.add_metric([], missing_shares().count())
        yield missing


def _alarms() -> GaugeMetricFamily:
    return GaugeMetricFamily("vertex_alarms", "Reshares that need an operator's attention", labels=["alarm"])


def _suspended() -> GaugeMetricFamily:
    return GaugeMetricFamily("vertex_suspended_shares", "Shares waiting for an operator's decision")


def _missing() -> GaugeMetricFamily:
    return GaugeMetricFamily("vertex_own_missing_shares", "This vertex's shares that are missing from its keystore")
