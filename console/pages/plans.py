"""The progress of requests through one vertex, and the pages of those for a new key, a refresh or kits."""

from collections.abc import Iterable, Mapping
from typing import Any
from uuid import UUID

from django.contrib import admin, messages
from django.contrib.admin.views.main import ChangeList
from django.core.exceptions import PermissionDenied
from django.db.models import Case, Exists, F, OuterRef, Q, QuerySet, Subquery, Value, When
from django.db.models.functions import Coalesce
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.template.response import TemplateResponse
from django.urls import reverse
from django.utils.html import format_html
from django.utils.safestring import SafeString
from unfold.decorators import display
from vertex_input.estimates import rough_duration

from audit.models import Decision
from audit.names import names_of
from audit.services.people import PROPOSE
from console.pages.decisions import decision_url
from console.pages.overview_keys import Status, needing_attention, statuses_of
from console.pages.policy_pages import page_url, render
from console.toolkit.forms.decision import actor_of
from console.toolkit.lists.admins import GrowingAdmin, names_on
from console.toolkit.status.progress import wait_of
from console.toolkit.wording import plans as plan_words
from console.toolkit.wording.labels import Text, badge
from keys import clock
from keys.models import KeyShare
from keys.safeguards.stopping import MAX_REASON
from keys.selectors import public_key_hex
from peers.former_names import with_removed_names
from peers.kits.checks import waiting_keys
from peers.kits.files import unfinished_kits
from peers.models import Plan, PlannedKey
from peers.plans import facts, progress
from peers.plans.decisions import kind_of
from peers.plans.members import Members
from peers.plans.move_progress import RequestProgress, parts_of, request_progress
from peers.plans.orders import plan_cancel
from peers.plans.state import KeyState, PlanState, read
from reshare.erasure_progress import ERASING
from reshare.models import Reshare

_KIT_WAITS = "The kit will be made once the key has no open reshare, refresh, suspension or earlier attempt."
_STAGES = {
    "idle": ("waiting", "warn"),
    "left_out": ("left out", "bad"),
    "failed": ("failed", "bad"),
    "complete": ("done", "good"),
    "done": ("done", "good"),
}


def progress_url(plan: Plan) -> str:
    """Return the address of the page that shows a plan's progress."""
    return reverse("admin:reshare_move_change", args=[plan.id]) if plan.kind == "move" else page_url(plan)


def states_of(plans: Iterable[Plan]) -> list[PlanState]:
    """Return the states of plans, for reading."""
    rows = list(plans)
    members, now = Members.read() if rows else None, clock.now()
    return [PlanState(plan, members, now) for plan in rows if members is not None]


def lines_of(plans: QuerySet[Plan]) -> list[dict[str, Any]]:
    """Return the variables for `console/parts/request_line.html`: what each plan changes, and what it waits for."""
    lines = []
    for summary in progress.summaries_of(plans, with_texts=True):
        state, plan = summary.state, summary.plan
        missing, status = plan_words.missing_text(plan_words.missing_answers(summary.outcomes)), None
        if not missing and plan.move_id is not None and plan.ended_at is None and (status := _blocking(plan.move_id)):
            missing = status.now.headline
        if not missing and waiting_keys(state):
            missing = _KIT_WAITS
        detail = (
            "It has ended." if plan.ended_at or plan.stop else missing or "All responses and approvals have arrived."
        )
        heading = plan_words.heading_of(state)
        only = status.reshare.pk if status and len(state.content.keys) == 1 else None
        lines.append(_line(plan, heading, detail, subject=str(plan.id), reshare=only))
    return lines


def _blocking(move_id: UUID) -> Status | None:
    """Return the status of a move's most urgent reshare that is not complete yet."""
    running = needing_attention().filter(moved__move=move_id, state__in=(Reshare.State.WAITING, *Reshare.OPEN))
    return next(iter(statuses_of(list(running.defer("hellos")[:1]))), None)


def _line(plan: Plan, heading: Text, detail: Text, *, subject: str, reshare: UUID | None = None) -> dict[str, Any]:
    """Return a request's line. The overview omits it if it has a row for the decision `subject` or for `reshare`."""
    shown = {"heading": heading, "detail": detail, "since": plan.created_at, "url": progress_url(plan)}
    return shown | {"subject": subject, "reshare": reshare}


