"""The recovery of shares that were recorded as gone, but that the keystore can open again.

Such a share comes back suspended, as after a restore, because the keystore may have been repaired from an older copy.
Operators then decide whether it may act again. A share whose destruction was deliberate never comes back.
"""

import base64
from collections.abc import Collection
from contextlib import suppress

from django.db import transaction
from django.db.models import Exists, OuterRef, QuerySet, TextField
from django.db.models.functions import Cast

from audit import services as audit
from audit.models import Event
from keys import catch_up
from keys.catch_up import Job
from keys.models import Erasure, KeyShare, Receipt
from keys.receipts import signed
from keys.shares.storage import ShareUnusable, journal_entry, share_open
from keystore import keystore
from reshare.engine.executor import advance
from reshare.engine.lock import exclusively
from reshare.engine.missing_shares import is_given_up
from reshare.evidence import acceptor_record
from reshare.models import Reshare, ShareReport
from reshare.orders import sharing_orders
from reshare.possession.messages import ShareState
from reshare.possession.reports import check_own, record_own

State = KeyShare.State
_AT_ONCE = 100
_NOT_ABANDONED = (*Reshare.OPEN, Reshare.State.COMPLETE, Reshare.State.CLEAN)


def recoverable_shares() -> QuerySet[KeyShare]:
    """Return this vertex's shares that are suspended as missing, or that it has reported as missing."""
    suspended = KeyShare.objects.exclude(suspended="").filter(suspended=KeyShare.MISSING)
    reports = ShareReport.objects.filter(state=ShareState.MISSING)
    own = reports.filter(gid=OuterRef("gid"), party=OuterRef("identity__public"))
    reported = KeyShare.objects.filter(Exists(own), gid__in=reports.values("gid"))
    ids = suspended.values("id").union(reported.values("id"))
    return KeyShare.objects.filter(id__in=ids, state__in=KeyShare.LIVING)


def recover_missing() -> None:
    """Bring back the missing shares that open again, and tell their other holders. Each call tries a random sample."""
    for share in recoverable_shares().select_related("identity").order_by("?")[:_AT_ONCE]:
        if share.is_missing and keystore().keys.exists(str(share.data_key)):
            _recover(share, was=share.state)
            share.refresh_from_db(fields=["suspended"])
        record_own(share, check_own(share))


def recover_ended(in_journal: Collection[str]) -> None:
    """Bring back the shares that are marked as erased or discarded only because their data key seemed missing.

    `in_journal` names the shares that the journal has, as `<identity>/<gid>` in hex. This catch-up job is not finished
    while such a share is left, because a repaired keystore may still bring it back.
    """
    if catch_up.is_finished(Job.ENDED_SHARES):
        return
    for share in _ended_without_cause().select_related("identity"):
        name = f"{bytes(share.identity.public).hex()}/{bytes(share.gid or b'').hex()}"
        if name in in_journal and (entry := journal_entry(share)) is not None:
            was, share.state = share.state, State.ACTIVE if share.activated_at else State.QUARANTINED
            share.data_key, share.sealed_share = entry["data_key"], base64.b64decode(entry["sealed"])
            _recover(share, was=was)
    if not _ended_without_cause().exists():
        catch_up.record_finished(Job.ENDED_SHARES)


def _ended_without_cause() -> QuerySet[KeyShare]:
    """Return the ended shares for which no receipt, other record or event shows that they were meant to end."""
    receipts = Receipt.objects.filter(party=OuterRef("identity__public"))
    rids = Reshare.objects.filter(new_share=OuterRef(OuterRef("id"))).values("rid")
    causes = (
        Erasure.objects.filter(share_id=OuterRef("id")),
        receipts.filter(kind=signed.DELETED, gid=OuterRef("gid")),
        receipts.filter(kind=signed.FAILED, subject__in=rids),
        Reshare.objects.filter(new_share=OuterRef("id")).exclude(state__in=_NOT_ABANDONED),
        Reshare.objects.filter(gid=OuterRef("gid"), completed_at__isnull=False),
        Event.objects.filter(action="share.deletion_asked", subject=Cast(OuterRef("id"), TextField())),
    )
    ended = KeyShare.objects.filter(state__in=(State.ERASED, State.DISCARDED), gid__isnull=False, erasure={})
    return ended.filter(*(~Exists(cause) for cause in causes))


def _recover(share: KeyShare, *, was: str) -> None:
    """Store `share` as restored if it opens. `was` is the state that its row must still have."""
    party, gid = bytes(share.identity.public), bytes(share.gid or b"")
    with suppress(ShareUnusable), exclusively(party, gid):
        share_open(share, keystore().uncached_keys())
        if not is_given_up(share):
            sharing_orders.withdraw_restore_agreement(party, gid)
            record = acceptor_record.read(party, gid)
            acceptor_record.replace(party, gid, expected=record, record=record._replace(restored=True))
            _record_found(share, was=was)
    for replaced in Reshare.objects.filter(new_share=share).values_list("gid", flat=True):
        advance(party, bytes(replaced or b""))  # its reshare may have completed meanwhile


@transaction.atomic
def _record_found(share: KeyShare, *, was: str) -> None:
    material = {"state": share.state, "sealed_share": share.sealed_share, "data_key": share.data_key, "erased_at": None}
    unrecovered = KeyShare.objects.filter(id=share.id, state=was, suspended=share.suspended)
    if unrecovered.update(**material, suspended=KeyShare.RESTORED):
        audit.record(action="share.found", actor="system", subject=str(share.id), data={"was": was})
