"""The notes at the top of the decision about a move, a new key or kits, whose request can end without this vertex."""

from typing import Any
from uuid import UUID

from django.urls import reverse

from audit.models import Decision
from peers.kits.decision import MakeKit
from peers.models import Plan
from peers.plans.decisions import NewKey, PlannedMove
from peers.plans.progress import plan_detail
from reshare.models import Move, MovedKey

KINDS_OF_REQUESTS = (NewKey.name, PlannedMove.name, MakeKit.name)
_AT_A_JOINER = (
    "This vertex gets shares of these keys. Compare the digits of each vertex that you don't know yet with its "
    "operators."
)
_ENDS: dict[str, str] = {
    Decision.State.TAKEN: "this vertex has approved it",
    Decision.State.REJECTED: "this vertex has rejected it",
    Decision.State.VOID: "the request has ended",
    Decision.State.EXPIRED: "nobody has approved it in time",
}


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
        "meaning": "",
        "why_over": reason or (_ENDS.get(last.state) if last is not None else None),
        "progress_url": reverse(f"admin:{page}_change", args=[subject]) if page else "",
    }
