"""The change of the SIEM's cursor when `listen` starts with another URL, or with none."""

import structlog
from django.conf import settings
from django.db import transaction

from audit import siem
from audit.models import SiemCursor
from audit.services.events import record
from vertex.locks import database_lock

log = structlog.get_logger()


def adopt_siem() -> SiemCursor | None:
    """Return the cursor for this process's SIEM. For a new URL, it stands before the oldest event in the database.

    Without a SIEM, delete the cursor and return None. The end of an earlier SIEM is recorded as an event, because no
    operator has decided it. Only the active `listen` may call this.
    """
    former, destination = SiemCursor.objects.first(), siem.destination()
    if destination == (former.destination if former else ""):
        return former
    # Without the lock, a sealing could delete events after the new SIEM has got earlier ones.
    with database_lock(siem.SEAL_LOCK), transaction.atomic():
        if former is not None:
            data = {"sent_until": former.seq, "replaced": bool(destination)}
            SiemCursor.objects.all().delete()
            record(action="siem.removed", actor="system", subject=settings.VERTEX_NAME, data=data)
            log.warning("siem_removed", **data)
        if not destination:
            return None
        log.info("siem_adopted")
        return SiemCursor.objects.create(id=SiemCursor.ONLY, destination=destination)
