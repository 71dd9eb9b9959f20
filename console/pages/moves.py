"""Console pages about moves: what each waits for, the progress of its keys, and the orders of one operator."""

from collections.abc import Callable, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any

from django.contrib import admin, messages
from django.contrib.admin.views.main import ChangeList
from django.core.exceptions import PermissionDenied
from django.db.models import Count, F, OuterRef, QuerySet, Subquery
from django.db.models.fields.json import KeyTransform
from django.db.models.functions import Coalesce, Now
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString
from unfold.decorators import display

from audit.names import names_of
from audit.peer_names import keygen_ids_in
from audit.services.people import PROPOSE
from console.pages import plans
from console.pages.decisions import decision_url
from console.pages.holds import move_hold
from console.pages.ledger import remain_of
from console.pages.remaining import lists_of
from console.toolkit.forms.decision import actor_of
from console.toolkit.lists.admins import GrowingAdmin
from console.toolkit.status import skipped
from console.toolkit.status.progress import MovedKeys
from console.toolkit.wording import plans as plan_words
from console.toolkit.wording.labels import Text, badge, counted, quoted
from console.toolkit.wording.parties import change_text, keygen_ids
from console.toolkit.wording.vertices import Vertices, known_digits
from peers.former_names import with_removed_names
from peers.models import Plan
from peers.plans import facts
from peers.plans.content import works_without
from peers.plans.move_progress import parts_of
from peers.plans.orders import plan_continue
from peers.plans.state import PlanState, read
from reshare.models import Move, MovedKey, Reshare
from reshare.orders import kept_backups, moves
from reshare.orders.decisions import HOLDING, Supersede
from reshare.orders.move_decision import MoveKeys
from reshare.services.move_keys import UNSIGNED, move_detail
from vertex.errors import ApiError

_SHOWN = 200  # maximum number of keys that the page lists
_UNKNOWN_RESULT = (plan_words.SKIPPED, plan_words.REPORTED, plan_words.NO_RESULT)
_DECIDE = {
    Move.State.WAITING.value: "Review this reshare",
    Move.State.PAUSED.value: "Continue this paused reshare",
}


