"""The holdings that an attempt leaves in the ledger: its new shares until it is complete, and then the old ones.

New shares are listed before the dealer's second message, because the others can then finish without it. They use the
kind `parked`, which older clients know. A committed attempt raises no alarm about them, because destroying them would
lose the key.
"""

from collections.abc import Collection, Mapping
from contextlib import suppress
from datetime import UTC, datetime
from functools import partial
from uuid import UUID

from django.db import transaction

from audit import declarations
from audit import services as audit
from audit.holdings import awaited, standing
from audit.models import Holding
from audit.queries import mark_replaced_later
from keys.models import KeyShare
from keys.receipts import receipts, vertex_signatures
from keys.receipts.signers import first_signers
from keys.shares.absences import was_absent
from keys.shares.copies import declare_destroyed, declare_original_gone, declare_unerased
from keys.shares.erasure import session_keys_left
from keys.shares.holdings import (
    Generation,
    Source,
    forget_lost_shares,
    mark_absent,
    store_declaration,
    store_shares,
    store_undeclared,
)
from keys.shares.storage import ShareUnusable
from reshare.engine.alarms import Alarm
from reshare.engine.snapshot import Snapshot
from reshare.engine.unsigned_receipts import holds_now
from reshare.evidence.counting import counted_receipts
from reshare.models import Reshare
from reshare.proofs.erasures import erases_original, is_about_absent, original_ended_by, vertices_in, with_original
from reshare.proofs.shares_left import deletions_of, erased_at, parties_that_stored, parties_with_new_shares
from reshare.rule.types import Kind

State = Reshare.State


def declare_if_unerased(snapshot: Snapshot) -> None:
    """Declare that this party's old share exists, if a DELETED in its name says otherwise."""
    view = snapshot.view
    if view.old_key and snapshot.old_share is not None and deletions_of(view.gid, [view.me], snapshot.signed):
        with transaction.atomic(savepoint=False), audit.recorded_last():
            declare_unerased(snapshot.old_share)


def update_holdings(
    row: Reshare, state: Reshare.State, alarms: Collection[str], snapshot: Snapshot, expected: Mapping[bytes, str]
) -> None:
    """Bring the ledger up to date with an attempt that has reached `state`. `row` still has its earlier state."""
    view = snapshot.view
    if row.rid in view.facts.completed:
        if row.completed_at is None:
            mark_replaced_later(row.identity_id, gid=view.gid, new_gid=bytes(row.new_gid or b""))
        if view.me in store_old_shares(row.identity_id, row, snapshot.signed, expected, now=snapshot.now):
            state_original_gone(row.identity_id, view.gid)
            store_old_shares(row.identity_id, row, snapshot.signed, expected, now=snapshot.now)
        return
    # Once an attempt is committed, the key needs its new shares. So they raise no alarm, even if it hangs.
    is_waiting = state == State.COMMITTED or (state in Reshare.OPEN and Alarm.HUNG not in alarms)
    if row.new_gid is not None or _has_released_deal(row, state):
        store_new_shares(row.identity_id, row, snapshot.signed, now=snapshot.now, is_waiting=is_waiting)
    if row.new_gid is not None and state not in Reshare.OPEN:
        _declare_discarded(row, snapshot)


def _has_released_deal(row: Reshare, state: Reshare.State) -> bool:
    """Return whether others may have finished a protocol that has failed here. It was then listed after round 1."""
    listed = Holding.objects.filter(key_id=row.identity_id, gid=row.rid)
    return state != State.RUNNING and listed.exists()


def awaits_failures(row: Reshare, snapshot: Snapshot) -> bool:
    """Return whether a party that is not written off may have a new share of an attempt without a description.

    Only the attempt's room can bring that party's FAILED, because letters and files need the description.
    """
    if row.new_gid is not None:
        return False
    listed = awaited().filter(key_id=row.identity_id, gid=row.rid).values_list("party", flat=True)
    return bool(parties_with_new_shares(bytes(row.rid or b""), map(bytes, listed), snapshot.signed))


def has_parked_shares(row: Reshare) -> bool:
    """Return whether a holder of a described attempt may still have its new share, and is not written off."""
    parked = awaited().filter(key_id=row.identity_id, gid=row.new_gid, kind=Holding.Kind.PARKED)
    return row.new_gid is not None and parked.exists()


