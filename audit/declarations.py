"""Declarations: a party's signed statements about its copies and parked shares. This needs no Django.

Any party can pass on a declaration, like a receipt. It is encoded as ``msgpack([payload, signature])``, and the Ed25519
signature covers the tag ``declaration`` and the payload's exact bytes.

Declarations aren't receipts, because the commit rule must not depend on copies. Each covers all copies of one party,
generation and kind, so neither daily backups nor a liar can fill the table.

`DELETED` carries its signer's declarations, so no ledger learns of an erasure before the backup. A destruction
with a future serial is ignored until then, or it would override later backups.
"""

from collections.abc import Mapping
from contextlib import suppress
from enum import StrEnum
from functools import lru_cache
from typing import Annotated, Any, Final, Literal

import msgspec
from msgspec import Meta

from mpc.identity import Identity, verify

TAG = "declaration"
FIELD = "declarations"  # the field of a DELETED receipt with its signer's declarations about the erased share
# The entry of a receipt's `checks` that is false if the share's data key was missing, and is otherwise omitted.
KEY_FOUND = "key_found"
# The field of a DELETED receipt that is true with `VERTEX_KEYSTORE_UNCOPIED`, and is otherwise omitted.
UNCOPIED = "uncopied"
MAX_BYTES = 1_024
MAX_CARRIED = 40
MAX_COUNT = (1 << 31) - 1
WHOLE_KEY = ("export", "import")
AUTOMATIC: Final = "automatic"  # the kind of the file that a vertex keeps in its backup directory
# These are not due for destruction while their generation is the present one.
SHARE_COPIES = (AUTOMATIC, "backup", "restored")

Kind = Literal["automatic", "backup", "export", "import", "parked", "restored"]
_Id = Annotated[bytes, Meta(min_length=32, max_length=32)]
_Seconds = Annotated[int, Meta(ge=0, lt=1 << 36)]


class BadDeclaration(ValueError):
    """The error for a malformed declaration, or one without a valid signature."""


class FileState(StrEnum):
    """The state of an automatic backup. The first three are those of a file that may exist."""

    PENDING = "pending"  # declared before the write, and not read back yet
    READABLE = "readable"  # only this state counts as protection
    UNREADABLE = "unreadable"  # it was readable, but its vertex can't vouch for it now
    UNWRITTEN = "unwritten"  # gone, and never read back
    REPLACED = "replaced"  # deleted because a later generation has its threshold of backups
    DELETED = "deleted"  # deleted for another reason

    @property
    def is_gone(self) -> bool:
        return self in (FileState.UNWRITTEN, FileState.REPLACED, FileState.DELETED)


class FileStatement(msgspec.Struct, frozen=True):
    """The part of a declaration about an automatic backup.

    With `uncopied`, the directory of a deleted file is declared free of snapshots. `vertex` is the identity key of the
    party's vertex and its signature on the whole declaration (`keys.shares.file_statements`).
    """

    state: FileState
    uncopied: bool = False
    vertex: tuple[bytes, bytes] | None = None


class Declaration(msgspec.Struct, frozen=True, kw_only=True):
    """The statement that `party` has made `count` copies of one kind from the generation `gid`, or has a parked share.

    With `destroyed_at`, none of them exists any more. Times are Unix seconds. Of the declarations with the same party,
    generation and kind, the one with the highest `serial` holds. Serials follow the clock, in milliseconds.

    The party signs it, or a `witness` that took part in an export or import. A witness can't state a destruction, and
    has serial 0, so each declaration of the party itself replaces that of a witness.

    With `disputes`, the party's vertex has seen a destruction in that party's name which it has never signed.
    `original` is a vertex's identity key and its signature that the share's earlier keystores no longer have it either
    (`reshare.proofs.erasures`). Only the destruction of a `restored` share can have it. Every declaration of the kind
    `automatic` has `file`, and no other does.
    """

    party: _Id
    gid: _Id
    kind: Kind
    count: Annotated[int, Meta(ge=1, le=MAX_COUNT)] = 1
    since: _Seconds
    destroyed_at: _Seconds | None = None
    serial: Annotated[int, Meta(ge=0, lt=1 << 62)]
    witness: _Id | None = None
    disputes: bool = False
    original: tuple[bytes, bytes] | None = None
    file: FileStatement | None = None

    @property
    def signer(self) -> bytes:
        return self.witness or self.party


def issue(identity: Identity, declaration: Declaration) -> bytes:
    """Return a declaration, signed with the identity key of its signer."""
    payload = msgspec.msgpack.encode(declaration)
    return msgspec.msgpack.encode((payload, identity.sign(TAG, payload)))


@lru_cache(maxsize=4096)
def parse(encoded: bytes) -> Declaration:
    """Decode and verify a declaration. Raise BadDeclaration. The caller must check that its parties belong to `gid`."""
    if len(encoded) > MAX_BYTES:
        raise BadDeclaration(f"a declaration must have at most {MAX_BYTES} bytes")
    try:
        payload, signature = msgspec.msgpack.decode(encoded, type=tuple[bytes, bytes])
        found = msgspec.msgpack.decode(payload, type=Declaration)
    except (msgspec.MsgspecError, UnicodeError, RecursionError) as error:
        raise BadDeclaration("these bytes are not a declaration") from error
    if len(signature) != 64 or not verify(found.signer, TAG, (payload,), signature):
        raise BadDeclaration("a declaration is not signed by the party that it names")
    if found.witness is not None and (found.serial or found.destroyed_at is not None or found.kind not in WHOLE_KEY):
        raise BadDeclaration("a witness may declare only that another party has the whole key")
    if (found.kind == AUTOMATIC) != (found.file is not None):
        raise BadDeclaration("a declaration must state a file if and only if it is about an automatic backup")
    if found.file is not None and found.file.state.is_gone != (found.destroyed_at is not None):
        raise BadDeclaration("the state of an automatic backup contradicts its time of destruction")
    return found


def carried_by(body: Mapping[str, Any]) -> dict[bytes, Declaration]:
    """Return the valid declarations in the body of a DELETED receipt, by their encodings."""
    carried, found = body.get(FIELD), {}
    for encoded in carried[:MAX_CARRIED] if isinstance(carried, list) else ():
        if isinstance(encoded, bytes):
            with suppress(BadDeclaration):
                found[encoded] = parse(encoded)
    return found


def undeclared_copies(body: Mapping[str, Any]) -> int:
    """Return the number of copies that a DELETED receipt without declarations admits.

    They count as backups, until the signer declares at least as many backups of that generation.
    """
    exports = body.get("exports")
    if not isinstance(exports, int) or exports < 1 or body.get("exports_destroyed") is True:
        return 0
    if any(declared.kind != AUTOMATIC for declared in carried_by(body).values()):
        return 0
    return min(int(exports), MAX_COUNT)
