"""The rule for deleting an old automatic backup. Without an order of operators, a file goes in only two cases.

1. A later generation has its threshold of files, each read back and signed for by its holder's vertex.
2. The file's generation never had that many, and this holder has its new file or has left the key.

Both need evidence, so a lost letter only keeps a file longer. For the first, a read-back counts for three days, because
the news that the file has since vanished may be lost. So holders repeat it daily while an old file is listed. For the
second, a holder counts as having a backup until its DELETED receipt has arrived. That carries its declarations, which
are made before any write.
"""

from collections.abc import Collection, Iterable
from contextlib import suppress
from datetime import timedelta
from typing import NamedTuple
from uuid import UUID

from audit import declarations
from audit.declarations import FileState
from audit.models import Holding
from keys import clock
from keys.models import KeyShare
from keys.shares.file_statements import vouching_holder
from keys.shares.holdings import is_from_future
from reshare.ledger import queries
from reshare.models import Reshare

_FRESH_FOR = timedelta(days=3)
_REPEATED_AFTER = timedelta(hours=12)  # so at every daily read-back


class _Later(NamedTuple):
    """The generations that follow one share at this vertex. `has_left` is true if it is no holder of the last."""

    shares: list[KeyShare]
    has_left: bool


def reason_to_delete(key_id: UUID, gid: bytes, generation: int, readable: Collection[bytes]) -> FileState | None:
    """Return the state in which this party's file of a generation may be deleted, or None if it must stay.

    `readable` has the `gid` of each own file that the caller has just read back.
    """
    shares = queries.activated_shares([key_id])
    later = _later_than(key_id, generation, shares)
    if not (later.shares or later.has_left):
        return None
    rows = queries.holdings_of_generations([gid, *(bytes(share.gid or b"") for share in later.shares)])
    for share in later.shares:
        if _threshold_of_files(rows, bytes(share.gid or b""), share.parties, share.threshold or 1):
            return FileState.REPLACED
    has_new_file = any(bytes(share.gid or b"") in readable for share in later.shares)
    old = next((share for share in shares if share.gid == gid), None)  # a restored database may lack it
    if (has_new_file or later.has_left) and old is not None and _never_had_threshold(old, rows):
        return FileState.DELETED
    return None


def _later_than(key_id: UUID, generation: int, activated: Iterable[KeyShare]) -> _Later:
    """Return the shares that became active after one of this `Key`. The vertex may have gone on as another party."""
    shares = [share for share in activated if share.generation > generation]
    if any(share.state in KeyShare.SIGNING for share in shares) or (departure := departure_of(key_id)) is None:
        return _Later(shares, has_left=False)
    joined = dict(KeyShare.objects.filter(gid=departure.new_gid).values_list("identity", "generation"))
    shares += (share for share in queries.activated_shares(joined) if share.generation >= joined[share.identity_id])
    return _Later(shares, has_left=not joined)


def departure_of(key_id: UUID) -> Reshare | None:
    """Return the complete reshare in which the party of this `Key` has left it, or None."""
    complete = Reshare.objects.filter(identity=key_id, new_share=None).exclude(completed_at=None).exclude(new_gid=None)
    rows = complete.select_related("identity").defer("hellos")
    return next((row for row in rows if bytes(row.identity.public).hex() not in row.new_parties), None)


def statements_to_repeat(own: Iterable[Holding], with_old_files: Collection[UUID]) -> set[tuple[UUID, bytes]]:
    """Return the `own` files, by key and `gid`, for whose read-back the deletion of an old file may wait."""
    present = (row for row in own if row.key_id in with_old_files and not row.is_old)
    if not (readable := [row for row in present if row.file_state == FileState.READABLE]):
        return set()
    latest = _serial_before(_REPEATED_AFTER)
    return {(row.key_id, bytes(row.gid)) for row in readable if row.serial < latest}


def _serial_before(age: timedelta) -> int:
    return int((clock.now() - age).timestamp() * 1_000)


def _counts(state: str, serial: int, earliest: int) -> bool:
    # A file that was deleted as replaced stands for the files of a still later generation.
    return state == FileState.REPLACED or (state == FileState.READABLE and serial >= earliest)


def _threshold_of_files(rows: Iterable[Holding], gid: bytes, parties: Collection[str], threshold: int) -> list[Holding]:
    """Return the files that count for a generation, or none if they are too few. Each `Key` may have a row for one."""
    files = [row for row in rows if (bytes(row.gid), row.kind) == (gid, Holding.Kind.AUTOMATIC)]
    doubted = {bytes(row.party) for row in files if row.is_written_off or row.stated_at or row.dispute}
    newest = {bytes(row.party): row for row in sorted(files, key=lambda row: row.serial)}
    trusted = [row for party, row in newest.items() if party not in doubted and party.hex() in parties]
    if len(trusted) < threshold:
        return []
    earliest = _serial_before(_FRESH_FOR)
    counted = [row for row in trusted if _counts(row.file_state, row.serial, earliest)]
    return counted if len(counted) >= threshold else []


def _never_had_threshold(share: KeyShare, rows: Collection[Holding]) -> bool:
    """Return whether too many holders have erased their shares without a backup for the generation to have enough."""
    own = [row for row in rows if (row.key_id, row.gid) == (share.identity_id, share.gid)]
    erased = {bytes(row.party).hex() for row in own if row.kind == Holding.Kind.SHARE and row.ended_at is not None}
    backed_up = {bytes(row.party).hex() for row in own if _may_have_counted(row)}
    return len(set(share.parties) - (erased - backed_up)) < (share.threshold or 0)


def _may_have_counted(row: Holding) -> bool:
    if row.kind == Holding.Kind.AUTOMATIC:
        return row.file_state != FileState.UNWRITTEN
    # Whoever has read a backup can declare its destruction, so that must not end another holder's file.
    return row.kind == Holding.Kind.BACKUP


def backups_for_leavers(complete: Reshare, with_files: Iterable[bytes]) -> list[bytes]:
    """Return the declarations that show a leaver that a reshare's new shares have their threshold of files.

    Return none unless they do, and one of the old parties `with_files` has left.
    """
    if all(party.hex() in complete.new_parties for party in with_files):
        return []
    gid = bytes(complete.new_gid or b"")
    rows = queries.holdings_of_generations([gid])
    files = _threshold_of_files(rows, gid, complete.new_parties, complete.new_threshold)
    return [bytes(row.declaration or b"") for row in files]


def proves_replacement(key_id: UUID, encoded: Iterable[bytes]) -> bool:
    """Return whether `backups_for_leavers` are valid for a `Key` that this vertex has left.

    A vertex that goes on as another party takes none, because its ledger may know that these files have vanished.
    """
    if (departure := departure_of(key_id)) is None or queries.successors_of([key_id]):
        return False
    parties, earliest = set(), _serial_before(_FRESH_FOR)
    for each in encoded:
        with suppress(declarations.BadDeclaration):
            declared = declarations.parse(each)
            is_new = declared.gid == bytes(departure.new_gid or b"") and declared.party.hex() in departure.new_parties
            is_vouched = declared.file is not None and _counts(declared.file.state, declared.serial, earliest)
            if is_new and is_vouched and not is_from_future(declared) and vouching_holder(key_id, declared) is not None:
                parties.add(declared.party)
    return len(parties) >= departure.new_threshold
