"""The pace at which the sweep polls settling sessions, which follows the speed of the workers.

A pending move has hundreds of such sessions. On slow workers their polls would delay the sessions that have news, until
the proofs of possession in those have expired. So a sweep begins with a few polls, and doubles their number only while
the workers finish all of them before the next sweep. The others stay due.
"""

from collections.abc import Sequence

from django.db.models import Count, Q
from django.db.models.functions import Now

from keys.models import ProtocolSession

FEWEST, MOST = 4, 128  # settling sessions that may be queued or running after a sweep


class PollPacing:
    """The number of polls that the workers have lately been able to take."""

    def __init__(self) -> None:
        self._window = FEWEST

    def select(self, due: Sequence[ProtocolSession]) -> list[ProtocolSession]:
        """Return those of the settling sessions without a lease that the sweep wakes now.

        A woken session is probably still queued. Its task is only known to be lost if no worker runs any such session.
        """
        if len(due) < 2:
            self._window = FEWEST
            return list(due)
        is_leased = Q(lease_until__gt=Now())
        work = ProtocolSession.objects.filter(Q(woken=True) | is_leased, finished_at=None, state="settling").aggregate(
            sessions=Count("id"), running=Count("id", filter=is_leased), polls=Count("id", filter=~Q(poll_at=None))
        )
        if work["sessions"]:
            self._window = max(FEWEST, self._window // 2)
        woken, polls = [each for each in due if each.woken], [each for each in due if not each.woken]
        room = max(self._window - work["sessions"], 0 if work["polls"] else 1)
        if not work["sessions"] and len(polls) > room:
            self._window = min(MOST, 2 * self._window)
        return [*woken[: 1 if work["running"] else MOST], *polls[:room]]
