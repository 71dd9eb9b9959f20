"""Decisions of operators that another vertex is lost for good, and that it is not lost after all.

A subject is the id of one holding, or `holder:` with a peer's name or a party's keygen id. A share is lost only with
its vertex, so its id stands for all shares of its party. The original of a restored share stands only for itself,
because its party has another vertex now.
"""

from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from uuid import UUID, uuid5

from django.db import transaction
from django.db.models import Exists, OuterRef, Q, QuerySet
from django.db.models.functions import Now

from audit.declarations import WHOLE_KEY
from audit.holdings import originals, standing
from audit.losses import SHARES
from audit.models import Decision, Deletion, Holding
from keys import clock
from keys.models import KeyShare, PartyIdentity
from keys.names import verified_names
from mpc.identity import decode_keygen_id
from reshare.ledger.decisions import AT_ONCE, HOLDER, HoldingDecision, first_holdings
from reshare.models import Reshare
from reshare.orders.wake import wake_worker
from vertex.errors import ApiError

# An own party can have had a share at another vertex, before or after a restore. Only that one can be lost.
_IS_OWN_COPY = Exists(PartyIdentity.objects.filter(public=OuterRef("party"))) & Q(kind__in=Holding.COPIES)
IS_HERE = Exists(KeyShare.objects.filter(identity__public=OuterRef("party"), gid=OuterRef("gid"), erased_at=None))
_UNKNOWN = (
    "no verified holder has this name. Check the spelling. If the name was only reported by another vertex, use the "
    "party's keygen ID instead, or go to the key's page in the console. A removed peer has a name like \"c (removed)\""
)


class VertexLost(HoldingDecision):
    name = "vertex_lost"
    title = "Record as lost"
    meaning = (
        "The lost vertex's shares will no longer count as protection against losing a key, and reshares won't "
        "wait for their deletion. They stay on the Old shares page because someone could still find them. If the "
        "vertex comes back, it erases its old shares as usual."
    )
    done = "Recorded as lost. The Old shares page still counts it among the shares that could sign."
    condition = "confirm that the vertex is permanently lost and can't sign an erasure receipt"
    refusal = "this is not an outstanding share or copy at another vertex, or it is already recorded as lost"

    def candidates(self) -> QuerySet[Holding]:
        return standing().filter(~_IS_OWN_COPY, ~IS_HERE, lost_at=None).exclude(kind=Holding.Kind.STOLEN)

    def of_holders(self) -> QuerySet[Holding]:
        """Leave out whole keys and the backups of present shares, because people keep them outside the vertex."""
        return self.candidates().exclude(kind__in=WHOLE_KEY).exclude(kind__in=Holding.BACKUPS, is_old=False)

    def holdings(self, subject: str, *, lock: bool) -> list[Holding]:
        if not subject.startswith(HOLDER):
            share = _share_of_vertex(self.candidates(), subject)
            if share is None:
                return super().holdings(subject, lock=lock)
            parties, rows = {bytes(share.party): share.holder}, self.candidates().filter(kind__in=SHARES)
        else:
            parties, rows = parties_of(subject.removeprefix(HOLDER)), self.of_holders()
        own = set(map(bytes, PartyIdentity.objects.filter(public__in=list(parties)).values_list("public", flat=True)))
        others = {party: name for party, name in parties.items() if party not in own}
        present = [*present_shares(others, without=Holding.Kind.SHARE, lock=lock), *_replaced_shares(others)][:AT_ONCE]
        return [*present, *first_holdings(rows.filter(party__in=list(parties)), AT_ONCE - len(present), lock=lock)]

    def apply(self, rows: list[Holding], decision: Decision) -> None:
        unsaved = [row for row in rows if row._state.adding]
        for row in unsaved:
            row.since = clock.now()
        Holding.objects.bulk_create(unsaved)
        Holding.objects.filter(id__in=[row.id for row in rows]).update(lost_at=Now())
        wake_attempts(rows)


class VertexFound(HoldingDecision):
    name = "vertex_found"
    title = "Record as found"
    meaning = (
        "The vertex's current shares will count as protection against losing a key again, and reshares will "
        "wait for it to erase its old shares."
    )
    done = "It is no longer recorded as lost."
    condition = "confirm that this is not lost"
    refusal = "this is not recorded as lost"

    def candidates(self) -> QuerySet[Holding]:
        return standing().exclude(lost_at=None)

    def holdings(self, subject: str, *, lock: bool) -> list[Holding]:
        if subject.startswith(HOLDER):
            rows = self.candidates().filter(party__in=list(parties_of(subject.removeprefix(HOLDER))))
        elif (share := _share_of_vertex(self.candidates(), subject)) is not None:
            rows = self.candidates().filter(party=share.party, kind__in=SHARES)
        else:
            return super().holdings(subject, lock=lock)
        return first_holdings(rows, lock=lock)

    def apply(self, rows: list[Holding], decision: Decision) -> None:
        found = Holding.objects.filter(id__in=[row.id for row in rows])
        found.filter(kind=Holding.Kind.SHARE, is_old=False, key_absent=False).delete()
        found.update(lost_at=None)
        wake_attempts(rows)


LOST, FOUND = VertexLost(), VertexFound()


