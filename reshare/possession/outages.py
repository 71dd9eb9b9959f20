"""The outages of other vertices. A waiver or an override covers one of them, and any signed report ends it."""

from collections.abc import Collection, Iterable
from uuid import uuid5

from audit import services as audit
from keys.receipts.signed import PROMISED, STORED, Receipt, parse_unverified
from keys.receipts.signers import signer_of
from mpc.identity import encode_keygen_id
from reshare.evidence import queries
from reshare.models import MovedKey, ResponseCount

WAIVE = "waive"  # the kind of the decision


def vertex_of(stored: Receipt) -> str:
    """Return the name of the vertex that has signed a receipt, as in `ResponseCount`."""
    return signer_of(stored) or stored.party.hex()


def current_outages(vertices: Iterable[str]) -> dict[str, int]:
    """Return the number that names the outage of each of these vertices, if it is silent now."""
    outages = dict.fromkeys(vertices, 0)
    return outages | dict(ResponseCount.objects.filter(vertex__in=list(outages)).values_list("vertex", "number"))


def outages_of(gid: bytes, party: bytes) -> dict[str, int]:
    """Return `current_outages` for the vertex that holds a party's share of `gid`."""
    return current_outages(_vertices_of(gid, party))


def _vertices_of(gid: bytes, party: bytes) -> list[str]:
    """Return the vertices at which a party has stored or dealt its share of `gid`, or else another name for it."""
    signed = queries.receipts_of_holder(gid, party, [STORED, PROMISED])
    vertices = {vertex_of(parse_unverified(encoded)) for encoded in signed}
    return sorted(vertices) or [_name_in_move(gid, party) or party.hex()]


def _name_in_move(gid: bytes, party: bytes) -> str | None:
    """Return a name for an old holder's vertex in all keys of its move. A joiner has no receipt of an absent one."""
    moved = MovedKey.objects.filter(attempts__gid=gid).order_by("-id").values_list("move", "facts").first()
    name = moved and moved[1]["old"]["parties"].get(encode_keygen_id(party))
    return uuid5(moved[0], name).hex if moved and name else None


def record_response(gid: bytes, party: bytes) -> None:
    """End the outage of the vertex that holds a party's share of `gid`. Call this in a transaction."""
    vertices = _vertices_of(gid, party)
    for vertex in vertices:
        queries.count_response_later(vertex)
    _withdraw_proposals(vertices)


def _withdraw_proposals(vertices: Collection[str]) -> None:
    for proposal in queries.proposed_waivers():
        if any(holder.get("vertex") in vertices for holder in proposal.statement["holders"]):
            audit.withdraw([proposal.id], asked_by=proposal.asked_by)
