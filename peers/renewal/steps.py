"""The task that takes a renewal's next steps. Operators' orders start it, and `listen` repeats it until the end."""

from collections import defaultdict
from contextlib import suppress
from uuid import uuid4

import structlog
from celery import shared_task
from django.conf import settings
from django.db import transaction
from django.db.models import Exists, OuterRef
from django.utils import timezone

from audit import services as audit
from audit.holdings import standing
from audit.models import Holding
from keys.keygen.create import discard_unused
from keys.models import KeyShare, Renewal
from peers.letters.sending import send_if_possible
from peers.parties.exchange import question_for
from peers.plans import requests
from peers.plans.content import KeyInPlan
from peers.plans.members import Members
from peers.plans.quorums import PartyHolders, Quorums
from peers.plans.storing import key_in_plan
from peers.renewal import progress
from peers.renewal.switching import prepare_and_switch
from reshare.services.decommission import decommission
from vertex.celery import enqueue
from vertex.errors import ApiError
from vertex.liveness import reconciled

log = structlog.get_logger()
_MOVES_AT_ONCE = 20  # the others follow in later runs, so that the operator's limit of open requests isn't exceeded
_DESTROYED_AT_ONCE = 50


def request_steps() -> None:
    """Have a worker continue an unfinished renewal, unless it only waits for its approval."""
    unfinished = Renewal.objects.filter(ended_at=None).exclude(card__isnull=False, approved_at=None)
    if unfinished.exists():
        enqueue(renewal_task, expires=60)


@shared_task(name="peers.renewal")
def renewal_task() -> None:
    """Do all that a renewal can do now."""
    if not reconciled():
        return
    prepare_and_switch()
    if (renewal := progress.running_renewal()) is None:
        return
    silent = progress.silent_peers()
    for name in silent:  # a peer without common keys has no other reason to write
        send_if_possible(name, question_for(uuid4(), {}))
    discard_unused(progress.old_shares(renewal))  # a thief could take the seats of their parties
    try:
        _request_moves(renewal)
    except ApiError as error:  # the vertex is stopped, or the operator has too many open requests or lost the role
        log.warning("renewal_moves_not_requested", error=error.message)
    _destroy_departed_parties(renewal)
    _end_if_finished(renewal)


@transaction.atomic
@audit.recorded_last()
def _request_moves(renewal: Renewal) -> None:
    """Request one move for each quorum whose holders have all accepted the new card."""
    renewal = Renewal.objects.select_for_update().get(id=renewal.id)  # or two workers could request the same move
    due = [key.share for key in progress.remaining_keys(renewal, progress.silent_peers()) if key.stage == "due"]
    if renewal.ended_at is not None or not due:
        return
    members, blocked = Members.read(), requests.obstacles(due)
    holders, groups = PartyHolders(members, due), defaultdict[Quorums, list[KeyInPlan]](list)
    for share in (share for share in due if share.id not in blocked):
        same = holders.change(share, holders.of(share)[0], share.threshold or 0, (), keeps_all=True)
        groups[same].append(key_in_plan(share))
    parts = requests.in_parts(groups)[:_MOVES_AT_ONCE]
    renews = {same: {"renews": True, "was_stolen": renewal.was_stolen} for same in groups}
    requests.store_plans(requests.Requester(renewal.asked_by), "move", members, parts, further=renews)


def _destroy_departed_parties(renewal: Renewal) -> None:
    """Destroy the identity keys that nobody needs any more. A party signs the end of its share in the ledger too."""
    listed = standing().filter(key_id=OuterRef("id"), party=OuterRef("public"), kind=Holding.Kind.SHARE)
    parties = progress.departed_parties(renewal).filter(~Exists(listed)).order_by("?")[:_DESTROYED_AT_ONCE]
    for share in KeyShare.objects.filter(identity__in=list(parties)).order_by("identity").distinct("identity"):
        with suppress(ApiError):  # a receipt may still be needed
            decommission(key_id=share.id, actor="system")


@transaction.atomic
def _end_if_finished(renewal: Renewal) -> None:
    has_shares = progress.old_shares(renewal).exclude(state__in=(KeyShare.State.ERASED, KeyShare.State.DISCARDED))
    if has_shares.exists() or progress.departed_parties(renewal).exists() or progress.silent_peers():
        return
    if Renewal.objects.filter(id=renewal.id, ended_at=None).update(ended_at=timezone.now()):
        audit.record(action="renewal.ended", actor="system", subject=settings.VERTEX_NAME, data={})
