"""The terms of a plan that 0.2.0 has stored. That release had other default callers, and showed fewer facts."""

from typing import Any

from audit.models import Decision
from keys.models import ApiUser
from keys.users import api_keys_issued
from peers.plans.state import PlanState


def earlier_decision(state: PlanState) -> Decision | None:
    """Return the newest decision about a plan that has no statements about callers. Return None for other plans."""
    if state.callers:
        return None
    about = Decision.objects.filter(kind__in=("new_key", "move"), subject=str(state.plan.id))
    return about.filter(statement__has_key="terms").order_by("created_at").last()


def still_holds(decision: Decision, terms: dict[str, Any], owner: ApiUser | None) -> bool:
    """Return whether a decision has shown these terms, and no further person has got access to their owner since."""
    if _normalised(decision.statement["terms"]) != _normalised(terms):
        return False
    if owner is None:
        return True
    if owner.owner_name and owner.created_at >= decision.created_at:
        return False
    issued = owner.api_keys.filter(public_id__in=list(api_keys_issued(owner)))
    return not issued.filter(created_at__gte=decision.created_at).exists()


def _normalised(terms: dict[str, Any]) -> dict[str, Any]:
    """Return terms without the differences between releases that have no effect."""
    return terms | ({"callers": sorted(terms["callers"])} if terms["callers"] else {"keys_without_callers": None})
