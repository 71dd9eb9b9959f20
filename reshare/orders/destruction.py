"""The operators' statement that copies are destroyed. It is recorded here, whichever decision has made it.

From then on a backup no longer counts as protection. It leaves the ledger when a worker has signed the statement.
"""

from collections.abc import Iterable, Mapping
from uuid import UUID

from django.db import transaction
from django.db.models.functions import Now

from audit.models import Holding
from keys.shares.holdings import request_declarations
from reshare.orders import queries


def state_destroyed(rows: Iterable[Holding]) -> None:
    """Record the statement about these holdings of this vertex. The caller has locked them in its transaction."""
    if Holding.objects.filter(id__in=[row.id for row in rows]).update(stated_at=Now()):
        transaction.on_commit(request_declarations, robust=True)


def state_backups_destroyed(shown: Mapping[UUID, int]) -> None:
    """Record the statement about the backups of these shares. `shown` has the number of exports that operators saw.

    A share with more exports is skipped, because one holding stands for all its backups.
    """
    if shown and (backups := queries.lock_backups(shown)):
        now = {share.id: exports for share, _, exports, *_ in queries.shares_with_owner_and_exports(backups)}
        state_destroyed(row for share_id, row in backups.items() if now[share_id] <= shown[share_id])


@transaction.atomic
def record_earlier_statements() -> None:
    """Record the statements that are stored only with the approval of a move or a deletion."""
    state_backups_destroyed(queries.exports_stated_by_approvals())
