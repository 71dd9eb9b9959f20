"""The list of a vertex's current shares, with which `vertex kit check-directory` compares its backups.

It has no secrets. Anybody can encrypt to the backup key, so only this list shows that a file holds the vertex's share.
"""

import hashlib
from datetime import datetime
from typing import Literal

import msgspec
from msgspec.structs import replace
from vertex_input.errors import InputError

from mpc.shares import Share, UncheckedShare
from mpc.wire import decode, encode


class ListedShare(msgspec.Struct, frozen=True):
    """A current share. `gid` and `party` are in hex. `fingerprint` is None if the vertex can't open the share."""

    name: str
    public_key: str
    generation: int
    gid: str
    party: str
    fingerprint: str | None


class BackupList(msgspec.Struct, frozen=True):
    """The output of `vertex backup_list`."""

    format: Literal["vertex-backup-list/1"]
    vertex: str
    time: datetime
    shares: list[ListedShare]

    @staticmethod
    def parse(text: str, name: str) -> "BackupList":
        """Decode the file with this name. Raise InputError."""
        try:
            return msgspec.json.decode(text, type=BackupList)
        except msgspec.MsgspecError as error:
            raise InputError(f"{name} is not the output of `vertex backup_list`: {error}") from error


def fingerprint_of(share: Share) -> str:
    """Return a hash of everything in a share but its secret, which its public share determines."""
    unchecked = decode(UncheckedShare, share.encode())
    return hashlib.sha256(encode(replace(unchecked, secret=bytes(len(unchecked.secret))))).hexdigest()
