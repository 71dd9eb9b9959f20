"""Shares whose data key has left the keystore.

Unless the journal shows that this was deliberate, such a share is only suspended as missing. It keeps its state and its
ciphertext, so that `reshare.services.recover_shares` can bring it back.
"""

from collections.abc import Iterable
from uuid import UUID

import structlog
from django.db import transaction
from django.utils import timezone

from audit import services as audit
from audit.declarations import KEY_FOUND
from keys.models import KeyShare
from keys.shares.absences import record_finding
from keys.shares.copies import list_absent
from keys.shares.erasure import material_destroy, material_refs, share_key_exists
from keys.shares.storage import journal_entry
from keystore import keystore
from reshare.evidence import acceptor_record
from reshare.possession.reports import check_own, record_own
from reshare.rule.types import HolderStatus

log = structlog.get_logger()
State = KeyShare.State


def record_missing(suspects: Iterable[KeyShare]) -> None:
    """Record those of these shares as missing whose data key the authoritative keystore lacks too."""
    shares = [share for share in suspects if share.state in KeyShare.LIVING and not share.is_missing]
    existing = set(keystore().uncached_keys().list()) if shares else set()
    for share in shares:
        entry = journal_entry(share)  # a restored database may name an older key
        if existing.isdisjoint({share.data_key, entry and entry["data_key"]}) and not is_given_up(share):
            _record_missing(share)
            record_own(share, HolderStatus.LOST)


def check_share(share_id: UUID) -> None:
    """Read a living share back, and record it as missing or damaged if it doesn't open."""
    share = KeyShare.objects.filter(id=share_id, state__in=KeyShare.LIVING).select_related("identity").first()
    if share is not None and check_own(share) == HolderStatus.LOST and not is_given_up(share):
        record_missing([share])
        record_own(share, HolderStatus.LOST)


def record_erased(suspects: Iterable[KeyShare]) -> None:
    """Mark those of these shares as erased that the journal has given up, and whose data key is gone.

    Either they were erased before the database was restored, or their key went missing before it could be destroyed.
    """
    for share in suspects:
        if is_given_up(share) and not share_key_exists(share):
            is_absent = record_finding(share, share.data_key, material_refs(share))
            material_destroy(share)  # an interrupted erasure leaves the pairs' keys and the journal's record
            _record_erased(share, is_absent=is_absent)


def is_given_up(share: KeyShare) -> bool:
    """Return whether the journal has the decision to erase this share."""
    record = acceptor_record.read(bytes(share.identity.public), bytes(share.gid or b""))
    return record.accepted is not None or record.deleted


@transaction.atomic
def _record_missing(share: KeyShare) -> None:
    unmarked = KeyShare.objects.filter(id=share.id, state__in=KeyShare.LIVING).exclude(suspended=KeyShare.MISSING)
    if unmarked.update(suspended=KeyShare.MISSING):
        share.suspended = KeyShare.MISSING
        log.error("share_missing", key=str(share.id))
        audit.record(action="share.key_missing", actor="system", subject=str(share.id), data={"was": share.state})


@transaction.atomic
def _record_erased(share: KeyShare, *, is_absent: bool) -> None:
    state = State.ERASED if share.state in KeyShare.SIGNING else State.DISCARDED
    KeyShare.objects.filter(id=share.id).update(state=state, sealed_share=None, data_key=None, erased_at=timezone.now())
    if is_absent:
        KeyShare.objects.filter(id=share.id).update(erasure={KEY_FOUND: False})
        list_absent(share)
    audit.record(action="share.key_missing", actor="system", subject=str(share.id), data={"was": share.state})
