"""Catch-up jobs, which complete stored data that lacks records which a vertex now always writes.

They can't be migrations, because they need the keystore or take too long. A job runs until it records that it has
finished, so it must be safe to interrupt and repeat. It must not record that while anything is left that a later run
could still do, for example because a key is missing from the keystore.

The record is in the database, beside the job's results. A restored database that lacks the results therefore lacks the
record too.
"""

from enum import StrEnum

from keys.models import FinishedCatchUp


class Job(StrEnum):
    """A catch-up job. Its value is stored, so never change it. To run a job again everywhere, give it a new value."""

    #: Declare the backups and exports that have only a `ShareExport`.
    EXPORTS = "exports"
    #: Copy the statements that backups are destroyed from approvals to the ledger.
    STATEMENTS = "statements"
    #: Declare the imports that have only an event.
    IMPORTS = "imports"
    #: Record the holdings of ended reshares that the ledger doesn't reflect.
    OUTCOMES = "outcomes"
    #: Recover the shares that were marked as ended only because their data key was missing.
    ENDED_SHARES = "ended-shares"
    #: List the payments that have only events.
    PAYMENTS = "payments"
    #: Join those of these payments that are versions of one payment.
    SPEED_UPS = "speed-ups"
    #: Add the sealed identity key to the journal records of shares that lack it.
    IDENTITY_KEYS = "identity-keys"


# These jobs also complete the rows that a vertex rebuilds from its journal after a database restore.
AFTER_RESTORE = (Job.EXPORTS, Job.STATEMENTS, Job.IMPORTS, Job.OUTCOMES)


def is_finished(job: Job) -> bool:
    """Return whether a job has finished. Don't cache the result, because the database can be restored at any time."""
    return FinishedCatchUp.objects.filter(job=job).exists()


def record_finished(job: Job) -> None:
    """Record that a job has finished. Call this after its results are committed, or in their transaction."""
    FinishedCatchUp.objects.bulk_create([FinishedCatchUp(job=job)], ignore_conflicts=True)


def repeat_after_restore() -> None:
    """Have the jobs that a restored database needs run again, even if they had finished before its backup."""
    FinishedCatchUp.objects.filter(job__in=AFTER_RESTORE).delete()
