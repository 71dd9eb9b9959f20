"""``vertex keystore_check`` checks that the keystore opens, works and belongs to the database.

The command creates a key and a journal record for the test, and deletes both. It changes nothing else.
"""

from typing import Any

from django.conf import settings
from django.core.management.base import BaseCommand, CommandError, CommandParser

from keys.models import BoxKey, KeyShare, Node, PairState, PartyIdentity, ProtocolSession, Renewal
from keys.vertex_identity import known_node
from keystore import Keystore, KeystoreError, keystore
from keystore.files import FileKeystore
from keystore.master_keys import has_other_master_key
from keystore.root_keys import State

_HOLDERS = (KeyShare, PairState, PartyIdentity, ProtocolSession, Node, Renewal, BoxKey)
_LONGEST_NAME = f"check-name/{'0' * 64}/{'0' * 64}"  # as long as a completion certificate's


class Command(BaseCommand):
    help = (
        "Check the keystore by creating, using and destroying a test key, writing to the journal, and comparing the "
        "keystore's keys and id with the database."
    )

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--quick", action="store_true", help="skip checking which master key encrypts each record")

    def handle(self, *args: Any, **options: Any) -> None:
        try:
            store = keystore()
            known_node()
            _check_keys(store)
            _check_journal(store)
            before = _referenced_keys()
            present, records = set(store.keys.list()), len(store.journal.list(""))
            stale = [] if options["quick"] else store.stale()
            state = store.root.state() if isinstance(store, FileKeystore) else State()
        except KeystoreError as error:
            raise CommandError(str(error)) from error
        after = _referenced_keys()  # read twice, because sessions may create or destroy keys during the check
        lost = (before & after) - present
        for ref in sorted(lost):
            self.stdout.write(f"row without its key (erased): {ref}")
        for ref in sorted(present - before - after):
            self.stdout.write(f"key without a row (a restored database, or a session that died early): {ref}")
        if state.is_on:
            self.stdout.write(f"root key {state.current} is in the TPM's index {state.indices[0]:#x} (experimental)")
        if state.previous:
            self.stdout.write(
                "a root key rotation is unfinished: workers should resume it, so run `doctor` if they don't"
            )
        if stale and (has_other_master_key() or not state.previous):
            self.stdout.write(
                f"{len(stale)} records are still encrypted with the other master key: keep that key and run "
                "keystore_rotate"
            )
        if store.kind == "files" and not settings.VERTEX_KEYSTORE_UNCOPIED:
            self.stdout.write(
                "make sure that the keystore is never copied or snapshotted, then set VERTEX_KEYSTORE_UNCOPIED=1"
            )
        self.stdout.write(f"keystore {store.id} ({store.kind}): {len(present)} keys, {records} journal records")
        if lost:
            raise CommandError("the database refers to keys that are missing from the keystore")


def _referenced_keys() -> set[str]:
    return {
        ref
        for model in _HOLDERS
        for ref in model._default_manager.values_list("data_key", flat=True)
        if ref is not None
    }


def _check_keys(store: Keystore) -> None:
    ref = store.keys.make()
    try:
        if store.keys.unwrap(ref, store.keys.wrap(ref, b"probe", b"check"), b"check") != b"probe":
            raise KeystoreError("the keystore decrypted a test value to different bytes")
    finally:
        store.keys.destroy(ref)


def _check_journal(store: Keystore) -> None:
    name = _LONGEST_NAME
    try:
        store.journal.replace(name, b"one")
        store.journal.swap(name, b"one", b"two")
        if store.journal.read(name) != b"two":
            raise KeystoreError("the keystore's journal did not return the bytes that were written to it")
    finally:
        store.journal.destroy(name)
