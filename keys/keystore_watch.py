"""A worker's regular check of its keystore. The result is in Redis, because `web` can't open the keystore."""

import threading
import time
from contextlib import suppress
from typing import Any

import redis
import structlog
from celery.signals import worker_ready

from keystore import keystore
from keystore.vault import VaultKeystore
from vertex import liveness

log = structlog.get_logger()
CHECK_EVERY = 10.0  # seconds
_NO_KEY = "0" * 32  # a keystore reports a missing key only after it has found its own mark


def check_keystore(*, failed_before: bool) -> bool:
    """Return whether the keystore answers, and record a fault or its end for `/health/ready` and `doctor`."""
    fault = _fault() and _fault()  # a token's lost session heals at the second call
    if fault and not failed_before:
        log.error("keystore_fails", error=fault)
    if fault or failed_before:  # otherwise keep the fault of another worker
        with suppress(redis.RedisError):
            liveness.set_keystore_fault(fault)
    return not fault


def _fault() -> str:
    try:
        store = keystore()
        store.keys.exists(_NO_KEY)
        if isinstance(store, VaultKeystore):
            store.check()
    except Exception as error:  # no error may end the checks
        return str(error) or type(error).__name__
    return ""


@worker_ready.connect
def watch_keystore(**kwargs: Any) -> None:
    """Start a daemon thread that checks the keystore until the worker ends."""

    def run() -> None:
        works = True
        while True:
            time.sleep(CHECK_EVERY)
            works = check_keystore(failed_before=not works)

    threading.Thread(target=run, name="keystore-watch", daemon=True).start()
