"""Decisions of operators about holdings, and the one that this vertex's copies are destroyed.

A subject is the id of one holding, or `holder:<name>` for all that a vertex has of old generations.
"""

from abc import abstractmethod
from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC
from typing import Any, ClassVar
from uuid import UUID

from django.db import transaction
from django.db.models import Exists, OuterRef, Q, QuerySet

from audit import services as audit
from audit.declarations import WHOLE_KEY
from audit.holdings import originals, standing
from audit.losses import SHARES
from audit.models import Decision, Holding
from audit.services import DecisionKind, Question
from audit.services.decisions import FactsChanged
from keys.models import KeyShare, PartyIdentity
from keys.names import verified_names
from keys.shares.copies import declare_destroyed, declare_disputed
from keys.shares.holdings import to_declare
from keys.shares.storage import ShareUnusable
from reshare.ledger.intake import end_original
from reshare.models import MovedKey
from reshare.orders import moves
from reshare.orders.destruction import state_destroyed
from vertex.errors import ApiError
from vertex.liveness import reconciled

HOLDER = "holder:"
AT_ONCE, _LISTED = 1_000, 20  # the holdings that one decision covers, and those that its statement names


class HoldingDecision(DecisionKind):
    """A kind of decision about holdings. `refusal` says which ones it can be about."""

    condition: ClassVar[str]
    refusal: ClassVar[str]

    @abstractmethod
    def candidates(self) -> QuerySet[Holding]:
        """Return the holdings about which operators can decide now."""

    @abstractmethod
    def apply(self, rows: list[Holding], decision: Decision) -> None:
        """Make the change."""

    def of_holders(self) -> QuerySet[Holding]:
        """Return the candidates that a decision about a whole holder covers."""
        return self.candidates().filter(is_old=True).exclude(kind__in=WHOLE_KEY).exclude(holder="")

    def holdings(self, subject: str, *, lock: bool) -> list[Holding]:
        """Return the holdings of a subject. A vertex that has had several parties lists each one for each."""
        if subject.startswith(HOLDER):
            rows = self.of_holders().filter(holder=subject.removeprefix(HOLDER))
        elif (named := Holding.objects.filter(id=UUID(subject)).first()) is not None:
            rows = self.candidates().filter(origin=named.origin, gid=named.gid, party=named.party, kind=named.kind)
        else:
            return []
        return first_holdings(rows, lock=lock)

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        if not (rows := self.holdings(subject, lock=True)):
            raise ApiError("bad_request_params", self.refusal)
        return Question(_statement(rows), condition=self.condition_for(rows))

    def condition_for(self, rows: list[Holding]) -> str:
        """Return the sentence that each operator must confirm."""
        return self.condition

    def carry_out(self, decision: Decision) -> None:
        # `question` has locked the statement's holdings. Waiting for one that has appeared since could deadlock.
        rows = self.holdings(decision.subject, lock=False)
        if _statement(rows) != decision.statement:
            raise FactsChanged
        self.apply(rows, decision)


def first_holdings(rows: QuerySet[Holding], limit: int = AT_ONCE, *, lock: bool) -> list[Holding]:
    """Return the first of these holdings, up to `limit`, and optionally lock them.

    Workers lock holdings in the order of their evidence. To avoid a deadlock, hold none while waiting for another.
    """
    rows = rows.order_by("key_id", "party", "id")
    if not lock:
        return list(rows[:limit])
    while True:
        wanted = set(rows.values_list("id", flat=True)[:limit])
        with transaction.atomic():
            locked = list(rows.filter(id__in=wanted).select_for_update(skip_locked=True))
            if not (busy := wanted - {row.id for row in locked}):
                return locked
            transaction.set_rollback(True)  # this releases the locks
        with transaction.atomic():
            rows.filter(id=min(busy)).select_for_update().first()
            transaction.set_rollback(True)


