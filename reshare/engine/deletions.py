"""Rows of the deletion table, which shows whether each old party of a reshare has deleted its share.

Each row also has the statement that operators read before they confirm the deletion.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from django.conf import settings
from django.db import transaction

from audit import declarations
from audit import services as audit
from audit.holdings import standing
from audit.models import Deletion
from audit.queries import declarations_about
from keys.models import KeyShare, ShareExport
from keys.selectors import public_key_hex
from keys.shares.copies import declare_destroyed
from mpc.identity import encode_keygen_id
from reshare import webhook_events
from reshare.engine import queries
from reshare.models import Reshare
from reshare.params import reshare_params
from reshare.rule.facts import counts_for
from reshare.rule.types import Attempt, DeletionState, Kind, OrderKind, Receipt
from reshare.rule.view import View


def local_shares(row: Reshare) -> dict[bytes, KeyShare]:
    """Return the old shares of this attempt that are on this vertex, by party."""
    parties = [bytes.fromhex(party) for party in row.old_parties]
    found = queries.old_shares_by_party(row, parties)
    return found | ({bytes(row.identity.public): row.old_share} if row.old_share is not None else {})


def statement_of(row: Reshare, party: bytes, share: KeyShare | None, stored: Iterable[bytes]) -> dict[str, Any]:
    """Return the facts that operators read before they confirm the deletion of this party's share.

    `share` is None if it is not on this vertex.
    """
    own = party == bytes(row.identity.public)
    generation = row.old_share.generation if row.old_share else 1
    return {
        "key": {
            "key_id": str(share.id) if share else "",
            "scheme": row.scheme,
            "public_key": public_key_hex(row.scheme, row.public_key) or "",
            "generation": generation,
            "gid": bytes(row.gid or b"").hex(),
        },
        "old": _quorum(row.old_parties, row.old_threshold or 0, generation, share),
        "new": _quorum(row.new_parties, row.new_threshold, generation + 1, row.new_share if own else None),
        "rid": row.attempt,
        "digest": bytes(row.digest).hex() if row.digest is not None else "",
        "deletions_required": row.deletions_required or 0,
        "stored": sorted(encode_keygen_id(signer) for signer in stored),
        "exports": [{"time": e.created_at.isoformat(), "caller": e.caller, "kind": e.kind} for e in _exports(share)],
    }


def _exports(share: KeyShare | None) -> list[ShareExport]:
    return queries.exports_of(share.id) if share else []


def _quorum(parties: list[str], threshold: int, generation: int, share: KeyShare | None) -> dict[str, Any]:
    return {
        "threshold": threshold,
        "parties": [encode_keygen_id(bytes.fromhex(party)) for party in parties],
        "generation": generation,
        "key_id": str(share.id) if share else "",
    }


def _rows_of(row: Reshare) -> dict[bytes, Deletion]:
    """Return an attempt's rows in the deletion table, by party."""
    return {bytes(deletion.party): deletion for deletion in queries.deletions_of(row.attempt)}


def own_row(row: Reshare, share: KeyShare) -> Deletion:
    """Return the row of this party's old share in the deletion table. Create the row if it is missing."""
    party = bytes(row.identity.public)
    return _rows_of(row).get(party) or open_row(row, party, share)


def open_row(row: Reshare, party: bytes, share: KeyShare | None, stored: Iterable[bytes] = ()) -> Deletion:
    """Create the row of an old party's share in the deletion table, unless another worker has just done so."""
    asker = share or row
    if not type(asker).user.is_cached(asker):
        asker.user = queries.user_by_id(asker.user_id)
    user, session = asker.user, row.session if share is not None else None
    return audit.deletion_open(
        attempt=row.attempt,
        party=party,
        keygen_id=encode_keygen_id(party),
        own=share is not None,
        gid=bytes(row.gid or b""),
        key_id=share.id if share is not None else None,
        statement=statement_of(row, party, share, stored),
        requested_by=(reshare_params(session).get("actor") if session is not None else None) or f"user:{user.id}",
        owner=user.owner_name,
    )


