"""The peers and keys that a renewal still waits for."""

from collections.abc import Collection
from dataclasses import dataclass, field
from datetime import datetime
from typing import Literal
from uuid import UUID

from django.db.models import Exists, OuterRef, Q, QuerySet
from django.utils import timezone

from audit import services as audit
from audit.models import Event
from audit.services.people import PROPOSE, permission_error
from keys.models import KeyShare, PartyIdentity, Renewal
from keys.selectors import public_key_hex
from keys.shares.generations import precedence
from peers.cards import own_card, read_card
from peers.models import Peer, PlannedKey
from peers.plans.members import Members
from peers.plans.quorums import PartyHolders
from peers.plans.storing import conflicts_of, open_moves_of
from reshare.models import Reshare

DECISION, SUBJECT = "renewal", "vertex"
_ENDS_ACCESS = ("secret.changed", "keystore.rotated", "operator.disabled")  # events
State = Literal["none", "preparing", "prepared", "switching", "moving", "retiring", "done"]
KeyStage = Literal["peers", "busy", "due", "moving", "stopped", "room"]


@dataclass(frozen=True)
class RemainingKey:
    """A key in which this vertex still has a party from before the switch. `RemainingKeyAnswer` has the stages."""

    share: KeyShare
    stage: KeyStage
    waits_for: list[str] = field(default_factory=list)
    move_id: UUID | None = None
    reason: str = ""

    @property
    def public_key(self) -> str | None:
        return public_key_hex(self.share.scheme, self.share.public_key)


@dataclass(frozen=True)
class Progress:
    """The state of the last renewal. `RenewalAnswer` describes the fields."""

    state: State
    card: str | None = None
    digits: str | None = None
    public_key: str | None = None
    decision_id: UUID | None = None
    was_stolen: bool = False
    switched_at: datetime | None = None
    peers: list[str] = field(default_factory=list)
    keys: list[RemainingKey] = field(default_factory=list)
    old_parties: int = 0


def running_renewal() -> Renewal | None:
    """Return the renewal that has switched, and is not finished."""
    return Renewal.objects.filter(switched_at__isnull=False, ended_at=None).first()


def may_be_exposed(prepared: Renewal) -> bool:
    """Return whether somebody who has lost access since may have copied a prepared card, which must not be used then.

    An approved card counts as safe, because two operators have decided so.
    """
    if prepared.approved_at is not None:
        return False
    is_old = prepared.prepared_at < timezone.now() - audit.PROPOSAL_LIFE
    return is_old or Event.objects.filter(action__in=_ENDS_ACCESS, time__gt=prepared.prepared_at).exists()


def progress() -> Progress:
    """Return the state of the prepared renewal, or else of the last one."""
    newest = Renewal.objects.order_by("-switched_at")[:2]  # PostgreSQL sorts the prepared one first
    renewal = next((row for row in newest if not may_be_exposed(row)), None)
    if renewal is None:
        return Progress("none")
    if renewal.switched_at is None:
        return _before_switch(renewal)
    card, is_open = own_card(), renewal.ended_at is None
    peers = silent_peers() if is_open else []
    keys = remaining_keys(renewal, peers) if is_open else []
    return Progress(
        "done" if not is_open else "moving" if peers or keys else "retiring",
        card.text,
        card.digits,
        renewal.public_pem,
        was_stolen=renewal.was_stolen,
        switched_at=renewal.switched_at,
        peers=peers,
        keys=keys,
        old_parties=departed_parties(renewal).count() if is_open else 0,
    )


def _before_switch(renewal: Renewal) -> Progress:
    if renewal.card is None:
        return Progress("preparing")
    card, proposal = read_card(renewal.card), audit.open_proposal(kind=DECISION, subject=SUBJECT)
    is_current = proposal is not None and proposal.statement["card"] == card.text
    return Progress(
        "prepared" if renewal.approved_at is None else "switching",
        card.text,
        card.digits,
        renewal.public_pem,
        decision_id=proposal.id if proposal is not None and is_current else None,
        was_stolen=renewal.was_stolen,
    )


def silent_peers() -> list[str]:
    """Return the peers that have not written to the new card, which they can do only after accepting it."""
    return sorted(Peer.objects.filter(activity__last_contact=None).values_list("name", flat=True), key=str.lower)


def old_shares(renewal: Renewal) -> QuerySet[KeyShare]:
    """Return all shares of the parties that existed at the switch."""
    return KeyShare.objects.filter(identity__created_at__lte=renewal.switched_at)


def departed_parties(renewal: Renewal) -> QuerySet[PartyIdentity]:
    """Return the old parties that have left their keys, and whose identity keys still exist."""
    left = Reshare.objects.filter(identity=OuterRef("id"), role=Reshare.Role.DEPARTING, completed_at__isnull=False)
    return PartyIdentity.objects.filter(Exists(left), created_at__lte=renewal.switched_at, data_key__isnull=False)


def remaining_keys(renewal: Renewal, silent: Collection[str]) -> list[RemainingKey]:
    """Return the keys that still have an old party, oldest first. `silent` is the result of `silent_peers`."""
    living = old_shares(renewal).filter(state__in=KeyShare.LIVING).select_related("identity").defer("sealed_share")
    present = {share.identity_id: share for share in sorted(living, key=precedence)}
    shares = sorted(present.values(), key=lambda share: share.identity.created_at)
    members = Members.read()
    holders, planned = PartyHolders(members, shares), _last_planned(renewal, shares)
    conflicts, other_moves = conflicts_of(shares), open_moves_of(shares, every=False)
    may_ask = permission_error(renewal.asked_by, PROPOSE) is None

    def remaining(share: KeyShare) -> RemainingKey:
        vertices, unnamed = holders.of(share)
        if (key := planned.get(share.id)) is not None and key.refusal is None and key.plan.ended_at is None:
            return RemainingKey(share, "moving", move_id=key.plan_id)
        if unnamed or len(set(vertices)) < len(vertices):
            return RemainingKey(share, "room")
        if absent := [x for x in vertices if members.name(x) in silent or not members.is_active(x)]:
            return RemainingKey(share, "peers", waits_for=members.names(absent))
        if share.id in conflicts or share.id in other_moves:
            reason = conflicts[share.id].message if share.id in conflicts else ""
            return RemainingKey(share, "busy", move_id=other_moves.get(share.id), reason=reason)
        if key is not None:
            return RemainingKey(
                share, "stopped", move_id=key.plan_id, reason=key.refusal["text"] if key.refusal else ""
            )
        if not may_ask:
            return RemainingKey(share, "stopped", reason="the operator who approved the switch has lost that role")
        return RemainingKey(share, "due")

    return list(map(remaining, shares))


def _last_planned(renewal: Renewal, shares: Collection[KeyShare]) -> dict[UUID | None, PlannedKey]:
    """Return each share's key in its last move of this renewal, unless operators have asked for another since."""
    keys = PlannedKey.objects.filter(share__in=shares, plan__former_own=None)
    keys = keys.filter(moved__facts__new__has_key="renews", plan__driver=Members.read().own)
    if renewal.continued_at is not None:
        keys = keys.filter(Q(plan__created_at__gt=renewal.continued_at) | Q(plan__ended_at=None, refusal__isnull=True))
    rows = keys.select_related("plan").only("share", "refusal", "plan__ended_at").order_by("plan__created_at")
    return {key.share_id: key for key in rows}
