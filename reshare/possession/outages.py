"""The outages of other vertices. A waiver of silence covers one of them, and any signed report ends it."""

from collections.abc import Collection, Iterable

from django.db.models import F, Q

from audit import services as audit
from audit.models import Decision
from keys.models import Receipt as StoredReceipt
from keys.receipts.signed import STORED, Receipt, parse_unverified
from keys.receipts.signers import signer_of
from reshare.models import Reshare, ResponseCount

WAIVE = "waive"  # the kind of the decision


def vertex_of(stored: Receipt) -> str:
    """Return the name of the vertex that has signed a STORED receipt, as in `ResponseCount`."""
    return signer_of(stored) or stored.party.hex()


def current_outages(vertices: Iterable[str]) -> dict[str, int]:
    """Return the number that names the outage of each of these vertices, if it is silent now."""
    outages = dict.fromkeys(vertices, 0)
    return outages | dict(ResponseCount.objects.filter(vertex__in=list(outages)).values_list("vertex", "number"))


def record_response(gid: bytes, party: bytes) -> None:
    """End the outage of the vertex that holds a party's share of `gid`. Call this in a transaction."""
    about = Q(gid=gid) | Q(gid__in=Reshare.objects.filter(new_gid=gid).values("gid"))
    stored = StoredReceipt.objects.filter(about, party=party, kind=STORED).values_list("encoded", flat=True)
    vertices = sorted({vertex_of(parse_unverified(bytes(encoded))) for encoded in stored})
    for vertex in vertices:
        ResponseCount.objects.get_or_create(vertex=vertex)
        ResponseCount.objects.filter(vertex=vertex).update(number=F("number") + 1)
    _withdraw_proposals(vertices)


def _withdraw_proposals(vertices: Collection[str]) -> None:
    for proposal in Decision.objects.filter(kind=WAIVE, state=Decision.State.PROPOSED):
        if any(holder.get("vertex") in vertices for holder in proposal.statement["holders"]):
            audit.withdraw([proposal.id], asked_by=proposal.asked_by)
