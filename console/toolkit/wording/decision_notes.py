"""The notes on a decision's page: how its request stands, which operators are missing, and what a click does."""

from typing import Any
from uuid import UUID

from django.conf import settings
from django.urls import reverse
from django.utils.text import get_text_list

from audit.models import Decision
from audit.services import DeleteShare
from audit.services.agreement import Agreement, AnswerEffect
from audit.services.people import APPROVE, OPERATOR, PROPOSE, permission_error
from console.toolkit.wording.plans import with_canceller
from keys.accounts.operators import RemovePasskeys
from peers.kits.decision import MakeKit
from peers.models import Plan
from peers.plans.decisions import NewKey, PlannedMove
from peers.plans.progress import plan_detail
from reshare.models import Move, MovedKey
from reshare.orders.bulk_decision import DeleteShares
from vertex.errors import ApiError

KINDS_OF_REQUESTS = (NewKey.name, PlannedMove.name, MakeKit.name)
_AT_A_JOINER = (
    "This vertex gets shares of these keys. If you don't know a vertex yet, check its fingerprint with its operators."
)
_ENDS: dict[str, str] = {
    Decision.State.TAKEN: "this vertex has approved it",
    Decision.State.REJECTED: "this vertex has rejected it",
    Decision.State.VOID: "the request has ended",
    Decision.State.EXPIRED: "nobody approved it in time",
}
_NAMED = 5  # maximum number of operators that a sentence names


def notes_while_open(subject: str) -> dict[str, Any]:
    """Return the template's variables for a request that operators can approve now."""
    keys = MovedKey.objects.filter(move=UUID(subject), move__plan=None)
    joins = keys.exists() and not keys.exclude(facts__gid="").exists()
    return {"meaning": _AT_A_JOINER} if joins else {}


def notes_when_closed(subject: str, last: Decision | None) -> dict[str, Any]:
    """Return the template's variables for a request that they can't approve. `last` is its last decision."""
    plan = Plan.objects.filter(id=UUID(subject)).first()
    reason = plan_detail(plan)["reason"] if plan is not None else None
    page = "reshare_move" if Move.objects.filter(id=UUID(subject)).exists() else "peers_plan" if plan else ""
    return {
        "why_over": with_canceller(reason) if reason else (_ENDS.get(last.state) if last is not None else None),
        "progress_url": reverse(f"admin:{page}_change", args=[subject]) if page else "",
    }


def is_deletion(kind: str) -> bool:
    """Return whether operators *confirm* this kind of decision. They *approve* all other kinds."""
    return kind in (DeleteShare.name, DeleteShares.name)


def missing(agreement: Agreement, reader: str = "", *, confirms: bool = False) -> str:
    """Return a sentence that names the people whose answer is still needed. Empty if any one operator can decide.

    The sentence calls the actor `reader` "you".
    """
    if agreement.people == 2 and not settings.VERTEX_TWO_PERSON:
        return ""
    if agreement.people == 2 and agreement.first is None:
        return f"Two operators must {'confirm' if confirms else 'approve'}."
    who, able = "a second operator" if agreement.is_approved else "an approver", agreement.candidates()
    if (proposal := agreement.proposal) is not None and proposal.kind == RemovePasskeys.name:
        able = [name for name in able if name != proposal.statement["operator"]]  # who can't sign in
    others = [name for name in able if OPERATOR + name != reader]
    names = (others if others == able else ["you", *others])[:_NAMED]
    if not names:
        return f"Waiting for {who}, but no account here qualifies. Add one with “vertex ensure_operators”."
    return f"Waiting for {who}, such as {get_text_list([*names], 'or')}."


def step_text(agreement: Agreement, step: AnswerEffect, reader: str = "", *, confirms: bool = False) -> str:
    """Return the sentences that tell an operator whether their click decides, or needs a second operator."""
    noun = "confirmation" if confirms else "approval"
    if step is AnswerEffect.DECIDE:
        second = "You are the second operator. " if agreement.first is not None else ""
        return f"{second}Your {noun} decides for this vertex."
    if agreement.first is None:
        return f"{missing(agreement, confirms=confirms)} You would be the first, which has no effect by itself."
    if agreement.first == reader:
        missing_answer = "a confirmation" if confirms else "an approval"
        return f"Your proposal is not {missing_answer} yet. Once you give it, any second operator can decide."
    first = agreement.first.removeprefix(OPERATOR)
    return (
        f"You would be the first, and {first} must then {'confirm' if confirms else 'approve'} on this page. "
        "Their proposal doesn't count, because it was made without their current password or passkey."
    )


def next_step(agreement: Agreement, actor: str) -> tuple[AnswerEffect | None, str]:
    """Return the effect of this operator's confirmation at the console, or None and the reason why it has none."""
    if (error := permission_error(actor, APPROVE if agreement.people == 1 else PROPOSE)) is not None:
        return None, error.message
    try:
        return agreement.step_of(actor), ""
    except ApiError as refusal:
        return None, refusal.message
