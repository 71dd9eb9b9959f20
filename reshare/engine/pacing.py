"""The pace of challenges to old holders.

The deadlines of a move's keys pass together. If all of them asked at once, their answers would expire in the workers'
queues. So only `AT_ONCE` keys wait for answers, and each that is done wakes the next. Operators' orders have a lane of
their own, so that they never wait for deadlines. A repeat takes no place, because its holder is probably gone.

For the same reason, a vertex that is behind with its rooms gives letters only a tenth of its time.
"""

from datetime import datetime
from typing import Any

from reshare.models import ProofChallenge, Reshare
from reshare.orders.wake import wake_worker
from reshare.possession.status import FRESH
from reshare.possession.topics import Topic

AT_ONCE = 4  # in each lane


def take_turn(topic: Topic, lane: str, now: datetime) -> bool:
    """Return whether this party may challenge the old holders now. If not, queue it."""
    own: dict[str, Any] = {"identity": topic.identity, "subject": topic.subject, "party": topic.me}
    waiting = ProofChallenge.objects.exclude(lane="").filter(lane=lane, is_queued=False)
    if waiting.filter(asked_at__range=(now - FRESH, now + FRESH)).exclude(**own).count() < AT_ONCE:
        return True
    ProofChallenge.objects.update_or_create(**own, defaults={"lane": lane, "is_queued": True})
    return False


def leave_queue(own: ProofChallenge | None) -> None:
    """Take a party out of the queue, because a new challenge would no longer help it."""
    if own is not None and own.is_queued:
        ProofChallenge.objects.filter(id=own.id).update(lane="", is_queued=False)


def wake_next(lane: str) -> None:
    """Wake a queued key, which would otherwise wait for its next poll. All vertices take the keys in the same order."""
    queued = ProofChallenge.objects.exclude(lane="").filter(lane=lane, is_queued=True)
    if lane and (following := queued.order_by("subject").first()) is not None:
        # It leaves the queue now, so that the next free place wakes another key.
        ProofChallenge.objects.filter(id=following.id, is_queued=True).update(lane="", is_queued=False)
        rows = Reshare.objects.filter(identity=following.identity_id, gid=following.subject, ended_at=None)
        for row in rows.select_related("session").defer("hellos"):
            wake_worker(row)
