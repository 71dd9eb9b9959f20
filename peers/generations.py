"""The work that follows when a key's share is superseded or becomes active. The periodic sweep repeats what is lost."""

from collections.abc import Collection
from typing import Any
from uuid import UUID

from celery import shared_task

from audit import services as audit
from audit.models import Decision
from keys.models import KeyShare, ProtocolSession
from keys.policies.call_decisions import CALLS, is_futile
from keys.shares.generations import present_share
from keys.signing.handler import RELEASED
from peers.plans.steps import step
from peers.signing import activation, requests
from peers.signing.holders import Holders
from peers.signing.planning import VARIANT, plan_share
from peers.signing.queries import shares_with_requests
from peers.signing.replies import end_room
from vertex.celery import enqueue_on_commit


def on_generation_changed(*, key_id: UUID, **_: Any) -> None:
    """Have a worker do that work after the commit, so that the reshare doesn't wait for it."""
    enqueue_on_commit(generation_changed_task, str(key_id))


@shared_task(name="peers.generation_changed")
def generation_changed_task(key_id: str) -> None:
    """Continue or end the requests and decisions about a key."""
    share = present_share(UUID(key_id))
    with requests.changing(share.id):  # wait for a call that has read the earlier state
        waiting = shares_with_requests(UUID(key_id))
    for share_id in waiting:
        plan_share(share_id)
    if waiting:
        _end_outdated_rooms(waiting)
    if share.state in KeyShare.SIGNING:
        if share.received_policies:
            for plan_id in share.planned.filter(done=False).values_list("plan", flat=True):
                step(plan_id)
        activation.send_news(share)
    if not share.is_incoming:
        withdraw_futile_decisions(share.user_id)


def _end_outdated_rooms(share_ids: Collection[UUID]) -> None:
    """End the attempts in which a superseded share can't release any more. They may wait for a leaver that is gone."""
    sessions = ProtocolSession.objects.filter(kind="sign", finished_at=None, params__variant=VARIANT)
    outdated = sessions.filter(share__in=share_ids, share__state__in=KeyShare.ENDED).exclude(round=RELEASED)
    for session in outdated.select_related("share"):
        end_room(session.share, session.room, session.relay, size=session.room_size or 0, reason="share_superseded")


def withdraw_futile_decisions(user_id: UUID | None = None) -> None:
    """End one user's or all open decisions about calls whose share is gone, or whose peer has left the key."""
    asked = Decision.objects.filter(state=Decision.State.PROPOSED, kind__in=[kind.name for kind in CALLS])
    columns = "id", "asked_by", "arguments__key_id", "arguments__action", "arguments__peer"
    rows = list((asked.filter(user_id=user_id) if user_id else asked).values_list(*columns))
    ended = KeyShare.objects.filter(state__in=KeyShare.ENDED).in_bulk({row[2] for row in rows})
    for decision, asked_by, share_id, action, peer in rows:
        share = ended.get(UUID(share_id))
        if share is not None and (is_futile(share, action) or (peer and _has_left(peer, share))):
            audit.withdraw([decision], asked_by=asked_by)


def _has_left(peer: str, old: KeyShare) -> bool:
    holders = Holders.of(present_share(old.identity_id))
    return holders.signs and peer not in holders.parties
