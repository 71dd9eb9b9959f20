"""Moves that went on without this vertex. Only another vertex's word says so, until somebody brings the receipts."""

from typing import Any

from django.db.models import QuerySet
from django.urls import reverse

from keys.models import KeyShare
from peers.models import Plan, PlannedKey
from peers.plans.members import Members
from peers.plans.requests import IN_USE

_SHOWN = 20


def _outdated_keys() -> QuerySet[PlannedKey]:
    """Return the keys of such moves whose old shares are still in use here."""
    return PlannedKey.objects.filter(
        plan__kind="move", plan__stop__cause__code="went_on", done=False, share__state__in=IN_USE
    )


def warnings_of(**filters: Plan | KeyShare) -> list[dict[str, Any]]:
    """Return the variables for `console/parts/outdated.html`, for each move that has such keys."""
    ids = _outdated_keys().filter(**filters).values("plan")
    plans = Plan.objects.filter(id__in=ids).order_by("-created_at").values_list("id", "stop")
    if not (shown := list(plans[:_SHOWN])):
        return []
    members = Members.read()
    warnings: list[dict[str, Any]] = [
        {"reporter": members.name(stop["cause"]["vertex"]), "url": reverse("admin:reshare_move_change", args=[move])}
        for move, stop in shown
        if stop is not None
    ]
    if len(shown) == _SHOWN:
        warnings[-1]["more"] = plans.count() - _SHOWN
    return warnings
