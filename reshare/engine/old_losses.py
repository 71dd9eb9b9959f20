"""The reports about lost old shares that a party posts to the rooms of its attempts.

Letters carry them too, but only between peers. The new holders need them, because they must keep their shares while the
old quorum is short.
"""

from reshare.engine.snapshot import Snapshot, check_old_share
from reshare.models import ShareReport
from reshare.orders.wake import wake_worker
from reshare.possession import reports
from reshare.possession.old_quorum import old_quorum
from reshare.rule.types import HolderStatus
from reshare.rule.view import completed


def report_old_losses(snapshot: Snapshot, *, is_asked: bool) -> None:
    """Record a change of this party's old share, and add all holders' reports to `snapshot.messages`.

    With `is_asked`, somebody is about to rely on this party's response, so it reads its old share back.
    """
    view, share, status = snapshot.view, snapshot.old_share, snapshot.old_check
    if completed(view):
        return
    was_missing = any(loss.here and loss.since for each in snapshot.old_quorums.values() for loss in each.losses)
    if status is None and (is_asked or was_missing):
        status = check_old_share(view, share)
    if status != HolderStatus.LOST and not snapshot.old_quorums:
        return
    reports.apply_withdrawals(view.gid)
    known = ShareReport.objects.filter(gid=view.gid)
    is_reported = known.filter(party=view.me, state="missing").exists()
    has_changed = status == (HolderStatus.PROVED if is_reported else HolderStatus.LOST)
    has_news = has_changed and share is not None and status is not None and reports.record_own(share, status)
    # The others' reports are passed on too, because a holder that has lost a share may not stay to repeat its own.
    messages = [bytes(message) for message in known.values_list("message", flat=True) if message]
    for rid, row in snapshot.rows.items():
        if has_changed:
            snapshot.old_quorums[rid] = old_quorum(row, snapshot.signed, own=status)
        snapshot.messages[rid] = [*messages, *snapshot.messages.get(rid, ())]
        if has_news and row.session_id is not None:
            wake_worker(row)
