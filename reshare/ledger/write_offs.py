"""Decisions of operators that a share was stolen, and that its holder refuses to erase it.

Both end the wait for an erasure, and the share keeps counting towards an old quorum. Unlike a loss, neither says that
the holder is without its share, so neither changes its status in a reshare or permits a rescue.

A subject is the id of one holding, or `holder:` with a vertex's name or a party's keygen id.
"""

from contextlib import nullcontext, suppress

from django.db.models import Exists, OuterRef, Q, QuerySet
from django.db.models.functions import Now

from audit import services as audit
from audit.declarations import WHOLE_KEY
from audit.holdings import awaited, standing
from audit.losses import SHARES
from audit.models import Decision, Holding
from keys.models import PartyIdentity
from keys.names import parties_called
from keys.shares.holdings import Generation
from keys.shares.thefts import record_theft
from reshare.ledger.decisions import AT_ONCE, HOLDER, HoldingDecision, first_holdings
from reshare.ledger.losses import IS_HERE, parties_of, present_shares, wake_attempts
from vertex.errors import ApiError


class ShareStolen(HoldingDecision):
    name = "share_stolen"
    title = "Record as stolen"
    meaning = (
        "The ledger will list a thief's copy of each of these shares for ever, and count it among the shares that "
        "could sign. A reshare makes that copy useless, unless enough other shares or backups of its generation "
        "remain. Tell the other holders, because each company keeps its own record."
    )
    done = "Recorded as stolen. Reshare the keys whose current shares were stolen, and destroy the old backups."
    condition = "confirm that somebody has taken or copied this, or may have"
    refusal = (
        "this is not a share or a backup that the ledger lists, or it is already recorded as stolen. If a whole key "
        "was stolen, move the funds"
    )

    def candidates(self) -> QuerySet[Holding]:
        """Leave out the shares in this vertex's keystore, because it must still erase them."""
        kinds = Q(~IS_HERE, kind__in=SHARES) | Q(kind__in=Holding.BACKUPS)
        return standing().filter(kinds, stolen_at=None)

    def holdings(self, subject: str, *, lock: bool) -> list[Holding]:
        """For a holder, return what its keystore has: present and old shares, but no backups."""
        if not subject.startswith(HOLDER):
            return super().holdings(subject, lock=lock)
        parties = parties_of(subject.removeprefix(HOLDER))
        present = present_shares(parties, without=Holding.Kind.STOLEN, lock=lock)
        old = self.candidates().filter(party__in=list(parties), kind__in=SHARES, is_old=True)
        return [*present, *first_holdings(old, AT_ONCE - len(present), lock=lock)]

    def apply(self, rows: list[Holding], decision: Decision) -> None:
        Holding.objects.filter(id__in=[row.id for row in rows if not row._state.adding]).update(stolen_at=Now())
        with audit.recorded_last():
            for row in rows:
                generation = Generation(row.key_id, bytes(row.gid), bytes(row.origin), row.threshold, row.is_old)
                record_theft(generation, bytes(row.party), holder=row.holder, actor=decision.decided_by or "")
        wake_attempts(rows)


class ErasureRefused(HoldingDecision):
    name = "erasure_refused"
    title = "Record a refusal to erase"
    meaning = (
        "Reshares will no longer wait for the holder to erase these old shares and copies. They stay on the Old "
        "shares page, and count among the shares that could sign. If the holder erases them after all, its receipt "
        "removes them as usual."
    )
    done = "Refusal recorded. The Old shares page still counts this among the shares that could sign."
    condition = "confirm that the holder was asked to erase this, and has refused or doesn't respond"
    refusal = (
        "this is not an old share or copy that another vertex must erase, or its erasure is no longer awaited. If "
        "the holder still has a current share, first reshare the key without it"
    )

    def candidates(self) -> QuerySet[Holding]:
        is_own = Exists(PartyIdentity.objects.filter(public=OuterRef("party")))
        return awaited().filter(~is_own, Q(is_old=True) | Q(kind__in=WHOLE_KEY))

    def of_holders(self) -> QuerySet[Holding]:
        """Leave out whole keys, because each of them can sign alone and deserves its own decision."""
        return self.candidates().exclude(kind__in=WHOLE_KEY)

    def holdings(self, subject: str, *, lock: bool) -> list[Holding]:
        """For a holder, include the parties that only bear its name, so that a joining vertex needs one decision."""
        if not subject.startswith(HOLDER):
            return super().holdings(subject, lock=lock)
        parties = parties_called(name := subject.removeprefix(HOLDER))
        with suppress(ApiError) if parties else nullcontext():
            parties.update(parties_of(name))
        return first_holdings(self.of_holders().filter(party__in=list(parties)), lock=lock)

    def apply(self, rows: list[Holding], decision: Decision) -> None:
        Holding.objects.filter(id__in=[row.id for row in rows]).update(refused_at=Now())
        wake_attempts(rows)


STOLEN, REFUSED = ShareStolen(), ErasureRefused()
