"""A worker's regular checks of its keystore. The results are in Redis, because `web` can't open the keystore.

The check uses a record, because creating a key every minute would wear out an HSM. Only `doctor` detects a full one.
"""

import threading
from contextlib import suppress
from itertools import count
from typing import Any

import redis
import structlog
from celery.signals import worker_ready

from keystore import keystore
from keystore.vault import VaultKeystore
from vertex import contacts, liveness, shutdown
from vertex.background_check import BackgroundCheck
from vertex.celery import holds_shares

log = structlog.get_logger()
CHECK_EVERY = 10.0  # seconds
WRITE_EVERY = 6  # number of checks after which a write is tried again, unless the last one has failed
PATIENCE = 20.0  # seconds after which a keystore that hangs counts as failed
_NO_KEY = "0" * 32  # a keystore reports a missing key only after it has found its own mark


def _read() -> None:
    store = keystore()
    store.keys.exists(_NO_KEY)
    if isinstance(store, VaultKeystore):
        store.check()


_CHECKS: dict[liveness.KeystoreFault, BackgroundCheck] = {
    "fault": BackgroundCheck(_read, PATIENCE),
    "write-fault": BackgroundCheck(lambda: keystore().check_writable(), PATIENCE),
}


def check_keystore(*, failed_before: bool) -> bool:
    """Return whether the keystore answers, and record a fault or its end for `/health/ready` and `doctor`."""
    return _check("fault", "keystore_fails", failed_before=failed_before)


def check_writes(*, failed_before: bool) -> bool:
    """Return whether the keystore accepts a write, and record a fault or its end for the metrics and `doctor`.

    Signatures need no write, so such a fault leaves the vertex ready.
    """
    return _check("write-fault", "keystore_not_writable", failed_before=failed_before)


def _check(kind: liveness.KeystoreFault, event: str, *, failed_before: bool) -> bool:
    check = _CHECKS[kind]
    # Try twice, because a token's lost session heals at the second call, and two workers' writes can collide.
    error = check.start().error() and check.start().error()
    fault = (str(error) or type(error).__name__) if error else ""
    if fault and not failed_before:
        log.error(event, error=fault)
    if fault or failed_before:  # otherwise keep the fault of another worker
        with suppress(redis.RedisError):
            liveness.set_keystore_fault(fault, kind)
    return not fault


@worker_ready.connect
def watch_keystore(**kwargs: Any) -> None:
    """Start a daemon thread that checks the keystore until the worker ends."""
    if not holds_shares():
        return
    ended = threading.Event()

    def run() -> None:
        works = writes = True
        for number in count():
            if works:  # a worker has also checked its keystore when it started
                contacts.record(contacts.KEYSTORE, every=CHECK_EVERY)
            if ended.wait(CHECK_EVERY):
                return
            works = check_keystore(failed_before=not works)
            if works and (number % WRITE_EVERY == 0 or not writes):
                writes = check_writes(failed_before=not writes)

    def join() -> None:
        ended.set()
        thread.join()  # a check may be logging in to an HSM again, which must not be interrupted

    thread = threading.Thread(target=run, name="keystore-watch", daemon=True)
    thread.start()
    shutdown.wait_for(join)
