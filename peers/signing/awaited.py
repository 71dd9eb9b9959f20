"""The decisions for which peers wait: the letters that report their end, and their end when the peer stops waiting."""

from collections import defaultdict
from collections.abc import Collection
from uuid import UUID

from celery import shared_task
from django.db import transaction
from django.db.models.functions import Now

from audit import services as audit
from peers.letters.kinds import MAX_LISTED, Decided
from peers.letters.sending import send_if_possible
from peers.models import AwaitedDecision, Peer
from peers.signing import queries
from vertex.celery import enqueue

LONGEST_PAUSE = 600  # seconds between two letters about a decision, if the peer doesn't answer


@transaction.atomic
def settle(peer: Peer, decisions: Collection[UUID], *, is_receipt: bool = False) -> None:
    """Forget that a peer waits for these decisions. Unless it only `is_receipt` for their end, withdraw them."""
    if not is_receipt:
        audit.withdraw(decisions, asked_by=peer.actor)
    AwaitedDecision.objects.filter(peer=peer, decision__in=decisions).delete()


def sweep() -> None:
    """End the decisions whose requests have expired, and have workers report those that operators have made."""
    for awaited in AwaitedDecision.objects.filter(until__lt=Now()).select_related("peer")[:MAX_LISTED]:
        settle(awaited.peer, [awaited.decision])
    due = defaultdict(list)
    for peer, relay, decision in queries.take_due_notices(longest_pause=LONGEST_PAUSE):
        due[peer, relay].append(str(decision))
    for (peer, relay), decisions in due.items():
        for start in range(0, len(decisions), MAX_LISTED):
            enqueue(decided_task, peer, relay, decisions[start : start + MAX_LISTED])


@shared_task(name="peers.decided")
def decided_task(peer: str, _relay: str, decisions: list[str]) -> None:
    """Inform a peer through all relays that these decisions no longer wait. Queued tasks have `_relay`."""
    send_if_possible(peer, Decided(list(map(UUID, decisions))))
