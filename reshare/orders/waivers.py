"""The decision of operators to go ahead without the proofs of some new holders, and their requests for proofs."""

from collections.abc import Collection, Mapping, Sequence
from datetime import datetime
from typing import Any

from django.db import transaction
from django.db.models import QuerySet

from keys.models import Receipt
from keys.receipts.signed import STORED, parse_unverified
from mpc.identity import decode_keygen_id
from reshare.models import Reshare
from reshare.orders.wake import wake_worker
from reshare.possession.outages import current_outages, vertex_of
from reshare.possession.status import ShareHolder, holders_now
from reshare.rule.types import HolderStatus

_WOKEN = 20  # the attempts that a request wakes at once; the others are asked at their next poll, within a minute


@transaction.atomic
def request_proofs(attempts: QuerySet[Reshare]) -> None:
    """Have workers ask for fresh proofs in those of these attempts that are open, so that operators see them."""
    rows = attempts.filter(state__in=Reshare.OPEN, digest__isnull=False, wants_proofs=False)
    ids = list(rows.select_for_update(of=("self",), skip_locked=True).values_list("id", flat=True))
    Reshare.objects.filter(id__in=ids).update(wants_proofs=True)
    for row in Reshare.objects.filter(id__in=ids[:_WOKEN]).select_related("session").defer("hellos"):
        wake_worker(row)


def waivable(holders: Sequence[ShareHolder]) -> list[ShareHolder]:
    """Return the holders that a waiver would cover. Operators can't vouch for their own unreachable keystore."""
    return [holder for holder in holders if holder.is_blocking and not (holder.here and holder.is_unresponsive)]


def describe_waivable(row: Reshare) -> list[dict[str, Any]]:
    """Return the holders that a waiver would cover, for its statement. That names the outage of each silent one."""
    holders = waivable(holders_now(row))
    vertices = _vertices([bytes(row.rid or b"")]) if holders else {}
    outages = current_outages(vertices.values()) if holders else {}
    described = []
    for holder in holders:
        facts: dict[str, Any] = {"keygen_id": holder.keygen_id, "status": str(holder.concern)}
        if holder.concern == HolderStatus.SILENT and (vertex := vertices.get((bytes(row.rid or b""), holder.party))):
            facts |= {"vertex": vertex, "outage": outages[vertex]}
        described.append(facts)
    return described


def store_waivers(row: Reshare, holders: Sequence[Mapping[str, Any]], at: datetime) -> None:
    """Waive these holders (from `describe_waivable`), and the same vertices in all open attempts of the row's move.

    The caller must have locked the move, if there is one.
    """
    same = Reshare.objects.filter(id=row.id)
    if row.moved is not None:
        same |= Reshare.objects.filter(moved__move=row.moved.move_id, state__in=Reshare.OPEN, rid__isnull=False)
    rows = list(same.select_for_update(of=("self",)).select_related("session").defer("hellos").order_by("id"))
    vertices = _vertices([bytes(each.rid or b"") for each in rows])
    by_party = {decode_keygen_id(holder["keygen_id"]): holder for holder in holders}
    by_vertex = {vertices.get((bytes(row.rid or b""), party)): holder for party, holder in by_party.items()}
    by_vertex.pop(None, None)
    for each in rows:
        for party in map(bytes.fromhex, each.new_parties):
            vertex = vertices.get((bytes(each.rid or b""), party))
            if holder := by_party.get(party) if each.id == row.id else by_vertex.get(vertex):
                facts = {name: value for name, value in holder.items() if name != "keygen_id"}
                each.waivers[party.hex()] = facts | {"at": at.isoformat()}
    Reshare.objects.bulk_update(rows, ["waivers"], batch_size=500)
    for each in rows:
        if each.id == row.id or each.orders or each.state == Reshare.State.COMMITTED:
            wake_worker(each)


def _vertices(rids: Collection[bytes]) -> dict[tuple[bytes, bytes], str]:
    """Return the vertex that stored each new share, by attempt and party."""
    stored = Receipt.objects.filter(subject__in=rids, kind=STORED).order_by("-id").values_list("encoded", flat=True)
    receipts = (parse_unverified(bytes(encoded)) for encoded in stored)
    return {(receipt.subject, receipt.party): vertex_of(receipt) for receipt in receipts}