def _share_of_vertex(rows: QuerySet[Holding], subject: str) -> Holding | None:
    """Return the holding with this id if it stands for all shares of its party."""
    return rows.filter(id=UUID(subject), kind__in=SHARES).exclude(id__in=originals().values("id")).first()


def parties_of(holder: str) -> dict[bytes, str]:
    """Return the parties of a vertex or the party with a keygen id, each with its verified name or empty text.

    Raise ApiError if no holder has this name.
    """
    with suppress(ValueError):
        party = decode_keygen_id(holder)
        return {party: verified_names([party.hex()]).get(party.hex(), "")}
    quorums = KeyShare.objects.filter(state__in=KeyShare.SIGNING).values_list("parties", flat=True)
    old_quorums = _without_old_share().values_list("old_parties", flat=True)
    stored = {bytes(party).hex(): name for party, name in standing().exclude(holder="").values_list("party", "holder")}
    unnamed = {bytes(party).hex() for party in standing().filter(holder="").values_list("party", flat=True)}
    names = stored | verified_names(unnamed.union(*quorums, *old_quorums))
    if holder not in names.values():
        raise ApiError("bad_request_params", _UNKNOWN)
    return {bytes.fromhex(party): name for party, name in names.items() if name == holder}


def present_shares(parties: dict[bytes, str], *, without: Holding.Kind, lock: bool) -> list[Holding]:
    """Return an unsaved holding for each present share of these parties that has none of the kind `without`.

    With `lock`, lock this vertex's shares of the same generations, so that no reshare replaces them meanwhile.
    """
    wanted = {party.hex() for party in parties}
    listed = Holding.objects.filter(party__in=list(parties), kind=without).values_list("key_id", "gid", "party")
    known = {(key_id, bytes(gid), bytes(party)) for key_id, gid, party in listed}
    in_use = KeyShare.objects.filter(state__in=KeyShare.SIGNING).order_by("created_at")
    found = [
        (share, party)
        for share in in_use.only("identity", "gid", "threshold", "parties", "created_at")
        for party in map(bytes.fromhex, sorted(wanted.intersection(share.parties)))
        if (share.identity_id, bytes(share.gid or b""), party) not in known
    ][:AT_ONCE]
    if lock:
        shares = in_use.filter(id__in=[share.id for share, _ in found])
        locked = set(shares.select_for_update().values_list("id", flat=True))
        found = [(share, party) for share, party in found if share.id in locked]
    return [_unsaved(share, party, parties[party]) for share, party in found]


def _unsaved(share: KeyShare, party: bytes, holder: str) -> Holding:
    """Return the holding of a party's present share. It is the same for each operator that decides about it."""
    return Holding(
        id=uuid5(share.id, party.hex()),
        key_id=share.identity_id,
        gid=share.gid or b"",
        origin=share.gid or b"",
        threshold=share.threshold or 0,
        is_old=False,
        party=party,
        holder=holder,
        kind=Holding.Kind.SHARE,
        count=1,
        serial=-1,
        since=share.created_at,
    )


def _without_old_share() -> QuerySet[Reshare]:
    """Return the incomplete attempts of which this vertex has a new share, but no old share in use."""
    waiting = Reshare.objects.filter(new_share__state__in=KeyShare.WAITING, completed_at=None)
    return waiting.exclude(old_share__state__in=KeyShare.SIGNING)


def _replaced_shares(parties: dict[bytes, str]) -> Iterator[Holding]:
    """Yield an unsaved holding for each unerased share of these parties that such an attempt is to replace.

    This needs no lock, because a completion makes the holding old, whichever of the two is stored first.
    """
    others = {party.hex() for party in parties}
    attempts = _without_old_share().filter(old_parties__has_any_keys=sorted(others)).defer("hellos")
    listed = Holding.objects.filter(gid__in=attempts.values("gid"), party__in=list(parties), kind=Holding.Kind.SHARE)
    known = {(key_id, bytes(gid), bytes(party)) for key_id, gid, party in listed.values_list("key_id", "gid", "party")}
    deletions = Deletion.objects.filter(party__in=list(parties), state=Deletion.State.ERASED)
    erased = deletions.filter(attempt__in=[row.attempt for row in attempts]).values_list("attempt", "party")
    gone = {(attempt, bytes(party)) for attempt, party in erased}
    for row in sorted(attempts, key=lambda row: row.created_at):
        gid = bytes(row.gid or b"")
        for party in map(bytes.fromhex, sorted(others.intersection(row.old_parties))):
            if (row.identity_id, gid, party) not in known and (row.attempt, party) not in gone:
                known.add((row.identity_id, gid, party))
                # This vertex may have no row of the old generation, so an unsaved one describes it.
                old = KeyShare(
                    id=uuid5(row.identity_id, gid.hex()),
                    identity_id=row.identity_id,
                    gid=gid,
                    threshold=row.old_threshold,
                    created_at=row.created_at,
                )
                yield _unsaved(old, party, parties[party])


def wake_attempts(rows: list[Holding]) -> None:
    """Have workers update the attempts that have left these holdings, or have made these shares."""
    about = Q(gid__in=[row.origin for row in rows]) | Q(new_gid__in=[row.gid for row in rows], ended_at=None)
    for attempt in Reshare.objects.filter(about).select_related("session").defer("hellos"):
        transaction.on_commit(partial(wake_worker, attempt), robust=True)
