"""The time for which an operator's answer about a call counts."""

from datetime import UTC, datetime, timedelta

from django.conf import settings

from audit import services as audit
from audit.models import Decision
from keys import clock

RESHARE_LIFE = timedelta(days=7)  # of a reshare's approval, which must last until all other companies have given theirs


def longest_wait() -> timedelta:
    """Return how long a call can wait for its decision and then use the approval, which gets at least a day."""
    return audit.PROPOSAL_LIFE + max(timedelta(days=1), timedelta(seconds=settings.VERTEX_APPROVAL_LIFE))


def is_in_force(decision: Decision) -> bool:
    """Return whether the approval or rejection of a call still counts.

    Both count for `VERTEX_APPROVAL_LIFE`. An approval also counts until the `not_after` that its operator was shown.
    That of a reshare counts for `RESHARE_LIFE`.
    """
    if decision.decided_at is None:
        return False
    if (decision.kind, decision.state) == ("reshare", Decision.State.TAKEN):
        return clock.now() <= decision.decided_at + RESHARE_LIFE
    ends = decision.decided_at + timedelta(seconds=settings.VERTEX_APPROVAL_LIFE)
    if decision.state == Decision.State.TAKEN and "not_after" in decision.arguments:
        ends = max(ends, datetime.fromtimestamp(decision.arguments["not_after"], UTC))
    return clock.now() <= ends
