"""The erasure of a share, such as an old share after a reshare, and its checks (lifecycle.md, section "Erasing").

Destroying the data keys in the keystore erases the share, because no copy of the database can then be decrypted. Only
workers can call these functions.
"""

from collections.abc import Mapping
from typing import Any

from django.db import transaction

from audit.declarations import KEY_FOUND
from keys.erasures.coverage import has_snapshot_protection
from keys.erasures.queries import record_erasure
from keys.models import Erasure, KeyShare
from keys.shares import queries
from keys.shares.absences import record_finding
from keys.shares.session_keys import session_key_exists
from keys.shares.storage import journal_entry, journal_name, share_aad
from keystore import KeyGone, Tampered, keystore


def material_refs(share: KeyShare) -> set[str]:
    """Return the references of all data keys that encrypt a share and its states for oblivious transfers.

    Read the database and the keystore's journal, because a restored database may lack some references.
    """
    return _refs(share, journal_entry(share))


def _refs(share: KeyShare, entry: Mapping[str, Any] | None) -> set[str]:
    refs = {share.data_key, *queries.data_keys_of_pairs(share.id)}
    if entry is not None:
        refs |= {entry["data_key"], *(pair["data_key"] for pair in entry["pairs"])}
    return {ref for ref in refs if ref}


def share_key_exists(share: KeyShare) -> bool:
    """Return whether the keystore still has the key that opens this share."""
    if share.data_key is not None and keystore().keys.exists(share.data_key):
        return True
    entry = journal_entry(share)
    return entry is not None and keystore().keys.exists(entry["data_key"])


def material_destroy(share: KeyShare) -> None:
    """Destroy all data keys of a share, then its entry in the keystore's journal. Idempotent.

    The database is not changed.
    """
    store = keystore()
    for ref in material_refs(share):
        store.keys.destroy(ref)
    if share.gid is not None:
        store.journal.destroy(journal_name(bytes(share.identity.public), bytes(share.gid)))


def share_erase(share: KeyShare) -> dict[str, bool]:
    """Erase a share: destroy its keys and delete its ciphertexts. Then check that nobody can decrypt it any more.

    Return the result of each check by its name, with `KEY_FOUND` only if the data key was absent. Idempotent. The
    caller must then set the new state, `sealed_share=None` and `data_key=None` in the share's row. A database
    constraint requires a single UPDATE for this.
    """
    store, entry = keystore(), journal_entry(share)
    refs, ref, sealed = _refs(share, entry), share.data_key, share.sealed_share
    is_absent = record_finding(share, entry["data_key"] if entry else ref, refs)
    material_destroy(share)
    opens = False
    if sealed is not None and ref is not None and share.gid is not None:
        try:
            store.keys.unwrap(ref, bytes(sealed), share_aad(key_id=share.id, gid=bytes(share.gid), scheme=share.scheme))
            opens = True
        except (KeyGone, Tampered):
            pass
    checks = {
        "keys_destroyed": not any(store.keys.exists(key_ref) for key_ref in refs),
        "ciphertext_does_not_open": not opens,
        "journal_copy_gone": journal_entry(share) is None,
    }
    with transaction.atomic():
        if all(checks.values()):
            is_protected = not is_absent and has_snapshot_protection(share, entry)
            record_erasure(Erasure.Cause.SHARE, share.id, data_key=ref, has_snapshot_protection=is_protected)
        queries.clear_superseded_share(share.id)
        queries.clear_pairs(share.id)
    checks["no_session_key_left"] = not session_keys_left(share)
    return checks | {KEY_FOUND: False} if is_absent else checks


def session_keys_left(share: KeyShare) -> bool:
    """Return whether the key of a session that made or dealt this share still exists.

    Such a key could decrypt the session's messages, and so reveal the share.
    """
    rows = queries.sessions_that_carried(share.id, share.predecessor_id)
    return any(ref is not None for _, ref in rows) or any(session_key_exists(session_id) for session_id, _ in rows)
