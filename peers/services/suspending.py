"""The suspension of a peer, and its limit to receipts, which one operator decides. Two operators end either.

Locks are taken in this order: the peer, standing approvals, policies, the event log.
"""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from django.db import transaction
from django.utils import timezone

from audit import services as audit
from audit.models import Decision, Event
from audit.services import DecisionKind, OperatorAnswer, Question
from audit.services.events import recorded_last
from audit.services.people import PROPOSE, check_permission
from keys.policies.callers import remove_caller
from peers.cards import read_card
from peers.models import Peer
from peers.plans.standing import standing_end
from peers.remaining import keys_held_by, parties_of, standing_approvals_with
from peers.selectors import SUBJECT, get_peer, policies_naming
from peers.signals import peer_admitted, peer_barred
from vertex.errors import ApiError

_SUSPENSION = ("suspended_at", "suspended_by", "receipts_only")


@transaction.atomic
def peer_suspend(*, name: str, actor: str, reason: str = "") -> None:
    """Suspend a peer: its open requests end, and this vertex neither serves nor invites it.

    If the peer is suspended already, a pending proposal to resume it becomes void.
    """
    check_permission(actor, PROPOSE)
    with recorded_last():
        peer = get_peer(name, lock=True)
        peer.suspended_at, peer.suspended_by, peer.receipts_only = timezone.now(), actor, False
        peer.save(update_fields=_SUSPENSION)
        peer_barred.send(sender=Peer, peer=peer)
        audit.record(action="peer.suspended", actor=actor, subject=peer.actor, data={"reason": reason})


@transaction.atomic
def peer_limit(*, name: str, actor: str, reason: str = "") -> None:
    """Suspend a peer that has left every key, but keep exchanging receipts with it. This also ends its permissions.

    Raise `bad_request_params` if it still holds keys, or is fully suspended.
    """
    check_permission(actor, PROPOSE)
    with recorded_last():
        peer = get_peer(name, lock=True)
        if peer.suspended_at is not None and not peer.receipts_only:
            text = f"{peer.name} is suspended, so this would let it do more. Two operators can resume it for receipts"
            raise ApiError("bad_request_params", f"{text} only (`receipts_only`)")
        _refuse_holder(peer)
        end_grants(peer, actor=actor)
        peer.suspended_at, peer.suspended_by, peer.receipts_only = timezone.now(), actor, True
        peer.save(update_fields=_SUSPENSION)
        peer_barred.send(sender=Peer, peer=peer)
        audit.record(action="peer.limited", actor=actor, subject=peer.actor, data={"reason": reason})


def _refuse_holder(peer: Peer) -> None:
    if (keys := keys_held_by(parties_of(peer))).count:
        raise ApiError("bad_request_params", f"{peer.name} still has {keys.text}: {keys.names}. {keys.advice[:-1]}")


def end_grants(peer: Peer, *, actor: str) -> None:
    """End the standing approvals that name a locked peer, and take it out of the `callers` of all policies."""
    for standing_id in standing_approvals_with(peer).order_by("id").values_list("id", flat=True):
        with suppress(ApiError):  # another operator has just ended it
            standing_end(standing_id=standing_id, actor=actor)
    remove_caller(name=peer.name, actor=actor)


@transaction.atomic
def peer_resume(*, name: str, actor: str, reason: str = "", receipts_only: bool = False) -> Decision | None:
    """End a peer's suspension, or propose that. Return the decision if it still waits for a second operator, else None.

    With `receipts_only`, the peer ends up as after `peer_limit`. Raise `already_voted` if there is nothing to change.
    """
    subject, kind = get_peer(name, lock=True).actor, ResumeReceipts if receipts_only else ResumePeer
    decision = audit.decide(kind=kind.name, subject=subject, answer=OperatorAnswer(actor, reason))
    return decision if decision.state == Decision.State.PROPOSED else None


class ResumePeer(DecisionKind):
    """The decision to end a peer's suspension. `Decision.subject` is ``peer:<name>``."""

    name = "resume_peer"
    title = "Resume this peer"
    meaning = (
        "Once resumed, the peer can request signatures under any policy that lists it, and can be invited to sign."
    )
    done = "The peer is active again."

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        peer = get_peer(subject.removeprefix(SUBJECT), lock=True)
        if subject != peer.actor:  # another spelling would get a proposal of its own
            raise ApiError("not_found", f"the peer's name is {peer.name}: resume it on its page")
        if peer.suspended_at is None:
            raise ApiError("already_voted", "this peer is not suspended, so there is nothing to resume")
        events = Event.objects.filter(subject=peer.actor, action__in=("peer.suspended", "peer.limited"))
        suspension = events.order_by("-seq").first()
        return Question(
            {
                "peer": peer.name,
                "digits": read_card(peer.card).digits,
                "suspended_by": peer.suspended_by,
                "since": f"{peer.suspended_at:%Y-%m-%d %H:%M:%S.%f} UTC",
                "reason": suspension.data["reason"] if suspension is not None else "",
                "policies": list(policies_naming(peer.name).values_list("name", flat=True)),
            }
        )

    def carry_out(self, decision: Decision) -> None:
        with recorded_last():
            peer = get_peer(decision.statement["peer"], lock=True)
            peer.suspended_at, peer.suspended_by, peer.receipts_only = None, "", False
            peer.save(update_fields=_SUSPENSION)
            peer_admitted.send(sender=Peer, peer=peer)
            audit.record(action="peer.resumed", actor=decision.decided_by or "", subject=peer.actor, data={})


class ResumeReceipts(ResumePeer):
    """The decision to exchange receipts again with a suspended peer that has left every key."""

    name = "resume_receipts"
    title = "Exchange receipts again"
    meaning = (
        "The peer can then learn of reshares that it has missed, and prove that it has erased its old shares. It can't "
        "ask for anything, and its permissions and standing approvals end."
    )
    done = "The peer is limited to receipts."

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        question, peer = super().question(subject, arguments), get_peer(subject.removeprefix(SUBJECT))
        if peer.receipts_only:
            raise ApiError("already_voted", "this peer is already limited to receipts")
        _refuse_holder(peer)
        return question

    def carry_out(self, decision: Decision) -> None:
        with recorded_last():
            peer, actor = get_peer(decision.statement["peer"], lock=True), decision.decided_by or ""
            end_grants(peer, actor=actor)
            peer.receipts_only = True
            peer.save(update_fields=["receipts_only"])
            peer_admitted.send(sender=Peer, peer=peer)
            audit.record(action="peer.limited", actor=actor, subject=peer.actor, data={"reason": decision.reason})
