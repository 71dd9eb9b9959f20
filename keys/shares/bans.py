"""Bans of parties that failed a check of the oblivious transfers (cryptography.md, section 9).

A share has a separate secret state (`PairState`) for the transfers with every other party. A failed check may be a
party's attempt to guess this secret. A reshare with this party would allow another guess, so an operator must first
lift the ban.
"""

from collections.abc import Collection, Iterable, Mapping
from typing import Any
from uuid import UUID

import structlog
from django.db import transaction
from django.utils import timezone

from audit import services as audit
from audit.models import Decision
from audit.peer_names import with_peers
from audit.services import DecisionKind, Question
from keys import clock
from keys.models import KeyShare, PairState, Scheme
from keys.shares import queries
from keys.shares.storage import pair_open
from keystore import KeystoreUnavailable, keystore
from mpc.identity import encode_keygen_id
from vertex.errors import ApiError, get_or_refuse

log = structlog.get_logger()
KIND = "lift_bans"


def is_banned(row: PairState) -> bool:
    """Return whether a party is banned, according to its database row or the keystore.

    A ban also destroys a key in the keystore, so a database restore can't hide the ban. Call this before each use of
    the row's secret state, because another session may have banned the party.
    """
    return row.banned_at is not None or row.data_key is None or not keystore().keys.exists(row.data_key)


def ban_parties(share: KeyShare, parties: Collection[bytes], *, reason: str) -> None:
    """Ban parties, so that this share is no longer used together with them."""
    for party in sorted(parties):
        with transaction.atomic():
            PairState.objects.get_or_create(share=share, peer=party)
            row = PairState.objects.select_for_update().get(share=share, peer=party)
            if row.banned_at is None:
                ban(row, reason=reason)


def ban(row: PairState, *, reason: str) -> None:
    """Ban one party, so that this share is no longer used together with it. The caller must lock the party's row.

    Also destroy the key of the secret state with this party, so that a database restore can't undo the ban. If the
    keystore doesn't answer, `destroy_banned_pairs` destroys the key later.
    """
    try:
        if row.data_key:
            keystore().keys.destroy(row.data_key)
        row.data_key = None
    except KeystoreUnavailable:
        log.exception("key_of_banned_pair_left", share=str(row.share_id))
    row.sealed, row.banned_at = None, timezone.now()
    row.save(update_fields=["sealed", "data_key", "banned_at"])
    _record_ban(row, reason)


def record_missing_pairs(suspects: Collection[PairState]) -> None:
    """Record a ban for each of these pair states whose key is really missing, so that operators can lift it.

    A restored database may have forgotten the ban, or the keystore has lost the key. Nothing is destroyed.
    """
    existing = set(keystore().uncached_keys().list()) if suspects else set()
    for row in suspects:
        if row.data_key not in existing:
            _record_unusable(row, "the keystore lacks the pairwise secrets with this holder")


def record_unreadable_pairs(share: KeyShare) -> None:
    """Record a ban for each pair state that is missing or damaged, so that the key's page shows how to repair it."""
    if share.scheme != Scheme.ECDSA:
        return
    keys = keystore().uncached_keys()
    for row in queries.pairs_of(share.id):
        if row.sealed is not None and pair_open(row, gid=bytes(share.gid or b""), keys=keys) is None:
            _record_unusable(row, "the pairwise secrets with this holder are missing or damaged")


@transaction.atomic
def _record_unusable(row: PairState, reason: str) -> None:
    row.banned_at = timezone.now()
    if PairState.objects.filter(id=row.id, banned_at=None).update(banned_at=row.banned_at):
        _record_ban(row, reason)


def _record_ban(row: PairState, reason: str) -> None:
    data = {"peer": bytes(row.peer).hex(), "check": reason}
    audit.record(action="pair.banned", actor="system", subject=str(row.share_id), data=data)


def destroy_banned_pairs() -> None:
    """Destroy the keys of the secret states with banned parties. Idempotent.

    Such a key still exists if the keystore did not answer at the time of the ban.
    """
    for row in PairState.objects.filter(banned_at__isnull=False, sealed=None, data_key__isnull=False):
        keystore().keys.destroy(str(row.data_key))
        PairState.objects.filter(id=row.id).update(data_key=None)


def open_bans(share: KeyShare) -> list[PairState]:
    """Return the rows of the parties that the database lists as banned for this share, without lifted bans."""
    return [pair for pair in queries.unlifted_pairs(share.id) if pair.banned_at is not None]