def open_request_lines(limit: int) -> list[dict[str, Any]]:
    """Return `lines_of` the oldest open requests. A move that was split into parts gets one line."""
    lines: list[dict[str, Any]] = []
    single, covered = list[UUID](), set[UUID]()
    open_plans = Plan.objects.filter(ended_at=None).order_by("created_at")
    for plan in open_plans.only("kind", "operation", "asked_by", "request_id", "deadline", "created_at"):
        if len(lines) + len(single) == limit:
            break
        if plan.id in covered:
            continue
        if plan.kind != "move" or parts_of(plan).count() < 2:
            single.append(plan.id)
            continue
        summaries = progress.summaries_of(parts_of(plan))
        covered.update(summary.plan.id for summary in summaries)
        whole = request_progress(summaries)
        counts = f"{whole.moved:,} reshared, {whole.failed:,} failed, {whole.remaining:,} remaining."
        outcomes = [outcome for summary in summaries for outcome in summary.outcomes]
        note = plan_words.missing_text(plan_words.missing_answers(outcomes)) or f"Time left: {_time_left(whole)}."
        heading = f"Reshare of {whole.total:,} keys, in {len(whole.parts)} parts."
        detail = format_html("{} {}", counts, note)
        lines.append(_line(plan, heading, detail, subject=f"all parts of {plan.id}"))
    return sorted([*lines, *lines_of(Plan.objects.filter(id__in=single))], key=lambda line: line["since"])


def whole_request(plans: QuerySet[Plan]) -> dict[str, Any]:
    """Return the variables for `console/parts/whole_request.html`, or none unless these plans move several keys."""
    summaries = progress.summaries_of(plans.filter(kind="move"))
    if not summaries or (whole := request_progress(summaries)).total < 2:
        return {}
    return {"whole": whole, "time_left": _time_left(whole)}


def _time_left(whole: RequestProgress) -> str:
    return "unknown" if whole.seconds_left is None else rough_duration(whole.seconds_left)


def progress_of(state: PlanState) -> dict[str, Any]:
    """Return the variables for `console/parts/request_progress.html` that all plans have."""
    plan, phase, outcomes = state.plan, progress.phase_of(state), progress.outcomes_of(state)
    is_open = plan.ended_at is None and plan.stop is None
    refusal = progress.refusal_of(state) if phase == "failed" else state.stop
    answers = plan_words.missing_answers(outcomes) if is_open else []
    if phase == "failed":
        phase = plan_words.end_of(plan.stop, plan_words.NO_RESULT if progress.is_uncertain(state) else "failed")
    return {
        "heading": plan_words.heading_of(state),
        "phase": phase,
        "state": plan_words.phase_badge(phase),
        "asked_by": plan_words.asker(plan.asked_by, names_of([plan.asked_by])),
        "plan": plan,
        **facts.reason_of(state),
        "is_open": is_open,
        "reason": refusal.text if refusal is not None and state.in_stage("left_out", "idle") else "",
        "shown_reason": plan_words.with_canceller(refusal.text) if refusal is not None else "",
        "end_is_reported": refusal is not None and refusal.cause.vertex != state.own and not state.drives,
        "missing": plan_words.missing_text(answers),
        "reporter": "" if state.drives else state.members.name(plan.driver),
        "is_reported": bool(answers) and not state.drives,
        "without_grant": plan_words.listed(progress.without_grant(state)) if is_open or phase == "done" else "",
        # The last answers of a plan that is done may never arrive, and no longer matter.
        "answers": plan_words.vertex_rows(state, outcomes) if phase not in ("done", plan_words.SKIPPED) else [],
    }


def cancel(request: HttpRequest, plan: Plan) -> None:
    """Cancel a plan as the signed-in operator, and leave a message about the outcome."""
    if plan.ended_at is not None or plan.stop is not None:
        messages.error(request, "Nothing was changed: this request has already ended.")
        return
    reason = request.POST.get("reason", "").replace("\0", "")[:MAX_REASON]
    plan_cancel(plan_id=plan.id, actor=actor_of(request), reason=reason)
    goes_on = "Work already in progress will finish, because delaying it could lose a key."
    messages.success(
        request, f"Cancelled. {'This vertex will send no more kit parts.' if plan.kind == 'kit' else goes_on}"
    )


