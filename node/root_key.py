"""A worker's thread that checks and rotates the root key in a TPM."""

import time
from contextlib import suppress

import structlog
from django.conf import settings
from django.db import connections

from keys.erasures import snapshots
from keystore.base import KeystoreError, RootKeyError
from reshare.ledger.unrecoverable import unrecoverable_shares

log = structlog.get_logger()
CHECK_EVERY = 60.0  # seconds
RETRY_AFTER = 300.0  # seconds; longer, because an attempt to rotate may read every data key
SEARCH_EVERY = 600.0  # seconds between searches for unrecoverable shares, which read the ledgers of all keys


class RootKeyWatch:
    """The regular work on the root key. The TPM is checked at each step, even while a failed rotation must wait."""

    def __init__(self) -> None:
        self._retry_at = self._search_at = 0.0

    def run(self) -> None:
        """Take steps until the process ends. Without a TPM, one is enough."""
        while settings.VERTEX_KEYSTORE_KIND == "files":
            try:
                if self.step() and not settings.VERTEX_TPM:
                    return
            except Exception:
                log.exception("root_key_not_rotated")
            finally:
                connections.close_all()
            time.sleep(min(CHECK_EVERY, settings.VERTEX_ROTATE_ROOT_KEY_EVERY))

    def step(self) -> bool:
        """Do the work that is due now. Return False if a failed rotation is still waiting for its retry."""
        try:
            snapshots.check_root_key()
        except RootKeyError:
            with suppress(KeystoreError):  # if only the previous key is lost, finishing the rotation repairs that
                if snapshots.file_keystore().root.state().previous:
                    snapshots.advance(may_begin=False)
            raise
        may_begin = self._check_recovery()
        if time.monotonic() < self._retry_at:
            return False
        try:
            snapshots.advance(may_begin=may_begin)
        except Exception:
            self._retry_at = time.monotonic() + min(RETRY_AFTER, settings.VERTEX_ROTATE_ROOT_KEY_EVERY)
            raise
        return True

    def _check_recovery(self) -> bool:
        """Update the alarm about unrecoverable shares. Return True only if a search has just found none."""
        state = snapshots.file_keystore().root.state()
        if not state.is_on:
            snapshots.set_unrecoverable_share("")
            return False
        if time.monotonic() < self._search_at and not snapshots.is_due(state) and not snapshots.unrecoverable_share():
            return False
        share = next(unrecoverable_shares(), None)
        snapshots.set_unrecoverable_share(str(share.id) if share else "")
        self._search_at = time.monotonic() + SEARCH_EVERY
        return share is None
