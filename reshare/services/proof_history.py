"""The attempts that a proof needs besides those of its scope, so that it has no gap that this vertex can fill."""

from collections.abc import Collection, Iterator, Sequence
from uuid import UUID

from audit.models import Holding
from reshare.ledger.entries import Account
from reshare.models import Reshare

_COMPLETE = (Reshare.State.COMPLETE, Reshare.State.CLEAN)


def connecting_attempts(
    key_ids: Collection[UUID], asked: Sequence[Reshare], holdings: Sequence[Holding], kit_gids: Collection[bytes]
) -> tuple[list[UUID], list[Reshare]]:
    """Return the other attempts of these keys that a verifier needs: the ids of rows, and unsaved inherited rows.

    They are those of the generations that `asked` or a standing holding is about, and of the generations that connect
    them with each other and with the kits.
    """
    rows = Reshare.objects.filter(identity__in=key_ids).exclude(rid=None).only("rid", "gid", "new_gid", "state")
    own = {row.attempt: row for row in rows}
    known = {row.attempt: row for row in _inherited(holdings, own.values())} | own
    successors = {_gid(row): bytes(row.new_gid or b"") for row in known.values() if row.state in _COMPLETE}
    needed = {*map(_gid, asked), *(bytes(each.origin) for each in holdings if not each.ended_at)}
    named = needed.union(kit_gids)
    for gid in named:
        path = [gid]
        while (following := successors.get(path[-1])) and following not in named:
            path.append(following)
        if following:
            needed.update(path)
    included = {row.attempt for row in asked}
    more = [row for rid, row in known.items() if _gid(row) in needed and rid not in included]
    return [row.id for row in more if row.attempt in own], [row for row in more if row.attempt not in own]


def _inherited(holdings: Sequence[Holding], own: Collection[Reshare]) -> Iterator[Reshare]:
    """Yield the attempts of which this vertex knows only from other vertices' receipts."""
    replaced, dealt = {_gid(row) for row in own if row.state in _COMPLETE}, {bytes(row.new_gid or b"") for row in own}
    unexplained = {
        Account(each.key_id, bytes(each.origin)): each.since
        for each in holdings
        if each.is_old and bytes(each.gid) not in (dealt if each.kind == Holding.Kind.PARKED else replaced)
    }
    for account, since in unexplained.items():
        for row in account.decided:
            given_up = Reshare.State.ABORTED if row.rid in account.facts.aborted else Reshare.State.SUPERSEDED
            row.state = Reshare.State.COMPLETE if row.rid in account.facts.completed else given_up
            row.created_at = since
            yield row


def _gid(row: Reshare) -> bytes:
    return bytes(row.gid or b"")
