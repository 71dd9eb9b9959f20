"""The facts about an erased share that pages, API and reports show."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from dataclasses import asdict
from datetime import datetime
from typing import Any
from uuid import UUID

import msgspec
from django.db.models import Q

from keys.erasures.facts import Claim, ErasureFacts, Fact
from keys.models import Erasure, ErasureClaim, KeyShare
from mpc.identity import encode_keygen_id


def facts_of(share_ids: Iterable[UUID]) -> dict[UUID, ErasureFacts]:
    """Return the facts about each of these erased shares. A share without an `Erasure` row is not covered."""
    return {share_id: _facts(rows) for share_id, rows in _erasures_of(list(share_ids)).items()}


def _erasures_of(share_ids: Collection[UUID]) -> dict[UUID, list[Erasure]]:
    """Return the erasures of each share, the oldest first."""
    rows = Erasure.objects.filter(share_id__in=share_ids).order_by("id")
    found = defaultdict[UUID | None, list[Erasure]](list)
    for row in rows:
        found[row.share_id].append(row)
    return {share_id: found[share_id] for share_id in share_ids}


def own_claims(which: Q, at: datetime | None = None) -> list[Claim]:
    """Return an unsigned claim about each of these erased shares. By default, it is dated by its latest change."""
    shares = KeyShare.objects.filter(which).order_by("created_at")
    rows = list(shares.values_list("id", "gid", "identity__public", "created_at"))
    erasures, claims = _erasures_of([row[0] for row in rows]), []
    for share_id, gid, party, created_at in rows:
        facts = _facts(erasures[share_id])
        since = max((row.memory_withdrawn_at or row.created_at for row in erasures[share_id]), default=created_at)
        latest = max(since, facts.memory.time or since, facts.snapshots.time or since)
        claims.append(Claim(bytes(gid or b"").hex(), bytes(party).hex(), facts, at or latest))
    return claims


def claims_about(gids: Collection[bytes], *, with_own_signed: bool = False) -> list[Claim]:
    """Return the peers' signed claims about these generations, oldest first, and then this vertex's own records."""
    rows = ErasureClaim.objects.filter(Q() if with_own_signed else ~Q(signer=ErasureClaim.OWN), gid__in=gids)
    stored = rows.order_by("at").values_list("encoded", flat=True)
    own = own_claims(Q(gid__in=gids, state__in=(KeyShare.State.ERASED, KeyShare.State.DISCARDED)))
    return [*(msgspec.json.decode(encoded, type=Claim) for encoded in stored), *own]


def claim_data(claim: Claim) -> dict[str, Any]:
    """Return a claim for the API."""
    keygen_id = encode_keygen_id(bytes.fromhex(claim.party))
    return {"gid": claim.gid, "keygen_id": keygen_id, "is_claim": claim.signature is not None, **asdict(claim.facts)}


def _facts(erasures: Sequence[Erasure]) -> ErasureFacts:
    if not erasures:
        return ErasureFacts()
    row = erasures[-1]
    memory = Fact("reported", row.memory_cleared_at) if row.is_only_reported else _fact(row.memory_cleared_at)
    snapshots = _fact(row.root_key_rotated_at) if row.has_snapshot_protection else Fact()
    if snapshots.time is None and row.declared_uncopied_at is not None:
        snapshots = Fact("reported", row.declared_uncopied_at)
    return ErasureFacts(memory, snapshots)


def _fact(time: datetime | None) -> Fact:
    return Fact("pending" if time is None else "done", time)
