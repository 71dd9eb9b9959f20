"""The shares that need an automatic backup, and this vertex's own files in the ledger."""

from uuid import UUID

from django.db.models import Exists, OuterRef, QuerySet

from audit.declarations import FileState
from audit.models import Holding
from keys.models import KeyShare, PartyIdentity
from keys.selectors import public_key_hex


def needs_file(share: KeyShare) -> bool:
    """Return whether a share should have a file: it is in use, and neither suspended nor exported."""
    return share.state in KeyShare.SIGNING and not share.suspended and share.exported_at is None


def shares_to_back_up() -> QuerySet[KeyShare]:
    """Return the shares for which `needs_file` holds."""
    return KeyShare.objects.filter(state__in=KeyShare.SIGNING, suspended="", exported_at=None)


def shares_without_file() -> QuerySet[KeyShare]:
    """Return the shares that should have a file, but have none that was read back."""
    files = Holding.objects.filter(key_id=OuterRef("identity"), gid=OuterRef("gid"), party=OuterRef("identity__public"))
    return shares_to_back_up().exclude(Exists(files.filter(file_state=FileState.READABLE)))


def own_holdings() -> QuerySet[Holding]:
    """Return the automatic backups, also the deleted ones, of this vertex's parties that can still sign about them."""
    signs = PartyIdentity.objects.filter(id=OuterRef("key_id"), public=OuterRef("party")).exclude(data_key=None)
    return Holding.objects.filter(Exists(signs), kind=Holding.Kind.AUTOMATIC)


def own_files() -> QuerySet[Holding]:
    """Return those of `own_holdings` that may exist."""
    return own_holdings().filter(ended_at=None)


def file_name(share: KeyShare) -> str:
    """Return the name of a share's file. A share that is restored at another vertex gets another name."""
    public_key = public_key_hex(share.scheme, share.public_key) or ""
    return f"{public_key[:16]}-{share.generation}-{name_ending(share.identity_id, bytes(share.gid or b''))}"


def name_ending(key_id: UUID, gid: bytes) -> str:
    """Return the part of a file's name after its last hyphen."""
    return f"{gid[:8].hex()}{key_id.hex[:16]}.backup"
