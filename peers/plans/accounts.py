"""The derivation paths that old holders have registered as accounts, which a joining vertex registers too.

A path gives nobody a permission. It only lets wallets name that address of the key.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Protocol
from uuid import UUID

from django.conf import settings

from keys.models import KeyShare
from mpc.wire import MAX_PATH
from peers.plans.access import MAX_ACCOUNTS, Access

Path = Sequence[int]
_HARDENED = 1 << 31


class AccountBook(Protocol):
    """The registered accounts of this vertex's users, which a higher layer stores."""

    def paths_of(self, shares: Collection[KeyShare]) -> Mapping[UUID, Sequence[Path]]:
        """Return the paths that each share's owner has registered, oldest first, by the share's id."""

    def add(self, share_id: UUID, paths: Iterable[Path]) -> None:
        """Register these paths for a share's owner."""


_BOOKS: list[AccountBook] = []


def register(book: AccountBook) -> None:
    """Set the store of accounts."""
    _BOOKS[:] = [book]


def own_paths(shares: Collection[KeyShare]) -> Mapping[UUID, Sequence[Path]]:
    """Return the registered paths of this vertex's shares, by their ids."""
    return _BOOKS[0].paths_of(shares)


def passed_paths(access: Access) -> tuple[list[Path], bool]:
    """Return the paths that a joining vertex gets for a key, and whether the old holders have further ones."""
    grants = [access.stated[vertex] for vertex in access.plan.old if vertex in access.stated]
    stated = dict.fromkeys(tuple(path) for grant in grants for path in grant.accounts if path)
    deepest = min(settings.VERTEX_MAX_PATH_DEPTH, MAX_PATH)
    usable: list[Path] = [path for path in stated if len(path) <= deepest and max(path) < _HARDENED]
    paths = usable[:MAX_ACCOUNTS]
    return paths, len(paths) < len(stated) or any(grant.more_accounts for grant in grants)


def take_over(access: Access, share_id: UUID) -> None:
    """Register the old holders' accounts for the owner of a new share."""
    if paths := passed_paths(access)[0]:
        _BOOKS[0].add(share_id, paths)
