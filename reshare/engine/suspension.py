"""The suspension of a share whose party may have signed receipts that the journal lacks (lifecycle.md, step 8).

Two acceptor records concern a share: that of its own generation, and that of the generation from which it was dealt.
Either can suspend it. Only an agreement of operators lifts the suspension.
"""

from collections.abc import Iterator

import structlog
from django.db import transaction

from audit import services as audit
from keys.models import KeyShare
from reshare.engine.snapshot import Snapshot, take_snapshots
from reshare.models import Reshare, SharingOrder
from reshare.orders import sharing_orders
from reshare.rule.view import View

log = structlog.get_logger()


def update_suspension(snapshot: Snapshot) -> None:
    """Suspend or release a generation's old share and the new shares of its attempts."""
    view = snapshot.view
    is_unagreed = view.acceptor.restored and sharing_orders.restore_agreement(view) is None
    for share in (snapshot.old_share, *(row.new_share for row in snapshot.rows.values())):
        if share is not None and (share.suspended == KeyShare.RESTORED or is_unagreed):
            _decide(share, view.me)


@transaction.atomic
def _decide(seen: KeyShare, party: bytes) -> None:
    """Decide by the first of a share's generations that has an agreement or a restored record.

    Everything is read again under the share's lock, because the workers of both generations may run this at once.
    """
    share = KeyShare.objects.select_for_update(no_key=True).only("gid", "state", "suspended").get(id=seen.id)
    for view in _generations(share, party):
        if (agreement := sharing_orders.restore_agreement(view)) is not None:
            _lift_suspension(share, agreement)
            return
        if view.acceptor.restored:
            _suspend(share)
            return


def _generations(share: KeyShare, party: bytes) -> Iterator[View]:
    """Yield the view of a share's own generation, and then that of the generation from which it was dealt."""
    dealt_from = Reshare.objects.filter(new_share=share).order_by("-created_at").values_list("gid", flat=True)
    for gid in (share.gid, *dealt_from):
        if gid is not None:
            yield take_snapshots([(party, bytes(gid))])[0].view


def _suspend(share: KeyShare) -> None:
    if not share.suspended and share.state in KeyShare.LIVING:
        KeyShare.objects.filter(id=share.id).update(suspended=KeyShare.RESTORED)
        log.error("keystore_restored", key=str(share.id))
        audit.record(action="share.suspended", actor="system", subject=str(share.id), data={"why": KeyShare.RESTORED})


def _lift_suspension(share: KeyShare, agreement: SharingOrder) -> None:
    if share.suspended == KeyShare.RESTORED:
        KeyShare.objects.filter(id=share.id).update(suspended="")
        data = {"why": KeyShare.RESTORED, "agreed_by": agreement.actor}
        audit.record(action="share.suspension_lifted", actor="system", subject=str(share.id), data=data)
