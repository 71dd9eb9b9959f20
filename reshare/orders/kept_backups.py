"""The backups that operators keep while a move runs, and the time at which they are asked to destroy them.

That is after the new shares are stored. Until they state the destruction, this vertex confirms no such key's deletion.
"""

from datetime import UTC, datetime, timedelta
from typing import NamedTuple
from uuid import UUID

from django.db import transaction

from audit import services as audit
from audit.models import Decision
from keys import clock
from reshare.orders import queries
from reshare.orders.queries import KeptKey

KIND = "backups_destroyed"  # of the decision, whose subject is the move
GATHER = timedelta(minutes=1)  # the longest wait for the next key's new shares, so that one decision covers many keys


class Waiting(NamedTuple):
    """An open decision about a move's backups. After `until` it has expired, or this vertex votes to abort."""

    decision_id: UUID
    until: datetime

    def to_data(self) -> dict[str, str]:
        """Return this for the API."""
        return {"decision_id": str(self.decision_id), "until": f"{self.until.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}"}


def replaced_keys(move_id: UUID) -> list[KeptKey]:
    """Return a move's keys whose backups operators can now do without."""
    return [key for key in queries.keys_with_kept_exports(move_id) if key.rid]


@transaction.atomic
def ask_operators(move_id: UUID) -> None:
    """Open, renew or withdraw the decision about a move's backups, according to the present state of its reshares.

    Further keys join a decision only until an operator has answered it. A rejected or expired one is not repeated.
    """
    queries.lock_move_later(move_id)
    keys = queries.keys_with_kept_exports(move_id)
    stored = {key.rid: key.stored_at for key in keys if key.rid and key.stored_at}
    decisions = Decision.objects.filter(kind=KIND, subject=str(move_id)).exclude(state=Decision.State.VOID)
    last = decisions.order_by("-created_at").first()
    asked = _reshares_in(last) if last is not None else set()
    waiting = last if last is not None and last.state == Decision.State.PROPOSED else None
    if not stored:
        if waiting is not None:
            audit.withdraw([waiting.id], asked_by=waiting.asked_by)
        return
    is_outdated = waiting is not None and not asked <= stored.keys()
    is_answered = waiting is not None and waiting.proposed_by is not None
    is_gathered = len(stored) == len(keys) or max(stored.values()) <= clock.now() - GATHER
    if is_outdated or (stored.keys() - asked and is_gathered and not is_answered):
        arguments = {"reshares": sorted(stored)}
        audit.request_decision(kind=KIND, subject=str(move_id), arguments=arguments, asked_by="system")


def review_decisions() -> None:
    """Bring the open decisions about backups up to date. A pause or a passed deadline outdates them."""
    for subject in Decision.objects.filter(kind=KIND, state=Decision.State.PROPOSED).values_list("subject", flat=True):
        ask_operators(UUID(subject))


def waiting_decision(move_id: UUID) -> Waiting | None:
    """Return the decision about a move's backups that operators can take now, or None."""
    if (decision := audit.open_proposal(kind=KIND, subject=str(move_id))) is None:
        return None
    asked = _reshares_in(decision)
    if not (keys := [key for key in replaced_keys(move_id) if key.rid in asked]):
        return None
    votes = (key.vote_ends for key in keys if key.vote_ends is not None)
    return Waiting(decision.id, min([decision.created_at + audit.PROPOSAL_LIFE, *votes]))


def asked_reshares() -> set[str]:
    """Return the attempts (`rid` in hex) whose deletions wait for an open decision about backups."""
    return set[str]().union(*map(_reshares_in, Decision.objects.filter(kind=KIND, state=Decision.State.PROPOSED)))


def _reshares_in(decision: Decision) -> set[str]:
    return {export["rid"] for export in decision.statement["exports"]}
