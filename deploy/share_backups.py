"""The questions of `init` about automatic backups of shares."""

import argparse
import shlex
import sys
from typing import NamedTuple

from vertex_input.errors import InputError

from deploy.questions import InvalidAnswer, ask
from server.settings.kinds import hex_key

MOUNT = "/share-backups"  # the directory's path in the worker's container
_DIRECTORY = "Directory for encrypted backups of all shares, mounted from another host (Enter for none)"
_KEY = "Public backup key, as `vertex backup_open --new` prints it on an offline machine"


class ShareBackups(NamedTuple):
    """The directory on the host, and the public backup key in hex."""

    directory: str
    key: str


def choose(options: argparse.Namespace) -> ShareBackups | None:
    """Return the operator's choice. Without the options and without a terminal, there are no backups."""
    if options.share_backups is None and options.backup_key is None and not sys.stdin.isatty():
        return None
    if directory := ask("share-backups", options.share_backups, _DIRECTORY, _directory):
        return ShareBackups(directory, ask("backup-key", options.backup_key, _KEY, _key))
    if options.backup_key is not None:
        raise InvalidAnswer("--backup-key needs a directory: add --share-backups")
    return None


def settings_of(backups: ShareBackups | None) -> dict[str, str]:
    """Return the settings for vertex.env."""
    if backups is None:
        return {}
    return {"VERTEX_BACKUP": "encrypted", "VERTEX_BACKUP_PUBLIC_KEY": backups.key, "VERTEX_BACKUP_DIRECTORY": MOUNT}


def advice_about(backups: ShareBackups | None) -> str:
    """Return the operator's next step."""
    if backups is None:
        return "Shares are not backed up. Set that up before you fund a key: docs/run/recovery.md#back-up-every-share"
    return (
        "Backups of shares begin once two operators approve them in the console. Give their directory to the workers: "
        f"sudo chown 10001 {shlex.quote(backups.directory)}"
    )


def _directory(text: str) -> str:
    # Compose would read a colon as the end of the path, and anything but an absolute path as a volume on this host.
    if text and not (text.startswith("/") and text.isprintable() and not set(text) & set(":'\\")):
        raise InvalidAnswer("the directory for backups must be an absolute path without :, ' or \\")
    return text


def _key(text: str) -> str:
    try:
        return hex_key(text)
    except InputError as error:
        raise InvalidAnswer(f"the backup key {error}") from None
