"""The suspension and the removal of a peer, which one operator decides. Two operators end a suspension.

Locks are taken in this order: the peer, policies, the event log.
"""

from collections.abc import Mapping
from typing import Any

from django.db import transaction
from django.utils import timezone

from audit import services as audit
from audit.models import Decision, Event
from audit.services import DecisionKind, OperatorAnswer, Question
from audit.services.events import recorded_last
from audit.services.people import PROPOSE, check_permission
from keys.models import KeyShare
from keys.policies.callers import remove_caller
from peers.cards import keep_card, read_card
from peers.models import Peer
from peers.parties.statements import ask_again_about
from peers.selectors import SUBJECT, get_peer, policies_naming
from peers.signals import peer_admitted, peer_barred
from vertex.errors import ApiError


@transaction.atomic
def peer_suspend(*, name: str, actor: str, reason: str = "") -> None:
    """Suspend a peer: its open requests end, and this vertex neither serves nor invites it.

    If the peer is suspended already, a pending proposal to resume it becomes void.
    """
    check_permission(actor, PROPOSE)
    with recorded_last():
        peer = get_peer(name, lock=True)
        peer.suspended_at, peer.suspended_by = timezone.now(), actor
        peer.save(update_fields=["suspended_at", "suspended_by"])
        peer_barred.send(sender=Peer, peer=peer)
        audit.record(action="peer.suspended", actor=actor, subject=peer.actor, data={"reason": reason})


@transaction.atomic
def peer_resume(*, name: str, actor: str, reason: str = "") -> Decision | None:
    """End a peer's suspension, or propose that. Return the decision if it still waits for a second operator, else None.

    Raise `already_voted` if the peer is not suspended.
    """
    subject = get_peer(name, lock=True).actor
    decision = audit.decide(kind=ResumePeer.name, subject=subject, answer=OperatorAnswer(actor, reason))
    return decision if decision.state == Decision.State.PROPOSED else None


@transaction.atomic
def peer_remove(*, name: str, actor: str) -> None:
    """Remove a peer. Its name leaves the `callers` of all policies, so that a later peer of this name inherits nothing.

    Keys stay as they are.
    """
    check_permission(actor, PROPOSE)
    with recorded_last():
        peer = get_peer(name, lock=True)
        remove_caller(name=peer.name, actor=actor)
        peer_barred.send(sender=Peer, peer=peer)
        parties = (peer.parties.all() | peer.former_parties.all()).values_list("party", flat=True)
        ask_again_about(parties, KeyShare.objects.all())  # one may be restored under another name
        keep_card(peer)
        peer.delete()
        audit.record(action="peer.removed", actor=actor, subject=peer.actor, data={"card": peer.card})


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
        suspension = Event.objects.filter(subject=peer.actor, action="peer.suspended").order_by("-seq").first()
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
            peer.suspended_at, peer.suspended_by = None, ""
            peer.save(update_fields=["suspended_at", "suspended_by"])
            peer_admitted.send(sender=Peer, peer=peer)
            audit.record(action="peer.resumed", actor=decision.decided_by or "", subject=peer.actor, data={})