def update_from_receipts(row: Reshare, attempt: Attempt, view: View) -> None:
    """Update an attempt's rows in the deletion table from the parties' receipts. Create missing rows.

    Receipts decide the states of rows only for parties on other vertices. For parties on this vertex, the commit rule
    sets the states, and this function only records this party's vote to abort.
    """
    counted = [receipt for receipt in view.receipts if counts_for(receipt, attempt)]
    stored = {receipt.party for receipt in counted if receipt.kind == Kind.STORED}
    complete = attempt.rid in view.facts.stored
    opened = _rows_of(row)
    changes = opened.keys() < set(attempt.old) or (
        complete and any(record.ready_at is None for record in opened.values())
    )
    shares = local_shares(row) if changes else {}
    for party in attempt.old:
        if party == view.me and row.old_share is None:
            continue
        deletion = opened.get(party) or open_row(row, party, shares.get(party), stored)
        if complete and deletion.ready_at is None:
            audit.deletion_ready(deletion=deletion, statement=statement_of(row, party, shares.get(party), stored))
            if deletion.state == DeletionState.PENDING:
                webhook_events.deletion_changed(row, deletion, DeletionState.PENDING)
        state = _own_abort(row, deletion, attempt, view) if party == view.me else _state_from_receipts(party, counted)
        if (deletion.own and party != view.me) or state in (None, deletion.state):
            continue
        if audit.deletion_mark(attempt=row.attempt, party=party, state=state):
            is_skipped = (deletion.state, state) == (DeletionState.PENDING, DeletionState.ERASED)
            if is_skipped and any((receipt.party, receipt.kind) == (party, Kind.CONFIRMED) for receipt in counted):
                webhook_events.deletion_changed(row, deletion, DeletionState.CONFIRMED)
            webhook_events.deletion_changed(row, deletion, state)


def _own_abort(row: Reshare, deletion: Deletion, attempt: Attempt, view: View) -> DeletionState | None:
    """Return `ABORTED` if this party has voted to abort and its `Deletion` must show that, else None.

    If an operator has since ordered this party to erase its share, the row stays `confirmed`. The row is locked, so
    that no such order can arrive during this check.
    """
    vote = view.acceptor.vote(attempt.rid)
    if vote is None or vote.kind != Kind.ABORTED or deletion.state == DeletionState.ABORTED:
        return None
    Deletion.objects.select_for_update().get(pk=deletion.pk)
    ordered = Reshare.objects.filter(id=row.id, orders__has_key=str(OrderKind.ERASE)).exists()
    return None if ordered else DeletionState.ABORTED


def _state_from_receipts(party: bytes, receipts: Iterable[Receipt]) -> DeletionState | None:
    kinds = {receipt.kind for receipt in receipts if receipt.party == party}
    for kind, state in (
        (Kind.DELETED, DeletionState.ERASED),
        (Kind.CONFIRMED, DeletionState.CONFIRMED),
        (Kind.ABORTED, DeletionState.ABORTED),
    ):
        if kind in kinds:
            return state
    return None


def attestation(
    row: Reshare, share: KeyShare | None, checks: Mapping[str, bool], *, kind: str, method: str
) -> dict[str, Any]:
    """Return the body of this party's DELETED receipt: how and when its share was erased, and what was checked.

    It carries the party's declarations, so that no ledger learns of the erasure before it learns of the copies.
    """
    me, gid, exports = bytes(row.identity.public), bytes(row.gid or b""), len(_exports(share))
    if exports:
        stated = standing().filter(key_id=row.identity_id, gid=gid, party=me, kind="backup").exclude(stated_at=None)
        with transaction.atomic(), audit.recorded_last():
            for holding in stated:
                declare_destroyed(row.identity, holding, at=holding.stated_at or holding.since)
        exports = len(_exports(share))
    deletion, destroyed = _rows_of(row).get(me), False
    # The operators' statement covers only the copies that they were shown.
    if deletion is not None and deletion.exports_destroyed and len(deletion.statement["exports"]) >= exports:
        destroyed, exports = True, len(deletion.statement["exports"])
    known = {encoded: declarations.parse(encoded) for encoded in declarations_about(row.identity_id, gid)}
    own = [encoded for encoded, declaration in known.items() if (declaration.signer, declaration.gid) == (me, gid)]
    return {
        **({declarations.FIELD: own} if own else {}),
        **({declarations.UNCOPIED: True} if settings.VERTEX_KEYSTORE_UNCOPIED else {}),
        "method": method,
        "keystore": kind,
        "time": share.erased_at.isoformat() if share is not None and share.erased_at else "",
        "checks": dict(checks),
        "exports": exports,
        "exports_destroyed": destroyed,
    }