def progress_page(model_admin: GrowingAdmin, request: HttpRequest, template: str, **context: Any) -> HttpResponse:
    """Return a page of progress, or only the part of it that the browser fetches again."""
    context["may_decide"] = request.user.has_perm(PROPOSE)
    if "X-Vertex-Refresh" in request.headers:
        return TemplateResponse(request, "console/parts/request_progress.html", context)
    return render(request, model_admin, template, **context)


@admin.register(Plan)
class PlanAdmin(GrowingAdmin):
    """The requests for a new key, a refresh or kits. Those for a new quorum are listed as moves."""

    empty_text = "Requests for a new key, a refresh or a recovery kit appear here, from this vertex and from its peers."
    list_display = ["title", "state_badge", "asker", "created_at"]
    search_fields = ["id"]
    search_help_text = "Key, or id of a request"
    ordering = ["-created_at"]

    def get_queryset(self, request: HttpRequest) -> QuerySet[Plan]:
        return with_outcomes(super().get_queryset(request).filter(kind__in=("key", "refresh", "kit")))

    def get_changelist_instance(self, request: HttpRequest) -> ChangeList:
        found = super().get_changelist_instance(request)
        for row, state in zip(found.result_list, states_of(found.result_list), strict=True):
            row.heading = plan_words.heading_of(state)
        return found

    def ids_in(self, plan: Plan) -> Iterable[str]:
        return [plan.asked_by]

    @display(description="request")
    def title(self, plan: Any) -> SafeString:
        return format_html('<span class="vx-summary">{}</span>', plan.heading)

    @display(description="state")
    def state_badge(self, plan: Any) -> SafeString:
        if phase := _after_refresh(plan):
            return plan_words.phase_badge(phase)
        return badge("waits" if plan.ended_at is None else "done" if plan.is_done else plan_words.end_of(plan.stop))

    @display(description="asked by")
    def asker(self, plan: Plan) -> Text:
        return plan_words.asker(plan.asked_by, names_on(plan))

    def change_view(
        self, request: HttpRequest, object_id: str, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        """Show the progress of a request. A POST cancels it."""
        plan = self.get_object(request, object_id)
        if not self.has_view_permission(request, plan):
            raise PermissionDenied
        if plan is None:
            raise Http404
        if request.method != "POST":
            return progress_page(
                self, request, "request_progress", title="Request", **live_of(with_removed_names(read(plan)))
            )
        if request.POST.get("change") != "cancel" or not request.user.has_perm(PROPOSE):
            raise PermissionDenied
        cancel(request, plan)
        return HttpResponseRedirect(request.path)


def with_outcomes(plans: QuerySet[Plan]) -> QuerySet[Plan]:
    """Return plans with `is_done`, and with the `reshare_state` of a refresh. That can also be `LOST`."""
    done = PlannedKey.objects.filter(plan=OuterRef("pk"), done=True)
    attempts = Reshare.objects.filter(old_share=OuterRef("share"), session__room=OuterRef("room"))
    # An attempt's session is deleted some time after its end. The share's last attempt then stands for it.
    last = Reshare.objects.filter(old_share=OuterRef("share")).exclude(rid=None).order_by("-created_at")
    is_lost = Q(state=Reshare.State.COMPLETE, lost_at__isnull=False)
    shown = Case(When(is_lost, then=Value(plan_words.LOST)), default=F("state"))
    states = Coalesce(*(Subquery(query.values(shown=shown)[:1]) for query in (attempts, last)))
    outcome = Subquery(done.annotate(outcome=states).values("outcome")[:1])
    return plans.defer("rules").annotate(is_done=Exists(done), reshare_state=outcome)


def is_finished(plan: Any) -> bool:
    """Return whether a row of `with_outcomes` has succeeded, and waits for nothing."""
    return plan.ended_at is not None and plan.is_done and _after_refresh(plan) in ("", "done")


def live_of(state: PlanState) -> dict[str, Any]:
    """Return the progress of a row of `with_outcomes` that is no move."""
    return _live_kits(state) if state.plan.kind == "kit" else _live(state)


def _after_refresh(plan: Any) -> str:
    """Return the phase of a refresh whose new shares are stored, or else empty text. See `with_outcomes`."""
    if plan.kind != "refresh" or not plan.is_done:
        return ""
    if plan.reshare_state == Reshare.State.CLEAN:
        return "done"
    if plan.reshare_state == plan_words.LOST:
        return plan_words.LOST
    return plan_words.UNERASED if plan.reshare_state in (*ERASING, None) else "aborted"


def _stage(key: KeyState, stages: Mapping[str, tuple[str, str]]) -> Text:
    if key.stage == "left_out" and key.refusal is not None and key.refusal.cause.code == "finished":
        return plan_words.phase_badge(plan_words.NO_RESULT)
    return badge(*stages.get(key.stage, ("running", "busy")))


def _live(state: PlanState) -> dict[str, Any]:
    """Return the progress of a new key or a refresh. A refresh's plan ends before its old shares are erased."""
    plan, key, about = state.plan, state.keys[0], state.content.keys[0]
    share_id = key.seen.new_share_id or key.row.share_id
    share = KeyShare.objects.defer("sealed_share").filter(id=share_id).first() if share_id else None
    attempts = Reshare.objects.filter(session=key.seen.session_id).select_related("identity")
    reshare = attempts.first() if key.seen.session_id else None
    missing = wait_of(reshare) if reshare is not None else ""
    is_made = share is not None and (plan.kind == "refresh" or key.stage == "done")
    line = {
        "name": facts.title_of(about),
        "url": page_url(share) if share is not None and is_made else "",
        "public_key": public_key_hex(share.scheme, share.public_key) if share is not None and is_made else "",
        "stage": _stage(key, _STAGES),
        "missing": missing,
        "reshare_url": page_url(reshare) if reshare is not None else "",
        "reason": key.row.error if key.stage == "idle" else "",
    }
    shown = progress_of(state)
    if phase := _after_refresh(plan) or (plan.kind == "refresh" and key.stage == "complete" and "running"):
        shown |= {"phase": phase, "state": plan_words.phase_badge(phase), "missing": missing}
        line |= {"stage": shown["state"], "missing": ""}
    return (
        shown
        | _decision(plan)
        | {
            "label": "New key" if plan.kind == "key" else "Refresh",
            "keys": [line],
            "refresh": 3 if plan.ended_at is None or missing else 0,
            "ids": [("id of the request", str(plan.id))],
        }
    )


def _live_kits(state: PlanState) -> dict[str, Any]:
    """Return the progress of a plan of recovery kits."""
    plan, done = state.plan, len(state.in_stage("done"))
    waiting = dict.fromkeys(waiting_keys(state), _KIT_WAITS)
    retried = {} if plan.ended_at else {"failed": ("will be retried", "busy")}
    lines = [
        {
            "name": title,
            "url": page_url(KeyShare(id=key.share_id)) if key.row.share_id else "",
            "public_key": about.public_key if key.row.share_id else "",  # an unknown one can be any digits
            "stage": _stage(key, _STAGES | retried),
            "reason": key.refusal.text if key.refusal else waiting.get(key.index, key.row.error),
        }
        for key, about, title in zip(state.keys, state.content.keys, facts.titles_of(state.content), strict=True)
    ]
    shown = {
        "label": "Recovery kit",
        "keys": lines,
        "stages": f"{done} of {len(lines)} with a kit",
        "kits": done if plan.ended_at else 0,  # an earlier download would lack keys
        "unfinished": unfinished_kits([plan.id]).count() if plan.ended_at else 0,
        "refresh": 0 if plan.ended_at else 3,
        "ids": [("id of the request", str(plan.id))],
    }
    return progress_of(state) | _decision(plan) | shown


def _decision(plan: Plan) -> dict[str, Any]:
    """Return the link to this vertex's decision. A refresh has one only if a rule holds it for an operator."""
    if plan.decision is None:
        return {}
    waits = plan.approved_at is None and plan.ended_at is None and plan.stop is None
    url = page_url(Decision(id=plan.decision)) if plan.kind == "refresh" else decision_url(kind_of(plan), str(plan.id))
    return {"decision_url": url, "decide": "Review this request" if waits else ""}
