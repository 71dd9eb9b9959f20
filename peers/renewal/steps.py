"""The task that takes a renewal's next steps. Operators' orders start it, and `listen` repeats it until the end."""

from collections import defaultdict
from contextlib import suppress
from uuid import uuid4

import structlog
from celery import shared_task
from django.conf import settings
from django.db import transaction
from django.db.models import Exists, OuterRef, QuerySet
from django.utils import timezone

from audit import services as audit
from audit.holdings import standing
from audit.models import Holding
from keys.keygen.create import discard_unused
from keys.models import KeyShare, Renewal
from keys.shares.thefts import record_own_theft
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
    _record_thefts(renewal)
    discard_unused(progress.old_shares(renewal))  # a thief could take the seats of their parties
    try:
        _request_moves(renewal)
    except ApiError as error:  # the vertex is stopped, or the operator has too many open requests
        log.warning("renewal_moves_not_requested", error=error.message)
    _destroy_departed_parties(renewal)
    _end_if_finished(renewal)


def _own_thefts() -> QuerySet[Holding]:
    """Return the thefts of the party of each share in an outer query."""
    own = {"key_id": OuterRef("identity"), "party": OuterRef("identity__public")}
    return Holding.objects.filter(**own, kind=Holding.Kind.STOLEN)


def _record_thefts(renewal: Renewal) -> None:
    """Record the thefts of the shares that a restored database lacked at the switch, which has recorded the others."""
    unrecorded = progress.old_shares(renewal).filter(~Exists(_own_thefts()), state__in=KeyShare.LIVING)
    for share in unrecorded.select_related("identity").defer("sealed_share") if renewal.was_stolen else ():
        record_own_theft(share, actor=renewal.asked_by)


@transaction.atomic
@audit.recorded_last()
def _request_moves(renewal: Renewal) -> None:
    """Request one move for each quorum whose holders have all accepted the new card."""
    renewal = Renewal.objects.select_for_update().get(id=renewal.id)  # or two workers could request the same move
    due = [key.share for key in progress.remaining_keys(renewal, progress.silent_peers()) if key.stage == "due"]
    if renewal.ended_at is not None or not due:
        return
    blocked = requests.obstacles(due)
    shares = KeyShare.objects.filter(id__in=[share.id for share in due])
    stolen = set(shares.filter(Exists(_own_thefts().filter(gid=OuterRef("gid")))).values_list("id", flat=True))
    for was_stolen in (True, False):
        chosen = [share for share in due if share.id not in blocked and (share.id in stolen) == was_stolen]
        _store_moves(chosen, asked_by=renewal.asked_by, was_stolen=was_stolen)


def _store_moves(shares: list[KeyShare], *, asked_by: str, was_stolen: bool) -> None:
    members = Members.read()
    holders, groups = PartyHolders(members, shares), defaultdict[Quorums, list[KeyInPlan]](list)
    for share in shares:
        same = holders.change(share, holders.of(share)[0], share.threshold or 0, (), keeps_all=True)
        groups[same].append(key_in_plan(share))
    parts = requests.in_parts(groups)[:_MOVES_AT_ONCE]
    renews = {same: {"renews": True, "was_stolen": was_stolen} for same in groups}
    requests.store_plans(requests.Requester(asked_by), "move", members, parts, further=renews)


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
