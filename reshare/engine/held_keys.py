"""The keys of a move that wait for a lost or unresponsive holder."""

from typing import NamedTuple
from uuid import UUID

from django.db.models import QuerySet

from reshare.engine.alarms import HOLDING_ALARMS
from reshare.models import Reshare
from reshare.possession.old_quorum import old_quorum_now
from reshare.possession.selectors import with_shares
from reshare.possession.status import holders_now

SAMPLE = 10  # the held keys of a move whose holders are read, because clients poll moves of up to 1,000 keys


class HeldKeys(NamedTuple):
    """The number of a move's keys that wait for a lost or unresponsive holder, and those holders' vertices."""

    number: int
    vertices: list[str]


def held_reshares(move_id: UUID) -> QuerySet[Reshare]:
    """Return the reshares of a move that wait for a lost or unresponsive holder, the oldest first."""
    alarms = list(HOLDING_ALARMS.values())
    held = Reshare.objects.filter(moved__move=move_id, state__in=Reshare.OPEN, alarms__has_any_keys=alarms)
    return with_shares(held).order_by("created_at")


def held_keys(move_id: UUID) -> HeldKeys:
    """Return the keys of a move that wait for holders. The vertices are those of the first `SAMPLE` keys."""
    rows = held_reshares(move_id)
    if not (number := rows.count()):
        return HeldKeys(0, [])
    vertices = set[str]()
    for row in rows.select_related("moved")[:SAMPLE]:
        names = row.moved.facts["old"]["parties"] | row.moved.facts["new"]["parties"] if row.moved else {}
        blocking = [*(each for each in holders_now(row) if each.is_blocking), *old_quorum_now(row).awaited]
        vertices.update(names.get(each.keygen_id, each.keygen_id) for each in blocking)
    return HeldKeys(number, sorted(vertices))
