"""The declarations about automatic backups that holders announce to each other.

A comparison of ledgers would bring them too, but costs as much as a good part of a refresh. So it remains only as the
net for a lost announcement.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from contextlib import suppress
from uuid import UUID

from django.db import transaction
from django.db.models import Count, Exists, F, Min, OuterRef, QuerySet
from django.db.models.functions import Now

from audit import declarations
from audit import services as audit
from audit.declarations import AUTOMATIC, Declaration, FileState
from audit.holdings import standing
from audit.models import Holding
from keys.models import KeyShare
from keys.shares.holdings import Generation, Source, store_declaration
from reshare.ledger import queries
from reshare.models import Reshare
from reshare.signals import backups_declared


def announce(declared: Mapping[tuple[UUID, bytes], bytes]) -> None:
    """Tell the holders of each file's generation, and the key's present holders, what this vertex has declared."""
    if not declared:
        return
    readers = defaultdict[bytes, set[bytes]](set)
    shares = defaultdict[UUID, list[KeyShare]](list)
    for share in queries.activated_shares({key_id for key_id, _ in declared}):
        shares[share.identity_id].append(share)
    for (key_id, gid), encoded in declared.items():
        for share in (share for share in shares[key_id] if share.gid == gid or share.state in KeyShare.SIGNING):
            readers[encoded].update(map(bytes.fromhex, share.parties))
    backups_declared.send(sender=Holding, declared=readers)


def take(announced: Iterable[bytes]) -> None:
    """Store announced declarations in the ledger of each `Key` that knows their generation and party."""
    parsed: dict[bytes, Declaration] = {}
    for encoded in announced:
        with suppress(declarations.BadDeclaration):
            if (declared := declarations.parse(encoded)).kind == AUTOMATIC:
                parsed[encoded] = declared
    known = defaultdict[tuple[bytes, bytes], dict[UUID, Generation]](dict)  # a joiner has only holdings of the old one
    gids = {declared.gid for declared in parsed.values()}
    for key_id, gid, threshold, party, is_old in queries.parties_of_generations(gids):
        known[gid, party][key_id] = Generation(key_id, gid, gid, threshold, is_old)
    for encoded, declared in parsed.items():
        for generation in known[declared.gid, declared.party].values():
            with transaction.atomic(), audit.recorded_last():
                store_declaration(generation, encoded, declared, source=Source.RECEIVED)


def catch_up() -> None:
    """Have the ledger make up for lost announcements, which its daily comparison of readable files would do late.

    A generation that lacks its threshold of files is compared now, and then ever more rarely. A file that was declared
    while its generation was being replaced becomes old.
    """
    present = standing().filter(kind=Holding.Kind.AUTOMATIC, is_old=False)
    replaced = Reshare.objects.filter(identity=OuterRef("key_id"), gid=OuterRef("gid")).exclude(completed_at=None)
    _update_free(present.filter(Exists(replaced)), is_old=True, due_at=Now())
    readable = present.filter(file_state=FileState.READABLE)
    counted = readable.values("origin").annotate(parties=Count("party", distinct=True), needed=Min("threshold"))
    short = counted.filter(parties__lt=F("needed")).values("origin")
    _update_free(readable.filter(origin__in=short, compared=False), due_at=Now())


def _update_free(rows: QuerySet[Holding], **changes: object) -> None:
    """Update the rows that nobody has locked, because waiting for one while holding another could deadlock."""
    with transaction.atomic():
        free = rows.select_for_update(skip_locked=True, no_key=True).values("pk")
        Holding.objects.filter(pk__in=free).update(**changes)
