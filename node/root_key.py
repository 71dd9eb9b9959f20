"""A worker's thread that checks and rotates the root key in a TPM."""

import time

import structlog
from django.conf import settings
from django.db import connections

from keys.erasures import snapshots

log = structlog.get_logger()
CHECK_EVERY = 60.0  # seconds
RETRY_AFTER = 300.0  # seconds; longer, because an attempt to rotate may read every data key


class RootKeyWatch:
    """The regular work on the root key. The TPM is checked at each step, even while a failed rotation must wait."""

    def __init__(self) -> None:
        self._retry_at = 0.0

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
        snapshots.check_root_key()
        if time.monotonic() < self._retry_at:
            return False
        try:
            snapshots.advance()
        except Exception:
            self._retry_at = time.monotonic() + min(RETRY_AFTER, settings.VERTEX_ROTATE_ROOT_KEY_EVERY)
            raise
        return True
