"""The events for secrets that have changed on the host. Each process compares its own secrets when it starts.

An event names only the setting. For the comparison, the database holds a digest of each value. A worker's secrets
include passwords and PINs, so their digests depend on a key in the keystore's journal, without which nobody can test a
guess. `web` and `listen` can't open the keystore, so the digests of their tokens are salted and slow.

The master key has its own event, `keystore.rotated`.
"""

import hashlib
import hmac
import math
from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from secrets import token_bytes
from threading import Thread
from typing import Any
from uuid import UUID

import msgspec
from django.conf import settings
from django.db import connection, transaction
from django.db.models import Exists, OuterRef
from django.db.models.functions import Now

from audit import services as audit
from keys.models import KeyShare, SecretDigest, ShareExport
from keystore import JournalExists, keystore
from vertex.outages import despite_outages

BACKUP_KEY = "VERTEX_BACKUP_PUBLIC_KEY"
OF_PROCESS = {
    "web": ("VERTEX_ADMIN_TOKEN", "VERTEX_METRICS_TOKEN", "VERTEX_OIDC_SECRET"),
    "listen": ("VERTEX_SIEM_URL", "VERTEX_SIEM_HEADER"),
}
OF_WORKER = (
    *("DATABASE_URL", "REDIS_URL", "VERTEX_SECRET_KEY", "VERTEX_RELAY_API_KEY", "VERTEX_RELAY_ALLOWED"),
    *("VERTEX_MAIL_URL", "VERTEX_ETHEREUM_NODES", "VERTEX_PKCS11_PIN"),
    *("VERTEX_VAULT_TOKEN", "VERTEX_VAULT_ROLE_ID", "VERTEX_VAULT_SECRET_ID"),
)
_DIGEST_KEY = "secret-digests"  # the name of a record in the journal
Digest = Callable[[bytes, bytes], bytes]  # of a value and a salt


def check_worker_secrets() -> None:
    """Record the changes of a worker's secrets, and of the backup key."""
    key = _digest_key()
    _check(OF_WORKER, lambda value, salt: hmac.digest(key, salt + value, "sha256"))
    if settings.VERTEX_BACKUP_PUBLIC_KEY:  # turning backups off and on again must neither hide nor fake a new key
        _check([BACKUP_KEY], lambda value, salt: hashlib.sha256(salt + value).digest())


def check_secrets_of(process: str) -> None:
    """Record the changes of the secrets of `web` or `listen`."""
    _check(OF_PROCESS[process], lambda value, salt: hashlib.scrypt(value, salt=salt, n=2**14, r=8, p=1, dklen=32))


def on_process_started(process: str, **_: Any) -> None:
    """Run `check_secrets_of` in a thread, because the process must start even if the database is down."""

    def check() -> None:
        try:
            despite_outages(lambda: check_secrets_of(process), until=math.inf)
        finally:
            connection.close()

    if process in OF_PROCESS:
        Thread(target=check, name="secrets", daemon=True).start()


def without_current_backup(share_ids: Collection[UUID]) -> set[UUID]:
    """Return those of these shares that weren't backed up since the backup key was replaced, if it ever was."""
    replaced = SecretDigest.objects.filter(setting=BACKUP_KEY, changed_at__isnull=False).values("changed_at")
    since = ShareExport.objects.filter(share=OuterRef("pk"), kind="backup, encrypted", created_at__gt=replaced[:1])
    return set(KeyShare.objects.filter(Exists(replaced), ~Exists(since), id__in=share_ids).values_list("id", flat=True))


def _check(names: Iterable[str], digest_of: Digest) -> None:
    """Store each setting's digest. Record an event if it had another one."""
    for name in names:
        row, value = SecretDigest.objects.filter(setting=name).first(), _value(name)
        salt = token_bytes(16) if row is None else bytes(row.salt)
        digest = digest_of(value, salt) if value else b""
        if row is None:
            first = SecretDigest(setting=name, salt=salt, digest=digest)
            SecretDigest.objects.bulk_create([first], ignore_conflicts=True)
        elif digest != bytes(row.digest):
            _record_change(row, digest)


@transaction.atomic
def _record_change(row: SecretDigest, digest: bytes) -> None:
    """Record the event, unless a replica has just done so."""
    if SecretDigest.objects.filter(setting=row.setting, digest=row.digest).update(digest=digest, changed_at=Now()):
        change = "removed" if not digest else "replaced" if row.digest else "set"
        data = {"setting": row.setting, "change": change}
        audit.record(action="secret.changed", actor="system", subject=settings.VERTEX_NAME, data=data)


def _value(name: str) -> bytes:
    """Return a setting's value in this process, or no bytes if it isn't set."""
    if name == "DATABASE_URL":
        value = settings.DATABASES["default"].get("PASSWORD")
    else:
        value = getattr(settings, "SECRET_KEY" if name == "VERTEX_SECRET_KEY" else name)
    if isinstance(value, dict):
        value = sorted(value.items())
    return msgspec.json.encode(value) if value else b""


def _digest_key() -> bytes:
    journal = keystore().journal
    while (key := journal.read(_DIGEST_KEY)) is None:
        with suppress(JournalExists):
            journal.create(_DIGEST_KEY, token_bytes(32))
    return key
