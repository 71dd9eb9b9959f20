"""`vertex kit check-directory`: the check of a vertex's automatic backups. It opens one share at a time.

No shares are combined, so the private key never exists, even if the directory has enough of them.
"""

from argparse import Namespace
from collections.abc import Iterator

from vertex_input.errors import InputError
from vertex_input.inputs import name_of, read_input

from vertex.kits.backup_list import BackupList, ListedShare, fingerprint_of
from vertex.kits.backups import Backup, BackupKeys, files_in, read_backup


def check(options: Namespace) -> Iterator[str]:
    """Check each file against its public share, and against the list if one is given. Raise InputError for faults."""
    listed = BackupList.parse(read_input(options.list), name_of(options.list)) if options.list else None
    wanted = {(share.gid, share.party): share for share in listed.shares} if listed else {}
    keys, faults, found = BackupKeys(options), [], set()
    keys.read_all()
    paths = files_in(options.directory)
    for path in paths:
        try:
            backup = read_backup(path, keys, encrypted_only=True)
        except InputError as error:
            faults.append(f"Unreadable: {error}")
            continue
        place = backup.share.gid.hex(), backup.share.identity.hex()
        if listed is not None and (fault := _fault_of(backup, wanted.get(place))):
            faults.append(fault)
        else:
            found.add(place)
    faults += [
        f"Missing: the share of {share.name!r} ({share.public_key}), generation {share.generation}"
        for place, share in wanted.items()
        if place not in found
    ]
    if faults:
        raise InputError("\n".join([*faults, f"Check FAILED. Files: {len(paths)}. Faults: {len(faults)}."]))
    if listed is not None:
        time = f"{listed.time:%Y-%m-%d %H:%M} UTC"
        yield f"All {len(wanted)} shares that {listed.vertex} had on {time} have a valid file."
    elif not paths:
        raise InputError(f"{options.directory} has no backups")
    else:
        yield f"All {len(paths)} files are valid. To find missing or outdated ones, add --list."


def _fault_of(backup: Backup, listed: ListedShare | None) -> str | None:
    if listed is None:
        return f"Outdated, or newer than the list: {backup}"
    if listed.fingerprint not in (None, fingerprint_of(backup.share)):
        return f"Not the vertex's share: {backup}"
    return None
