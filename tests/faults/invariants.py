"""Checks of the invariants of docs/internals/lifecycle.md, for example that a key is never lost.

The checks don't use the product's code that decides how a reshare ends, because they must find mistakes in it.
"""

from collections import defaultdict
from collections.abc import Iterator
from typing import Any

from audit import chain
from tests.faults.evidence import Attempt, Evidence, StoredShare

ALIVE = frozenset({"active", "retiring"})
LIVED = frozenset({"active", "retiring", "superseded", "erased"})  # states of shares that are or have been active


def violations(evidence: Evidence, restored: frozenset[str] = frozenset()) -> list[str]:
    """Return a message for each violation of an invariant.

    `restored`: the parties (hex) whose keystore was replaced by an old copy. They may have lost shares, and may
    contradict receipts that they signed before.
    """
    attempts: dict[bytes, list[Attempt]] = defaultdict(list)
    for attempt in evidence.attempts:
        attempts[attempt.rid].append(attempt)
    found: list[str] = []
    by_gid: dict[bytes, list[Attempt]] = defaultdict(list)
    for seen in attempts.values():
        known = next((attempt for attempt in seen if attempt.new_gid is not None), seen[0])
        by_gid[known.gid].append(known)
        found += _one_outcome(evidence, known, restored)
    for gid, known_of in by_gid.items():
        found += _never_lost(evidence, gid, known_of, restored)
        found += _never_two(evidence, gid, known_of)
    return found + list(_equivocations(evidence, restored))


def _shares(evidence: Evidence, gid: bytes | None) -> list[StoredShare]:
    return [share for share in evidence.shares if share.gid == gid]


def _lived(evidence: Evidence, attempt: Attempt) -> set[str]:
    """Return the parties whose new share of this attempt is active or has been active."""
    if attempt.new_gid is None:
        return set()
    now = {party for party, gid in evidence.active if gid == attempt.new_gid}
    return now | {share.party for share in _shares(evidence, attempt.new_gid) if share.state in LIVED}


def _never_lost(evidence: Evidence, gid: bytes, attempts: list[Attempt], restored: frozenset[str]) -> Iterator[str]:
    """Check I1: the key is never lost. Enough old shares to sign must exist, or else all new shares of one
    attempt.

    Skip this check after a later reshare, which may erase the new shares.
    """
    if any(_lived(evidence, attempt) for attempt in attempts) and any(
        attempt.gid == each.new_gid for each in attempts for attempt in evidence.attempts
    ):
        return
    old = evidence.readable_shares(gid)
    if len(old) >= attempts[0].t:
        return
    for attempt in attempts:
        if attempt.new_gid is None:
            continue
        stored = {share.party for share in evidence.readable_shares(attempt.new_gid)}
        if stored >= set(attempt.new) - restored:
            return
    yield f"I1: {len(old)} old shares of {gid.hex()[:8]} are left, and no attempt is stored everywhere"


def _never_two(evidence: Evidence, gid: bytes, attempts: list[Attempt]) -> Iterator[str]:
    """Check I2: two quorums never exist at the same time."""
    alive = [attempt for attempt in attempts if _lived(evidence, attempt)]
    if len({attempt.rid for attempt in alive}) > 1:
        yield f"I2: two attempts of {gid.hex()[:8]} have active shares"
    if alive and len(old := evidence.readable_shares(gid)) >= alive[0].t:
        yield f"I2: a new share is active while {len(old)} old ones of {gid.hex()[:8]} open: {_where(old)}"


def _where(shares: list[StoredShare]) -> str:
    return ", ".join(f"{share.vertex} {share.state}" for share in shares)


def _one_outcome(evidence: Evidence, attempt: Attempt, restored: frozenset[str]) -> Iterator[str]:
    """Check I3 and I5: a reshare attempt has the same outcome for all parties.

    Also check a part of I2: no new share is active before enough parties have deleted their old shares.
    """
    lived = _lived(evidence, attempt)
    stored = _signers(evidence, "STORED", attempt)
    destroyed = {
        share.party
        for share in _shares(evidence, attempt.new_gid)
        if share.party in stored - restored
        and (share.state == "discarded" or (share.state in ("quarantined", "parked") and not share.readable))
    }
    if lived and destroyed:
        yield f"I3: {attempt.rid.hex()[:8]} is active somewhere and destroyed elsewhere"
    confirmed, aborted = (_signers(evidence, kind, attempt) & set(attempt.old) for kind in ("CONFIRMED", "ABORTED"))
    committed = len(confirmed) >= attempt.d
    if committed and len(aborted) >= len(attempt.old) - attempt.d + 1:
        yield f"I5: {attempt.rid.hex()[:8]} is committed and aborted"
    if not committed and _signers(evidence, "DELETED", attempt):
        yield f"I5: a share was deleted for {attempt.rid.hex()[:8]}, which is not committed"
    if lived and len(_signers(evidence, "DELETED", attempt)) < attempt.d:
        yield f"I2: {attempt.rid.hex()[:8]} is active before {attempt.d} have deleted"


def _signers(evidence: Evidence, kind: str, attempt: Attempt) -> set[str]:
    return {party for signed_kind, party, rid, _, _ in evidence.receipts if signed_kind == kind and rid == attempt.rid}


def _equivocations(evidence: Evidence, restored: frozenset[str]) -> Iterator[str]:
    """Check that no party has signed contradictory receipts. Skip parties with an old copy of their keystore."""
    kinds: dict[tuple[str, bytes], set[str]] = defaultdict(set)
    digests: dict[tuple[str, bytes, str], set[bytes]] = defaultdict(set)
    for kind, party, rid, _, digest in evidence.receipts:
        if party in restored:
            continue
        kinds[party, rid].add(kind)
        if digest:
            digests[party, rid, kind].add(digest)
    for (party, rid), signed_kinds in kinds.items():
        for pair in ({"CONFIRMED", "ABORTED"}, {"STORED", "FAILED"}):
            if pair <= signed_kinds:
                yield f"equivocation: {party[:8]} signed {' and '.join(sorted(pair))} about {rid.hex()[:8]}"
    for (party, rid, kind), signed in digests.items():
        if len(signed) > 1:
            yield f"equivocation: {party[:8]} signed {kind} with two digests about {rid.hex()[:8]}"


def broken_chain(events: list[tuple[Any, ...]]) -> str | None:
    """Verify the hash chain of an audit log. Return the error, or None if the chain is valid."""
    entries = (
        chain.Entry(seq, time, action, actor, subject, data, bytes(previous), bytes(hash_))
        for seq, time, action, actor, subject, data, previous, hash_ in events
    )
    try:
        chain.verify(entries)
    except chain.Broken as broken:
        return str(broken)
    return None
