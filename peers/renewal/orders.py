"""What operators do in a renewal: prepare the new card, approve the switch, and ask again for moves that have ended."""

from collections.abc import Mapping
from typing import Any

from django.conf import settings
from django.db import transaction
from django.utils import timezone

from audit import services as audit
from audit.models import Decision
from audit.services import DecisionKind, OperatorAnswer, Question
from audit.services.people import PROPOSE, check_permission
from keys import clock
from keys.models import Node, Renewal
from peers.cards import own_card, read_card
from peers.models import Peer
from peers.renewal.progress import DECISION, SUBJECT, may_be_exposed
from peers.renewal.steps import renewal_task
from vertex.celery import enqueue_on_commit
from vertex.errors import ApiError

SECRETS_CHANGED = (
    "confirm that you have changed every other secret of this vertex that may have been exposed, and that its rule "
    "servers, if it has any, have the new public key"
)


@transaction.atomic
def renewal_prepare(*, actor: str) -> None:
    """Have a worker make a new card, unless a safe one is prepared. Nothing uses it yet."""
    check_permission(actor, PROPOSE)
    own_card()
    Node.objects.select_for_update().get()  # requests take turns here, because the first has no row to lock
    prepared = Renewal.objects.select_for_update().filter(switched_at=None).first()
    if prepared is not None and not may_be_exposed(prepared):
        return
    renewal = prepared or Renewal()
    renewal.public_pem, renewal.card, renewal.asked_by, renewal.prepared_at = None, None, actor, clock.now()
    renewal.save()
    audit.record(action="renewal.prepared", actor=actor, subject=settings.VERTEX_NAME, data={})
    enqueue_on_commit(renewal_task)


def switch_request(*, actor: str, was_stolen: bool) -> Decision:
    """Ask operators to decide about the switch, so that the actor reads its consequences before answering."""
    check_permission(actor, PROPOSE)
    arguments = {"was_stolen": was_stolen}
    return audit.request_decision(kind=SwitchCard.name, subject=SUBJECT, arguments=arguments, asked_by=actor)


def renewal_switch(*, actor: str, was_stolen: bool, reason: str = "") -> Decision | None:
    """Approve the switch. The actor thereby states `SECRETS_CHANGED`. Return the decision if it still waits."""
    answer, arguments = OperatorAnswer(actor, reason, acknowledged=True), {"was_stolen": was_stolen}
    decision = audit.decide(kind=SwitchCard.name, subject=SUBJECT, answer=answer, arguments=arguments)
    return decision if decision.state == Decision.State.PROPOSED else None


@transaction.atomic
def renewal_continue(*, actor: str) -> None:
    """Request moves again for the keys whose last one was rejected, has failed or has expired."""
    check_permission(actor, PROPOSE)
    running = Renewal.objects.filter(switched_at__isnull=False, ended_at=None)
    if not running.update(continued_at=clock.now(), asked_by=actor):
        raise ApiError("already_voted", "no renewal is in progress, so there is nothing to continue")
    enqueue_on_commit(renewal_task)


class SwitchCard(DecisionKind):
    """The decision to use the prepared card. The argument `was_stolen` states that the shares may have been copied."""

    name = DECISION
    title = "Switch to the new card"
    meaning = (
        "This vertex then uses only the new card. It can't reach a peer, or sign with it, until that peer's operators "
        "have accepted the card. Afterwards it asks for reshares that replace its own party in every key."
    )
    done = "The switch is approved. Send the new card to your peers."

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        renewal = Renewal.objects.select_for_update().filter(approved_at=None).first()
        if renewal is None or subject != SUBJECT or "was_stolen" not in arguments:
            raise ApiError("already_voted", "no new card is waiting for the switch: prepare one first")
        if may_be_exposed(renewal):
            text = "the prepared card is older than a change of secrets or operators, or than seven days"
            raise ApiError("already_voted", f"{text}, so somebody may have copied it: prepare another one")
        if renewal.card is None:
            raise ApiError("not_ready", "no worker has made the new card yet: retry in a few seconds")
        statement = {
            "card": renewal.card,
            "digits": read_card(renewal.card).digits,
            "old_digits": own_card().digits,
            "prepared_at": f"{renewal.prepared_at:%Y-%m-%d %H:%M} UTC",
            "was_stolen": bool(arguments["was_stolen"]),
            "peer_names": sorted(Peer.objects.values_list("name", flat=True), key=str.lower),
        }
        return Question(statement, condition=SECRETS_CHANGED)

    def carry_out(self, decision: Decision) -> None:
        approval = {"was_stolen": decision.statement["was_stolen"], "asked_by": decision.decided_by}
        Renewal.objects.filter(approved_at=None).update(approved_at=timezone.now(), **approval)
        enqueue_on_commit(renewal_task)
