"""The triggers for the letters that connect an attempt's room with the old holders outside it.

`peers.ledger` writes these letters, and repeats them ever more rarely while the attempt's holdings stand.
"""

from audit.holdings import compare_soon
from reshare.engine.snapshot import Snapshot
from reshare.evidence.preimages import absent_parties
from reshare.models import Reshare
from reshare.signals import news_for_peers


def pass_on_receipts(snapshot: Snapshot) -> None:
    """Tell peers about the new receipts of each attempt that has a party outside its room."""
    for rid, row in snapshot.rows.items():
        if rid not in snapshot.view.facts.stored or (row.session_id is not None and not absent_parties(row)):
            continue
        known = sum(1 for receipt in snapshot.signed if receipt.subject == rid)
        if known != row.receipts_passed_on:
            # Until an absent holder has responded, a short delay lets a prompt reshare end without any letter.
            tell_peers(row, at_once=row.session_id is None or bool(row.reached))
            Reshare.objects.filter(id=row.id).update(receipts_passed_on=known)
            row.receipts_passed_on = known


def tell_peers(row: Reshare, *, at_once: bool = True) -> None:
    """Have a worker send peers what this vertex knows about an attempt. Call this outside of transactions."""
    gid = bytes(row.gid or b"")
    compare_soon(row.identity_id, gid)
    if at_once:
        news_for_peers.send(sender=Reshare, key_id=row.identity_id, gid=gid)