def refuse_banned(share: KeyShare, parties: Collection[bytes]) -> None:
    """Raise ApiError `reshare_conflict` if the database lists one of these parties as banned."""
    _refuse(pair for pair in open_bans(share) if bytes(pair.peer) in parties)


def refuse_banned_by_keystore(share: KeyShare, parties: Collection[bytes]) -> None:
    """Raise ApiError `reshare_conflict` if the database or the keystore shows that a party is banned.

    Only workers can call this. If the share is gone, check only the database, because the share's keys in the
    keystore are gone too.
    """
    pairs = [pair for pair in queries.unlifted_pairs(share.id) if pair.peer in parties]
    if share.sealed_share is not None and not share.is_missing:
        record_missing_pairs([pair for pair in pairs if pair.banned_at is None and is_banned(pair)])
    _refuse(pair for pair in pairs if pair.banned_at is not None)


def banned_parties(share: KeyShare) -> tuple[bytes, ...]:
    """Return the parties that are banned according to the database or the keystore, without lifted bans.

    Only workers can call this.
    """
    return tuple(bytes(pair.peer) for pair in queries.unlifted_pairs(share.id) if is_banned(pair))


def _refuse(pairs: Iterable[PairState]) -> None:
    if names := ", ".join(encode_keygen_id(bytes(pair.peer)) for pair in pairs):
        raise ApiError(
            "reshare_conflict",
            f"banned for a failed check: {with_peers(names)}. Leave these parties out of the quorum, or ask an "
            "operator to lift the ban (on the key's page, or with POST /keys/{key_id}/lift-bans). A pairwise secret "
            "that is missing from this vertex's keystore also counts as a ban",
        )


def statement_of(share: KeyShare) -> dict[str, Any]:
    """Return the statement that operators confirm when they lift a share's bans. It doesn't cover later bans."""
    return {
        "decision": KIND,
        "key_id": str(share.id),
        "gid": bytes(share.gid or b"").hex(),
        "banned": [
            {"keygen_id": encode_keygen_id(bytes(pair.peer)), "at": pair.banned_at.isoformat()}
            for pair in open_bans(share)
            if pair.banned_at is not None
        ],
    }


def describe_bans(share: KeyShare) -> dict[str, Any]:
    """Return the bans of a share for the API and the console, including lifted ones.

    `statement_hash` is the hash that a decision to lift the bans must name.
    """
    pairs = share.pairs.filter(banned_at__isnull=False).order_by("peer").defer("sealed")
    proposal = audit.open_proposal(kind=KIND, subject=str(share.id))
    return {
        "parties": [
            {
                "keygen_id": encode_keygen_id(bytes(pair.peer)),
                "banned_at": pair.banned_at,
                "lifted_by": pair.lifted_by or None,
            }
            for pair in pairs
        ],
        "statement_hash": audit.statement_hash(statement_of(share)).hex(),
        "proposed_by": proposal.proposed_by if proposal is not None else None,
    }


class LiftBans(DecisionKind):
    """The decision of operators to lift all bans of a share, so that a reshare may include the banned parties."""

    name = KIND
    title = "Lift the ban"
    meaning = (
        "The next reshare or refresh of this key may set up new secrets with these holders. Each setup gives a "
        "cheating holder another guess at this vertex's secrets, so lift the ban only if you know what went wrong."
    )
    done = "The ban is lifted."

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        share = lock_share(subject)
        list(share.pairs.select_for_update().exclude(banned_at=None).values("id"))
        if not open_bans(share):
            raise ApiError("bad_request_params", "no counterparty of this share is banned")
        return Question(statement_of(share), user_id=share.user_id, involved=audit.owner_actors(share.user.owner_name))

    def carry_out(self, decision: Decision) -> None:
        pairs = [pair.pk for pair in open_bans(lock_share(decision.subject))]
        PairState.objects.filter(id__in=pairs).update(lifted_by=decision.decided_by, lifted_at=clock.now())


def lock_share(key_id: str) -> KeyShare:
    """Return a share by its key id, and lock its row for this transaction.

    Raises ApiError `key_id_not_exists` if there is no such share.
    """
    shares = KeyShare.objects.select_for_update(of=("self",)).select_related("identity", "user__owner")
    return get_or_refuse(shares, "key_id_not_exists", "there is no such key", id=UUID(key_id))