@admin.register(Move)
class MoveAdmin(GrowingAdmin):
    empty_text = "Use “Request a reshare” on a key's page or “Replace this peer” on a peer's page."
    change_list_template = "console/reported_list.html"
    list_display = ["title", "user", "state_badge", "created_at"]
    list_filter = ["state"]
    search_fields = ["id"]
    search_help_text = "Key, or id of a reshare"
    list_select_related = ["user"]
    ordering = ["-created_at"]

    def get_changelist_instance(self, request: HttpRequest) -> ChangeList:
        found = super().get_changelist_instance(request)
        first = MovedKey.objects.filter(move=OuterRef("pk")).order_by("id")
        about = (Subquery(first.values_list(KeyTransform(fact, "facts"))[:1]) for fact in ("old", "new", "name"))
        rows = Move.objects.filter(id__in=[row.id for row in found.result_list])
        changes = {
            pk: {"old": old, "new": new, "name": name, "stop": stop, "ended_at": ended_at}
            for pk, stop, ended_at, old, new, name in rows.values_list("pk", "plan__stop", "plan__ended_at", *about)
        }
        known, names = known_digits(), names_of(keygen_ids_in(changes))
        for row in found.result_list:
            key = changes.get(row.id, {})
            row.key_name, row.stop, row.ended_at = key.get("name"), key.get("stop"), key.get("ended_at")
            is_known = key.get("old") and key.get("new")
            row.change = _change([key], Vertices(row.vertices, known), names.get) if is_known else ""
        return found

    def get_queryset(self, request: HttpRequest) -> QuerySet[Move]:
        keys = MovedKey.objects.filter(move=OuterRef("pk")).values("move").annotate(n=Count("pk")).values("n")
        return super().get_queryset(request).annotate(number=Coalesce(Subquery(keys), 0))  # a join reads all moves

    @display(description="reshare")
    def title(self, move: Any) -> SafeString:
        colon = ": " if move.change else ""
        is_named = move.number == 1 and move.key_name
        keys = format_html("1 key, {}", quoted(str(move.key_name))) if is_named else counted(move.number, "key")
        return format_html('<span class="vx-summary">{}{}{}</span>', keys, colon, move.change)

    @display(description="state", ordering="state")
    def state_badge(self, move: Any) -> SafeString:
        """Show the decision about a move, or why nobody has decided."""
        # The end of a plan also gives its undecided move the state REJECTED.
        is_rejected = move.stop["cause"]["code"] == "rejected" if move.stop else move.ended_at is None
        if move.state != Move.State.REJECTED or is_rejected:
            return badge(move.state)
        return plan_words.phase_badge(plan_words.end_of(move.stop, "ended"))

    def change_view(
        self, request: HttpRequest, object_id: str, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        """Show the progress of a move. A POST pauses, continues or cancels it."""
        move = self.get_object(request, object_id)
        if not self.has_view_permission(request, move):
            raise PermissionDenied
        if move is None:
            raise Http404
        plan = Plan.objects.filter(move=move).defer("rules").first()
        if request.method != "POST":
            live = _live(move, with_removed_names(read(plan)) if plan is not None else None)
            if "moved" in live["numbers"] and not live.get("is_open"):
                live["leavers"] = lists_of(_leavers(move))
            live["held"] = move_hold(move)
            if plan is not None and live["phase"] not in _UNKNOWN_RESULT:
                live |= plans.whole_request(parts_of(plan))
            if "whole" in live and live["whole"].remaining:
                live["refresh"] = live["refresh"] or 15
            return plans.progress_page(self, request, "request_progress", title="Reshare", **live)
        if not request.user.has_perm(PROPOSE):
            raise PermissionDenied
        try:
            _order(request, move, plan)
        except ApiError as error:
            messages.error(request, f"Nothing was changed: {error.message.removeprefix('absent: ')}.")
        return HttpResponseRedirect(request.path)


def _leavers(move: Move) -> set[str]:
    """Return the names of the companies whose parties a move has taken out of a quorum."""
    rows = Reshare.objects.filter(moved__move=move).exclude(completed_at=None).values_list("old_parties", "new_parties")
    left = {party for old, new in rows for party in old if party not in new}
    return {name for names in names_of(keygen_ids(left)).values() for name in names.split(" or ")}


def _order(request: HttpRequest, move: Move, plan: Plan | None) -> None:
    """Carry out an operator's order. Raise ApiError if it is refused."""
    change = request.POST.get("change", "pause")
    if change == "pause":
        moves.pause(move, actor=actor_of(request))
        messages.success(request, "Paused. Keys whose change is already committed will still finish.")
    elif change == "continue":
        absent = request.POST.getlist("absent")
        plan_continue(plan_id=move.id, absent=absent, actor=actor_of(request))
        without = f", without {', '.join(absent)}" if absent else ""
        messages.success(request, f"This vertex is continuing the reshare{without}.")
    elif change == "cancel" and plan is not None:
        plans.cancel(request, plan)
    else:
        raise PermissionDenied


def _change(keys: Sequence[Mapping[str, Any]], vertices: Vertices, name_of: Callable[[str], str | None]) -> SafeString:
    """Return who leaves and who joins, given the facts of a move's keys. `name_of` names a party without a list."""

    def only_in(one: str, other: str) -> list[str | None]:
        pairs = ((key[one], key[other]["parties"]) for key in keys)
        listed = {
            party: name for quorum, others in pairs for party, name in quorum["parties"].items() if party not in others
        }
        names = {*listed.values()}.union(*(key[one].get("joining", ()) for key in keys)) - {UNSIGNED}
        absent = dict.fromkeys(name_of(party) for party, name in listed.items() if name == UNSIGNED)
        return [*map(vertices.name_of, sorted(names)), *absent]

    # Until all vertices have checked a plan, the facts lack the parties that stay.
    if any("joining" in key["new"] and not key["new"]["parties"] for key in keys):
        return format_html("{}", "")
    if keys and "renews" in keys[0]["new"]:
        return plan_words.renewal_text(keys[0]["new"]["renews"])
    thresholds = [(key["old"]["threshold"], key["new"]["threshold"]) for key in keys]
    return change_text(only_in("old", "new"), only_in("new", "old"), thresholds)


def summary_of(move: Move, state: PlanState | None) -> tuple[Text, str, Text]:
    """Return a move's heading, its phase, and the sentence about what it waits for."""
    live = _live(move, state)
    heading, stages = live["heading"], set(live["numbers"])
    if state is None and len(live["keys"]) == 1:
        heading = format_html("Reshare of the key {}: {}.", quoted(live["keys"][0]["name"]), live["change"])
    phase = live["phase"] if state is not None else _phase_in_rooms(move, stages)
    if phase == plan_words.SKIPPED and move.keys.filter(share__sealed_share__isnull=False).exists():
        return heading, phase, plan_words.missing_text(["the deletion of old shares at this vertex"])
    if phase == "done":
        done = plan_words.LOST if live["lost"] else "done"
        phase = plan_words.UNERASED if live["unerased"] else done if stages == {"moved"} else "partly done"
    elif move.state == Move.State.PAUSED and phase in ("deciding", "running"):
        phase = "paused"
    return heading, phase, format_html_join(" ", "{}", zip(filter(None, (live["missing"], live["waits"]))))


def _phase_in_rooms(move: Move, stages: set[str]) -> str:
    if move.state == Move.State.REJECTED:
        return "rejected"
    if stages <= {"moved", "refused"}:
        return "done" if "moved" in stages else "failed"
    return "deciding" if move.state == Move.State.WAITING else "running"


def _live(move: Move, state: PlanState | None) -> dict[str, Any]:
    """Return the variables for a move's page. Keys with work left come first."""
    detail, vertices = move_detail(move), Vertices(move.vertices)
    keys = sorted(detail["keys"], key=lambda key: (key["stage"] == "moved", not key["waits_for"]))
    shown = MovedKeys(move, keys[:_SHOWN], vertices)
    about = facts.quorums_of(state) if state is not None else {"absent": []}
    waits = shown.waits(plan_words.known(about["absent"]))
    stages = [f"{number} {'left out' if stage == 'refused' else stage}" for stage, number in detail["stages"].items()]
    unfinished = any(key["stage"] not in ("moved", "refused") for key in keys) and move.state != Move.State.REJECTED
    live = {
        "label": "Reshare",
        "move": move,
        "stages": ", ".join(stages),
        "numbers": detail["stages"],
        "unerased": any(key["stage"] == "moved" and key["waits_for"] and not key["lost"] for key in keys),
        "lost": any(key["lost"] for key in keys),
        "keys": shown.lines(),
        "more": max(0, len(keys) - _SHOWN),
        "is_clean": all(key["stage"] == "moved" and not key["waits_for"] for key in keys),
        "remains": remain_of(Reshare.objects.filter(moved__move=move).values("identity")),
        "receipts_url": reverse("admin:audit_deletion_receipts_of_move", args=[move.id]),
        "may_pause": move.state == Move.State.APPROVED and (unfinished or bool(waits)),
        "refresh": (3 if len(keys) <= _SHOWN else 15) if unfinished or waits else 0,
        "waits": waits,
        "decision_url": decision_url(MoveKeys.name, str(move.id)),
        "decide": _DECIDE.get(move.state, ""),
        **_about_backups(move, detail),
        "hung": _hung(move) if "stored" in detail["stages"] or "refused" in detail["stages"] else [],
        "digits": vertices.listed(),
        "ids": [("id of the reshare", str(move.id))],
    }
    if state is not None:
        live |= plans.progress_of(state) | _of_plan(state, about, live)
        return live | _without_result(state, live)
    change = _change([key["facts"] for key in keys], vertices, shown.name)
    missing = ["the approval of this vertex's operators"] if live["decide"] and unfinished else []
    return live | {
        "change": change,
        "heading": format_html("Reshare of {}: {}.", counted(len(keys), "key"), change),
        "state": badge(move.state),
        "asked_by": f"the API user {move.user.name}" if move.user is not None else "",
        "missing": plan_words.missing_text(missing),
    }


def _about_backups(move: Move, detail: Mapping[str, Any]) -> dict[str, Any]:
    """Return the variables about the old backups that operators can now destroy, with or without an open decision."""
    has_exports = any(key["facts"]["exports"] for key in detail["keys"])
    waiting = detail["backups_decision"]
    return {
        "backups": len(kept_backups.replaced_keys(move.id)) if has_exports else 0,
        "backups_url": decision_url(kept_backups.KIND, str(move.id)),
        "backups_until": datetime.fromisoformat(waiting["until"]) if waiting else None,
    }


def _hung(move: Move) -> list[dict[str, Any]]:
    """Return the move's reshares whose time to vote has ended without an outcome, and in which this vertex can deal."""
    rows = Reshare.objects.filter(moved__move=move, state=Reshare.State.VOTING, old_share__state__in=HOLDING)
    late = rows.filter(began_at__lt=Now() - F("vote_by") * timedelta(seconds=1)).order_by("created_at")
    return [
        {"name": name, "url": decision_url(Supersede.name, str(pk)), "is_ordered": Supersede.order in orders}
        for pk, name, orders in late.values_list("pk", "moved__facts__name", "orders")
    ]


def _of_plan(state: PlanState, about: Mapping[str, Any], live: Mapping[str, Any]) -> dict[str, Any]:
    """Return the variables that only a move through one vertex has, or that differ for it."""
    plan, content = state.plan, state.content
    leavers = [vertex for vertex in content.leaving if vertex in state.others and vertex in state.members.peers]
    spared = [leaver for leaver in leavers if works_without(content, [*plan.absent, leaver])]
    is_paused = plan.move is not None and plan.move.state == Move.State.PAUSED
    return {
        "label": f"Reshare. This vertex {facts.role_of(content, state.own)}",
        "quorums": format_html("{} → {}", plan_words.old_quorum(about), plan_words.new_quorum(about)),
        "absent": plan_words.absent_text(about, joins=state.joins),
        "refresh": live["refresh"] or (3 if plan.ended_at is None else 0),
        "decision_url": live["decision_url"] if plan.decision is not None else "",
        "decide": live["decide"] if is_paused or (plan.stop is None and plan.ended_at is None) else "",
        "may_take_over": not state.joins and not state.drives,
        "spared": state.members.names(spared) if not state.joins and content.may_dismiss(state.own) else [],
    }


def _without_result(state: PlanState, live: Mapping[str, Any]) -> dict[str, Any]:
    """Return the variables that differ if only others have the move's result. They don't say which keys have moved."""
    unknown = {"keys": [key | {"stage": "", "reason": ""} for key in live["keys"]], "stages": str(len(state.keys))}
    if live["phase"] == plan_words.SKIPPED:
        return unknown | {"reason": "", "outdated": skipped.warnings_of(plan=state.plan)}
    return unknown if live["phase"] == plan_words.REPORTED else {}