def store_old_shares(
    key_id: UUID, row: Reshare, signed: Collection[receipts.Receipt], expected: Mapping[bytes, str], *, now: datetime
) -> set[bytes]:
    """Record the old shares of a complete attempt, and the copies that their DELETED receipts name.

    `row` may be unsaved, and `expected` are its `expected_signers`. Return the parties whose share still counts
    although a DELETED exists in their name.
    """
    gid, parties = bytes(row.gid or b""), list(map(bytes.fromhex, row.old_parties))
    generation = Generation(key_id, gid, gid, row.old_threshold or 0, is_old=True)
    deleted = deletions_of(gid, parties, signed)
    proving = [receipt for receipt in deleted if erases_original(receipt, expected.get(receipt.party))]
    absent = {receipt.party for receipt in proving if is_about_absent(receipt, deleted)}
    ends = {receipt.party: min(erased_at(receipt) or now, now) for receipt in proving if receipt.party not in absent}
    since = row.completed_at or (now if row.run else max(ends.values(), default=now))
    doubted = {receipt.party for receipt in deleted} - ends.keys()
    for declared in _lock_restored(generation, doubted):
        party, vertex = declared.party, original_ended_by(declared)
        if vertex is None:
            continue
        own = counted_receipts(row, (receipt for receipt in signed if receipt.party == party))
        if _is_vertex_of(party, vertex, own, expected.get(party)):
            ends[party] = min(datetime.fromtimestamp(declared.destroyed_at or 0, UTC), now)
        if party in ends or vertex in vertices_in(own):  # an accepted statement outlasts the removal of its card
            doubted.remove(party)
    store_shares(generation, rid=bytes(row.rid or b""), since=since, ends=dict.fromkeys(parties) | ends, stored=doubted)
    mark_absent(key_id, gid, Holding.Kind.SHARE, absent)
    for receipt in deleted:
        for encoded, declared in declarations.carried_by(receipt.body).items():
            if declared.gid == gid and declared.kind != "parked" and {declared.party, declared.signer} <= {*parties}:
                store_declaration(generation, encoded, declared, source=Source.RECEIVED)
        if count := declarations.undeclared_copies(receipt.body):
            store_undeclared(generation, party=receipt.party, count=count, since=since)
    return doubted


def _lock_restored(generation: Generation, parties: Collection[bytes]) -> list[declarations.Declaration]:
    """Return the last declarations about these parties' restored shares. The lock keeps them the last ones."""
    if not parties:
        return []
    rows = Holding.objects.filter(key_id=generation.key_id, gid=generation.gid, party__in=parties, kind="restored")
    locked = rows.order_by("party").select_for_update()
    return [declarations.parse(bytes(row.declaration)) for row in locked if row.declaration]


def _is_vertex_of(party: bytes, vertex: str, own: Collection[receipts.Receipt], expected: str | None) -> bool:
    """Return whether a vertex has stored the party's old or new share, or has its card. `own` are its receipts."""
    successor = first_signers(receipt for receipt in own if receipt.kind == receipts.STORED).get(party)
    if vertex in (expected, successor) or holds_now(party, vertex):
        return True
    return expected is None and vertex in vertices_in(own)


def state_original_gone(key_id: UUID, gid: bytes, *, stated_at: datetime | None = None) -> None:
    """Sign that the original of this party's erased share is gone. Only workers can call this.

    A vertex knows that only if it has destroyed the original itself. For a restored share, or one whose data key was
    absent, operators must have stated it.
    """
    share = KeyShare.objects.filter(identity=key_id, gid=gid).exclude(erased_at=None).select_related("identity").first()
    if share is None or session_keys_left(share):
        return
    is_known = share.backed_up_at is None and not was_absent(bytes(share.identity.public), gid)
    at = share.erased_at if is_known else stated_at
    if at is not None and (vertex := vertex_signatures.own_key()) is not None:
        with suppress(ShareUnusable):  # the party's identity key is destroyed
            declare_original_gone(share, at=at, countersign=partial(with_original, vertex=vertex))


def new_generation(key_id: UUID, row: Reshare, *, is_waiting: bool) -> Generation:
    """Return the generation of an attempt that is not complete. Its id is the attempt's, until the `gid` is known."""
    gid = bytes(row.new_gid or row.rid or b"")
    return Generation(key_id, gid, bytes(row.gid or b""), row.new_threshold, is_old=not is_waiting)


def store_new_shares(
    key_id: UUID, row: Reshare, signed: Collection[receipts.Receipt], *, now: datetime, is_waiting: bool
) -> None:
    """Record the new shares of an attempt that is not complete. Unless they are waiting, they are parked."""
    rid, parties = bytes(row.rid or b""), list(map(bytes.fromhex, row.new_parties))
    holders = parties_with_new_shares(rid, parties, signed)
    ends = {party: None if party in holders else now for party in parties}
    generation = new_generation(key_id, row, is_waiting=is_waiting)
    store_shares(generation, rid=rid, since=row.began_at or now, ends=ends, stored=parties_that_stored(rid, signed))


def _declare_discarded(row: Reshare, snapshot: Snapshot) -> None:
    """Declare that this party's new share is destroyed, once the keystore shows that.

    If its data key was absent, only operators can state that.
    """
    view, rid, share = snapshot.view, bytes(row.rid or b""), row.new_share
    if was_absent(view.me, new_gid := bytes(row.new_gid or b"")):
        mark_absent(row.identity_id, new_gid, Holding.Kind.PARKED, [view.me])
        return
    if rid in view.new_keys or not view.acceptor.has_issued(Kind.STORED, rid):
        return
    if share is not None and share.state in KeyShare.LIVING:
        return  # it is only missing
    if snapshot.has_losses and row.old_share is None:
        forget_lost_shares(row.identity_id, view.gid)
    if share is None and snapshot.old_share is not None and snapshot.old_share.backed_up_at is not None:
        return  # the party's earlier vertex has stored it, in another keystore
    holding = standing().filter(key_id=row.identity_id, gid=row.new_gid, party=view.me, kind="parked").first()
    if holding is not None and not (share is not None and session_keys_left(share)):
        declare_destroyed(row.identity, holding, at=share.erased_at if share and share.erased_at else snapshot.now)
