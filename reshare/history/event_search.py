"""The search for all events of one reshare attempt, which have several different subjects."""

from collections.abc import Iterator

from django.db.models import F, Q

from audit import declarations
from audit.models import Decision, Deletion, Event, Holding
from keys.models import KeyShare
from reshare.models import BulkDeletionItem, Reshare

_OF_SESSION = ("reshare.requested", "reshare.failed")  # their subject is the share that the caller named
_AFTER_ERASURE = ("erasure.memory_cleared", "erasure.root_key_rotated")  # each covers many shares


def events_of_attempt(rid: bytes) -> list[int]:
    """Return the numbers of an attempt's events, from the request to the clearing of memory.

    They include the events of its approval, move, plan or bulk deletion. Each query can use an index, however long the
    log is.
    """
    rows = Reshare.objects.filter(rid=rid)
    planned = rows.filter(session__share__planned__room=F("session__room"))
    confirmed = BulkDeletionItem.objects.filter(state=BulkDeletionItem.State.CONFIRMED)
    ids = [
        *rows.values_list("id", flat=True),
        *rows.exclude(moved=None).values_list("moved__move", flat=True),
        *planned.values_list("session__share__planned__plan", flat=True),
        *Deletion.objects.filter(attempt=rid.hex()).values_list("id", flat=True),
        *confirmed.filter(deletion__attempt=rid.hex()).values_list("bulk", flat=True),
    ]
    found = set(_numbers(Q(subject__in=[rid.hex(), *map(str, ids)])))
    for decision in Decision.objects.filter(id__in=list(rows.values_list("session__params__approval", flat=True))):
        found.update(_numbers(Q(subject=decision.subject, data__decision=str(decision.id))))
    for row in rows.select_related("new_share").defer("hellos", "new_share__sealed_share"):
        found.update(_of_session(row), _of_generations(row), _after_erasure(row))
    return sorted(found)


def _numbers(condition: Q) -> list[int]:
    return list(Event.objects.filter(condition).values_list("seq", flat=True))


def _of_session(row: Reshare) -> list[int]:
    shares = [str(share_id) for share_id in (row.old_share_id, row.new_share_id) if share_id]
    return _numbers(Q(action__in=_OF_SESSION, subject__in=shares, data__session=str(row.session_id)))


def _of_generations(row: Reshare) -> Iterator[int]:
    """Yield the events about the old or new generation that name this attempt, or that fall into its time."""
    later = Reshare.objects.filter(identity=row.identity_id, gid__in=(row.gid, row.new_gid))
    following = later.filter(created_at__gt=row.created_at).order_by("created_at").only("created_at").first()
    gids = [bytes(gid).hex() for gid in (row.gid, row.new_gid) if gid]
    for event in Event.objects.filter(subject__in=gids):
        if named := event.data.get("rid"):
            is_its = named == row.attempt
        elif event.data.get("what") == Holding.Kind.PARKED:  # the unused new share of one attempt
            is_its = declarations.parse(bytes.fromhex(event.data["declaration"])).gid in (row.new_gid, row.rid)
        elif event.action == "reshare.erase":  # a stored event of this kind may name no attempt
            is_its = event.subject == gids[0] and _has_erased(row)
        else:
            is_its = row.created_at <= event.time and (following is None or event.time < following.created_at)
        if is_its:
            yield event.seq


def _has_erased(row: Reshare) -> bool:
    """Return whether this attempt has erased the old share. `erased_at` is also set if another one has."""
    return row.erased_at is not None and (row.committed_at or row.completed_at) is not None


def _after_erasure(row: Reshare) -> Iterator[int]:
    """Yield the events about memory and snapshots, for the erased old share or for the discarded new one."""
    erased = [row.old_share_id] if _has_erased(row) else []
    if row.new_share is not None and row.new_share.state == KeyShare.State.DISCARDED:
        erased.append(row.new_share_id)
    for share_id in erased:
        about = Q(action__in=_AFTER_ERASURE, data__key_ids__contains=[str(share_id)])
        yield from _numbers(about & Q(time__gte=row.created_at))
