"""Celery tasks. Each may run twice. `keys.tasks` explains the unused imports."""

from uuid import UUID

from celery import shared_task

from keys.sessions.turns import run_protocol
from keys.shares.absences import destroy_returned_keys
from keys.shares.lost_rows import add_identity_keys
from reshare.backups.passes import backups_task, later_backups_task, sweep_task
from reshare.engine.executor import advance
from reshare.engine.missing_shares import check_share
from reshare.ledger.decisions import declare_stated
from reshare.ledger.kits import journal_kit_task
from reshare.models import Reshare
from reshare.protocol.attempts import missed_attempts_task
from reshare.services.check_waiting import check_waiting_task
from reshare.services.clean_up import clean_up_task
from reshare.services.delete_share import delete_task
from reshare.services.reconcile import reconcile, reconcile_lock
from reshare.services.recover_shares import recover_missing
from reshare.services.rescue_share import rescue_task
from reshare.services.restore_backup import agreed_task, restore_task
from vertex.liveness import compared, reconciled


@shared_task(name="protocol.reshare")
def reshare_task(session_id: str) -> None:
    """Run a reshare or refresh with `reshare.protocol.handler.ReshareHandler`, until it ends or has to wait."""
    run_protocol("reshare", session_id)


@shared_task(name="reshare.advance")
def advance_task(reshare_id: str) -> None:
    """Apply orders, receipts and time limits to this attempt, and to all others that replace the same shares.

    Do nothing until a restored database has caught up with the keystore. A sweep then wakes the attempt again.
    """
    row = Reshare.objects.select_related("identity").get(id=UUID(reshare_id))
    if row.gid is not None and compared(bytes(row.identity.public)):
        advance(bytes(row.identity.public), bytes(row.gid))


@shared_task(name="reshare.check_share")
def check_share_task(share_id: str) -> None:
    """Check a share that a protocol could not open, and tell the other holders if it is lost."""
    check_share(UUID(share_id))


@shared_task(name="reshare.declare")
def declare_task() -> None:
    declare_stated()


@shared_task(name="reshare.recover")
def recover_task() -> None:
    """Bring back the missing shares that the keystore has again, unless they had to be erased.

    `listen` queues this while there are any, and until the journal has the identity key of every share.
    """
    destroy_returned_keys()
    recover_missing()
    add_identity_keys()


@shared_task(name="reshare.reconcile")
def reconcile_task() -> None:
    """Compare database, keystore and journal. Until this has succeeded, workers only use compared keys.

    `listen` queues this task repeatedly. The lock keeps two runs from creating the same lost rows twice.
    """
    with reconcile_lock() as mine:
        if mine and not reconciled():
            reconcile()