def _statement(stored: list[Holding]) -> dict[str, Any]:
    rows = list({row.place: row for row in stored}.values())
    shares = KeyShare.objects.filter(identity__in={row.key_id for row in rows[:_LISTED]}).exclude(public_key=None)
    first = shares.order_by("identity", "created_at").distinct("identity").defer("sealed_share")
    keys = {share.identity_id: share for share in first}
    # A row gets its holder's name only some seconds after a reshare, and that must not void a first approval.
    names = verified_names({row.keygen_id for row in rows[:_LISTED] if not row.holder})
    return {
        "number": len(rows),
        "holdings": [
            {
                "key": keys[row.key_id].title if row.key_id in keys else "a key",
                "gid": bytes(row.gid).hex(),
                "party": row.keygen_id,
                "holder": row.holder or names.get(row.keygen_id, ""),
                "kind": row.kind,
                "count": row.count,
                "is_old": row.is_old,
                "since": f"{row.since.astimezone(UTC):%Y-%m-%d %H:%M} UTC",
            }
            | ({"key_absent": True} if row.key_absent else {})
            for row in rows[:_LISTED]
        ],
        "all_facts": audit.statement_hash({"holdings": [f"{row.id} {row.serial}" for row in stored]}).hex(),
    }


class CopiesDestroyed(HoldingDecision):
    name = "copies_destroyed"
    title = "State the destruction"
    meaning = (
        "This vertex will sign a statement that these copies no longer exist, and the key's other holders will rely "
        "on it. Remember to check tapes, snapshots and mailboxes. A stolen or missing keystore doesn't count as "
        "destroyed: record it as stolen or lost instead."
    )
    done = "Destruction recorded. This vertex will sign the statement and send it to its peers."
    condition = "confirm that every one of these copies is destroyed"
    refusal = "this is not one of this vertex's outstanding copies, or its destruction is already recorded"

    def candidates(self) -> QuerySet[Holding]:
        signs = PartyIdentity.objects.filter(id=OuterRef("key_id"), public=OuterRef("party")).exclude(data_key=None)
        # After a restore, the party's earlier keystore has the original, and perhaps unused new shares.
        shares = KeyShare.objects.filter(identity=OuterRef("key_id"))
        restored = shares.filter(gid=OuterRef("origin")).exclude(backed_up_at=None)
        is_original = Q(Exists(restored.exclude(erased_at=None)), id__in=originals().values("id"))
        is_unused = Q(Exists(restored), ~Exists(shares.filter(gid=OuterRef("gid"))), kind="parked", is_old=True)
        is_absent = Q(~Exists(shares.filter(gid=OuterRef("gid"), erased_at=None)), key_absent=True)
        is_copy = Q(kind__in=Holding.COPIES) & ~Q(kind=Holding.Kind.AUTOMATIC)  # those have their own decision
        kinds = is_copy | is_original | is_unused | is_absent
        # The statement about an old share also ends its party's `restored` holding, so that one must end first.
        copy = standing().filter(key_id=OuterRef("key_id"), gid=OuterRef("gid"), party=OuterRef("party"))
        must_wait = Q(Exists(copy.filter(kind=Holding.Kind.RESTORED)), kind=Holding.Kind.SHARE)
        return standing().filter(Exists(signs), kinds, ~must_wait, stated_at=None)

    def of_holders(self) -> QuerySet[Holding]:
        """Leave out stolen backups and the shares in an earlier keystore, because such a statement can't cover them."""
        return super().of_holders().filter(stolen_at=None).exclude(kind__in=SHARES)

    def condition_for(self, rows: list[Holding]) -> str:
        if rows[0].key_absent:
            return "confirm that the missing data key of this share is destroyed, and that no copy of it remains"
        if rows[0].kind in SHARES:
            return (
                "confirm that every keystore that held this share before the restore is destroyed and was never copied"
            )
        return self.condition

    def apply(self, rows: list[Holding], decision: Decision) -> None:
        state_destroyed(rows)


DESTROYED = CopiesDestroyed()


def declare_stated() -> None:
    """Sign the stated destructions, dispute forged ones, and continue the moves that waited for them.

    A restored database must first learn of later copies from the journal.
    """
    rows = list(to_declare()[:AT_ONCE]) if reconciled() else []
    for row in rows:
        with suppress(ShareUnusable):
            identity = PartyIdentity.objects.get(id=row.key_id)
            if row.kind == Holding.Kind.SHARE:
                end_original(row)
            elif row.stated_at is not None:
                declare_destroyed(identity, row, at=row.stated_at)
            else:
                declare_disputed(identity, row)
    waiting = MovedKey.objects.filter(keeps_exports=True, share__identity__in=[row.key_id for row in rows])
    moves.confirm_deletions(*waiting.values_list("id", flat=True))
