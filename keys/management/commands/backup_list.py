"""`vertex backup_list`: print the list of current shares for `vertex kit check-directory`.

The command opens the keystore, so it must run where workers run.
"""

from typing import Any

import msgspec
from django.conf import settings
from django.core.management.base import BaseCommand

from keys import clock
from keys.models import KeyShare
from keys.selectors import public_key_hex
from keys.shares.storage import ShareUnusable, share_open
from vertex.kits.backup_list import BackupList, ListedShare, fingerprint_of


class Command(BaseCommand):
    help = "Print the list of this vertex's current shares, without secrets, for `vertex kit check-directory --list`."

    def handle(self, *args: Any, **options: Any) -> None:
        shares = KeyShare.objects.filter(state__in=KeyShare.SIGNING).select_related("identity").order_by("created_at")
        listed = BackupList("vertex-backup-list/1", settings.VERTEX_NAME, clock.now(), list(map(_listed, shares)))
        self.stdout.write(msgspec.json.format(msgspec.json.encode(listed)).decode())


def _listed(share: KeyShare) -> ListedShare:
    try:
        fingerprint = fingerprint_of(share_open(share))
    except ShareUnusable:
        fingerprint = None
    public_key, gid = public_key_hex(share.scheme, share.public_key) or "", bytes(share.gid or b"").hex()
    return ListedShare(share.title, public_key, share.generation, gid, bytes(share.identity.public).hex(), fingerprint)
