"""The declarations about automatic backups that holders announce to each other.

A comparison of ledgers would bring them too, but costs as much as a good part of a refresh. So it remains only as the
net for a lost announcement.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from uuid import UUID

from django.db import transaction
from django.db.models import Count, Exists, F, Min, OuterRef, Q, QuerySet
from django.db.models.functions import Now

from audit import declarations
from audit import services as audit
from audit.declarations import AUTOMATIC, Declaration, FileState
from audit.holdings import LONGEST_FILE_PAUSE, standing
from audit.models import Holding
from keys.models import KeyShare
from keys.shares.holdings import Generation, Source, store_declaration
from reshare.models import Reshare
from reshare.signals import backups_declared


def announce(declared: Mapping[tuple[UUID, bytes], bytes]) -> None:
    """Tell the holders of each file's generation, and the key's present holders, what this vertex has declared."""
    if not declared:
        return
    gids = {gid for _, gid in declared}
    shares = KeyShare.objects.filter(identity__in={key_id for key_id, _ in declared})
    shares = shares.filter(Q(gid__in=gids) | Q(state__in=KeyShare.SIGNING))
    quorums, present = dict[tuple[UUID, bytes], list[str]](), defaultdict[UUID, list[str]](list)
    for key_id, gid, state, parties in shares.values_list("identity", "gid", "state", "parties"):
        quorums[key_id, bytes(gid or b"")] = parties
        present[key_id] += parties if state in KeyShare.SIGNING else []
    readers = {
        encoded: set(map(bytes.fromhex, [*quorums.get(place, ()), *present[place[0]]]))
        for place, encoded in declared.items()
    }
    backups_declared.send(sender=Holding, declared=readers)
    rest_comparisons(gids)


def take(announced: Iterable[bytes]) -> None:
    """Store announced declarations in the ledger of each `Key` that knows their generation and party."""
    parsed: dict[bytes, Declaration] = {}
    for encoded in announced:
        with suppress(declarations.BadDeclaration):
            if (declared := declarations.parse(encoded)).kind == AUTOMATIC:
                parsed[encoded] = declared
    gids = {declared.gid for declared in parsed.values()}
    known = _generations(gids)
    for encoded, declared in parsed.items():
        for generation in known[declared.gid, declared.party].values():
            with transaction.atomic(), audit.recorded_last():
                store_declaration(generation, encoded, declared, source=Source.RECEIVED)
    rest_comparisons({declared.gid for declared in parsed.values() if declared.destroyed_at is None})


def _generations(gids: Collection[bytes]) -> defaultdict[tuple[bytes, bytes], dict[UUID, Generation]]:
    """Return the generations by `gid` and party, and then by `Key`. A joiner has only holdings of the old one."""
    found = defaultdict[tuple[bytes, bytes], dict[UUID, Generation]](dict)
    shares = KeyShare.objects.filter(gid__in=gids).values_list("identity", "gid", "threshold", "parties")
    for key_id, stored, threshold, parties in shares:
        gid = bytes(stored or b"")
        for party in map(bytes.fromhex, parties):
            found[gid, party][key_id] = Generation(key_id, gid, gid, threshold or 0, is_old=False)
    replaced = Holding.objects.filter(origin__in=gids, kind=Holding.Kind.SHARE, is_old=True)
    for key_id, stored, threshold, holder in replaced.values_list("key_id", "gid", "threshold", "party"):
        gid = bytes(stored)
        found[gid, bytes(holder)][key_id] = Generation(key_id, gid, gid, threshold, is_old=True)
    return found


def rest_comparisons(gids: Collection[bytes]) -> None:
    """Compare the files of these generations only daily, once the ledger has their threshold of readable ones."""
    if not gids:
        return
    readable = standing().filter(origin__in=gids, is_old=False, file_state=FileState.READABLE)
    counted = readable.values("origin").annotate(parties=Count("party", distinct=True), needed=Min("threshold"))
    enough = counted.filter(parties__gte=F("needed")).values("origin")
    _update_free(readable.filter(origin__in=enough), due_at=Now() + LONGEST_FILE_PAUSE)


def mark_old_files() -> None:
    """Mark the files as old that were declared while their generation was being replaced."""
    replaced = Reshare.objects.filter(identity=OuterRef("key_id"), gid=OuterRef("gid")).exclude(completed_at=None)
    late = standing().filter(Exists(replaced), kind=Holding.Kind.AUTOMATIC, is_old=False)
    _update_free(late, is_old=True, due_at=Now())


def _update_free(rows: QuerySet[Holding], **changes: object) -> None:
    """Update the rows that nobody has locked, because waiting for one while holding another could deadlock."""
    with transaction.atomic():
        free = rows.select_for_update(skip_locked=True, no_key=True).values("pk")
        Holding.objects.filter(pk__in=free).update(**changes)
