"""The holdings that an attempt leaves in the ledger: its old shares if it is complete, and else its new ones."""

from collections.abc import Iterable
from contextlib import suppress
from datetime import datetime
from uuid import UUID

from django.conf import settings

from audit import declarations
from audit.declarations import Declaration
from audit.holdings import standing
from audit.queries import mark_replaced_later
from audit.services.holdings import Generation, store_declaration, store_shares, store_undeclared
from keys.receipts import receipts
from keys.shares.erasure import session_keys_left
from keys.shares.identities import identity_open
from reshare.engine.snapshot import Snapshot
from reshare.models import Reshare
from reshare.rule.types import Kind

State = Reshare.State


def update_holdings(row: Reshare, state: Reshare.State, snapshot: Snapshot) -> None:
    """Bring the ledger up to date with an attempt that has reached `state`. `row` still has its earlier state."""
    if state in (State.COMPLETE, State.CLEAN):
        if row.completed_at is None:
            mark_replaced_later(row.identity_id, gid=snapshot.view.gid, new_gid=bytes(row.new_gid or b""))
        store_old_shares(row.identity_id, row, snapshot.signed, now=snapshot.now)
    elif state in (State.ABORTED, State.SUPERSEDED) and row.new_gid is not None:
        store_parked_shares(row.identity_id, row, snapshot.signed, now=snapshot.now)
        _declare_discarded(row, snapshot)


def store_old_shares(key_id: UUID, row: Reshare, signed: Iterable[receipts.Receipt], *, now: datetime) -> None:
    """Record the old shares of a complete attempt, and the copies that their DELETED receipts name.

    A DELETED for any attempt ends a share, because all attempts replace the same one. `row` may be unsaved.
    """
    gid, parties = bytes(row.gid or b""), list(map(bytes.fromhex, row.old_parties))
    generation = Generation(key_id, gid, gid, row.old_threshold or 0, is_old=True)
    deleted = [each for each in signed if (each.kind, each.gid) == (receipts.DELETED, gid) and each.party in parties]
    ends = {each.party: _erased_at(each, now) for each in deleted}
    since = row.completed_at or (now if row.run else max(ends.values(), default=now))
    store_shares(generation, since=since, ends=dict.fromkeys(parties) | ends)
    for receipt in deleted:
        for encoded, declared in declarations.carried_by(receipt.body).items():
            if declared.gid == gid and declared.kind != "parked" and {declared.party, declared.signer} <= {*parties}:
                store_declaration(generation, encoded, declared)
        if count := declarations.undeclared_copies(receipt.body):
            store_undeclared(generation, party=receipt.party, count=count, since=since)


def _erased_at(receipt: receipts.Receipt, now: datetime) -> datetime:
    """Return the time that a DELETED receipt states, or `now` if it states none that is possible."""
    with suppress(ValueError, TypeError, OverflowError):
        stated = datetime.fromisoformat(str(receipt.body.get("time")))
        if stated <= now and stated.timestamp() > 0:
            return stated.astimezone(now.tzinfo)
    return now


def parked_generation(key_id: UUID, row: Reshare) -> Generation:
    """Return the generation that an attempt has made in vain."""
    return Generation(key_id, bytes(row.new_gid or b""), bytes(row.gid or b""), row.new_threshold, is_old=True)


def store_parked_shares(key_id: UUID, row: Reshare, signed: Iterable[receipts.Receipt], *, now: datetime) -> None:
    """Record the new shares of an aborted or superseded attempt. Only a party that has signed FAILED has none."""
    failed = {each.party for each in signed if (each.kind, each.subject) == (receipts.FAILED, bytes(row.rid or b""))}
    ends = {party: now if party in failed else None for party in map(bytes.fromhex, row.new_parties)}
    store_shares(parked_generation(key_id, row), since=row.began_at or now, ends=ends)


def _declare_discarded(row: Reshare, snapshot: Snapshot) -> None:
    """Declare that this party's new share is destroyed, once the keystore shows that."""
    view, rid, share = snapshot.view, bytes(row.rid or b""), row.new_share
    generation = parked_generation(row.identity_id, row)
    if rid in view.new_keys or not view.acceptor.has_issued(Kind.STORED, rid):
        return
    undeclared = standing().filter(key_id=row.identity_id, gid=generation.gid, party=view.me, kind="parked")
    if not undeclared.exists() or (share is not None and session_keys_left(share)):
        return
    declared = Declaration(
        party=view.me,
        gid=generation.gid,
        kind="parked",
        since=int((row.began_at or snapshot.now).timestamp()),
        destroyed_at=int((share.erased_at if share and share.erased_at else snapshot.now).timestamp()),
        serial=1,
    )
    encoded = declarations.issue(identity_open(row.identity), declared)
    store_declaration(generation, encoded, declared, holder=settings.VERTEX_NAME)
