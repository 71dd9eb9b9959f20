"""The epochs of this vertex's workers: those of the keystore's directory, or with Vault those of the database."""

import time
from contextlib import suppress
from functools import cache

import psycopg
from django.conf import settings
from django.db import connection
from django.db.models import Max

from keys.erasures import queries
from keys.models import Erasure
from keystore.epochs import Epochs
from keystore.opening import directory_epochs
from vertex import contacts, liveness
from vertex.postgres.prepared import Connection
from vertex.queries import check_writable_on

# What operators must do while `liveness.has_old_worker`, because the others can't see that worker's lock.
STOP_OLD_WORKER = "A worker whose keystore directory was replaced is still running. Stop it."


class DatabaseEpochs:
    """The epochs of workers that share no directory. The methods are those of `keystore.epochs.Epochs`.

    Each worker holds an advisory lock. That is weaker evidence, because a worker can outlive its connection, and
    because commands take no lock. So each worker also reports its epoch through Redis.
    """

    def __init__(self) -> None:
        self.own = self.current()
        contacts.record_epoch(self.own)
        self._connect()

    def _connect(self) -> None:
        database = Connection.connect(**connection.libpq_parameters(), autocommit=True)  # type: ignore[attr-defined]
        queries.hold_epoch_on(database, self.own)
        self._connection, self._connected_at = database, time.monotonic()

    def keep_lock(self) -> None:
        """Take the lock again if its connection was lost."""
        with suppress(psycopg.Error):
            return check_writable_on(self._connection)
        self._connection.close()
        return self._connect()

    def current(self) -> int:
        return Erasure.objects.aggregate(epoch=Max("epoch"))["epoch"] or 0

    def begin(self, epoch: int) -> None:
        """Do nothing, because an epoch begins when it is stored in its erasures."""

    def is_held_from(self, epoch: int) -> bool:
        return any(held >= epoch for held in queries.held_epochs())

    def is_held_before(self, epoch: int) -> bool:
        self.keep_lock()
        # After a restart of the database, the other workers need some time to take their locks again.
        is_too_early = time.monotonic() - self._connected_at < liveness.ALIVE_FOR
        reported = [report.epoch for report in contacts.reports() if report.process == "worker"]
        return is_too_early or any(held < epoch for held in (*queries.held_epochs(), *reported))


_database_epochs = cache(DatabaseEpochs)


def worker_epochs() -> Epochs | DatabaseEpochs:
    """Return the epochs. A worker must call this before it reads any secret."""
    return _database_epochs() if settings.VERTEX_KEYSTORE_KIND == "vault" else directory_epochs()
