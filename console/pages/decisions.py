"""The console page on which operators approve or reject a change, and the list of all decisions."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any, ClassVar

from django.contrib import admin, messages
from django.contrib.admin.views.main import ChangeList
from django.core.exceptions import ObjectDoesNotExist, PermissionDenied
from django.db import transaction
from django.db.models import Model, Q
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.template.response import TemplateResponse
from django.urls import URLPattern, path, reverse
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString
from unfold.decorators import display

from audit.models import Decision, Deletion
from audit.risks import Rank
from audit.searching import stored_id
from audit.services import DeleteShare
from audit.services.agreement import Agreement, AnswerEffect
from audit.services.decisions import (
    DECISION_KINDS,
    DecisionKind,
    OperatorAnswer,
    Question,
    decide,
    open_proposal,
    reject,
    statement_hash,
)
from audit.services.people import APPROVE, PROPOSE
from console.toolkit.forms.decision import DecisionForm, actor_of
from console.toolkit.lists.admins import KnownValuesFilter, names_on
from console.toolkit.lists.csv_export import ExportingAdmin, plain
from console.toolkit.lists.decision_search import decisions_for
from console.toolkit.lists.period import CreationFilter
from console.toolkit.wording.decision_notes import (
    KINDS_OF_REQUESTS,
    is_deletion,
    missing,
    next_step,
    notes_when_closed,
    notes_while_open,
    step_text,
)
from console.toolkit.wording.events import actor_name
from console.toolkit.wording.labels import Text, badge, without_route
from console.toolkit.wording.summaries import Case, DecisionTexts, readings_of
from keys.policies.approval_life import is_in_force
from keys.policies.call_decisions import PassCall, is_revocable
from reshare.orders.bulk_decision import DeleteShares
from vertex.errors import ApiError

State = Decision.State


def current_question(kind: DecisionKind, subject: str, arguments: Mapping[str, Any]) -> tuple[Question | None, str]:
    """Return the current facts of a decision, or None and the reason why there is nothing to confirm."""
    try:
        with transaction.atomic():
            return kind.question(subject, arguments), ""
    except ApiError as error:
        return None, without_route(error.message)


def awaits_its_call(decision: Decision) -> bool:
    """Return whether a decision is an approval that a later call can still use."""
    return DECISION_KINDS[decision.kind].is_used_by_a_call and decision.state == State.TAKEN and is_in_force(decision)


def agreement_on(kind: DecisionKind, question: Question | None, proposal: Decision | None) -> Agreement:
    """Return the answers so far. A proposal about other facts than the current ones doesn't count."""
    if question is None:
        return Agreement(kind.people, (), proposal)
    same = proposal is not None and statement_hash(question.statement) == bytes(proposal.statement_hash)
    return Agreement(kind.people, question.involved, proposal if same else None)


class DecisionPage:
    """The content of a decision's page for one HTTP request: the facts, the form, and the operator's answer.

    A kind of decision whose page needs more, such as a second form, has a subclass in `PAGES`.
    """

    above_form: ClassVar[str] = ""  # a template that stands between the facts and the decision's form
    proposed: ClassVar[str] = "Proposed: another operator must approve what you were shown."
    rejected: ClassVar[str] = "Rejected."  # the message after a rejection
    in_form: ClassVar[str] = ""  # a template with further fields of the decision's form

    def __init__(self, request: HttpRequest, *, kind: str, subject: str) -> None:
        self.request, self.subject = request, subject
        self.decision_kind = DECISION_KINDS[kind]
        self.confirms = is_deletion(kind)
        self.proposal = open_proposal(kind=kind, subject=subject)
        self.arguments = self.chosen_arguments()
        self.question, self.closed = current_question(self.decision_kind, subject, self.arguments)
        self.agreement = agreement_on(self.decision_kind, self.question, self.proposal)
        self.changed = self.proposal is not None and self.agreement.proposal is None
        self.form = DecisionForm(request, kind=kind, subject=subject, question=self.question)
        if self.proposal is not None:
            self.form.initial["proposal_hash"] = bytes(self.proposal.statement_hash).hex()
        self._ended: Decision | None = None  # by this request
        if not self._first_has_stated_exports():  # the console asks for that only after the new shares are stored
            del self.form.fields["exports_destroyed"]
        self.may_decide = request.user.has_perm(APPROVE if self.decision_kind.people == 1 else PROPOSE)

    def _first_has_stated_exports(self) -> bool:
        if self.question is None or not self.question.has_exports or (proposal := self.agreement.proposal) is None:
            return False
        return self.agreement.first is not None and not proposal.keeps_exports

    def chosen_arguments(self) -> Mapping[str, Any]:
        """Return the details of the change that the page shows and decides. By default they are the proposal's."""
        return self.proposal.arguments if self.proposal is not None else {}

    def case(self) -> Case | None:
        """Return the decision with its current facts, for its summary. Return None if nothing can be confirmed."""
        if self.question is None:
            return None
        if self.proposal is None:
            return Case(self.decision_kind.name, self.subject, self.question.statement)
        return replace(Case.of(self.proposal), statement=self.question.statement)

    def still_applying(self, last: Decision | None) -> Decision | None:
        """Return the last decision about this subject, unless the page asks a new question."""
        if last is None or self.question is None:
            return last
        is_same = bytes(last.statement_hash) == statement_hash(self.question.statement)
        return last if is_same and awaits_its_call(last) else None

    def handle_post(self) -> HttpResponse | None:
        """Carry out the operator's answer, and return a redirect. Return None for a GET or an invalid answer."""
        request = self.request
        if request.method != "POST":
            return None
        if not self.may_decide:
            raise PermissionDenied
        try:
            if self._is_answered():
                messages.success(request, self._decided())
            elif request.user.is_authenticated:
                return None
        except ApiError as error:
            messages.error(request, f"Nothing was decided: {error}.")
            if self.question is not None and str(error) == self.question.condition:
                return None  # only a tick is missing, so the form keeps the typed reason
        return HttpResponseRedirect(self._next_url())

    def _is_answered(self) -> bool:
        """Return whether the form is valid, and confirmed with the operator's passkey or password."""
        if not self.form.confirms_with:
            return False
        if faults := self.faults():
            messages.error(self.request, f"Nothing was decided. {faults}")
            return False
        return self.form.is_confirmed()

    def _next_url(self) -> str:
        """Return this page's address, or that of the ended decision if this page would now ask a new question."""
        ended, kind = self._ended, self.decision_kind
        if ended is None or kind.name == DeleteShare.name or awaits_its_call(ended):
            return self.request.path
        is_asked_again = current_question(kind, self.subject, {})[0] is not None
        return reverse("admin:audit_decision_change", args=[ended.pk]) if is_asked_again else self.request.path

    def faults(self) -> str:
        """Return in sentences why the sent form is invalid, or an empty text."""
        return self.form.faults()

    def answer(self) -> OperatorAnswer:
        """Return the operator's answer from the confirmed form."""
        return self.form.answer()

    def _decided(self) -> str:
        answer, kind = self.answer(), self.decision_kind.name
        if self.form.cleaned_data["decision"] == "reject":
            self._ended = reject(kind=kind, subject=self.subject, answer=answer, shown=self.form.shown())
            return self.rejected
        decision = decide(kind=kind, subject=self.subject, answer=answer, arguments=self.arguments)
        if decision.state == State.PROPOSED:
            return self.proposed
        self._ended = decision
        return self.done()

    def done(self) -> str:
        """Return the message after the decision is taken."""
        return self.decision_kind.done

    def next_step(self) -> tuple[AnswerEffect | None, str]:
        """Return the effect of this operator's approval, or None and the reason why it isn't possible."""
        return next_step(self.agreement, actor_of(self.request)) if self.question else (None, "")

    def consequence(self, step: AnswerEffect) -> Text:
        """Return what this click does, which is shown in bold beside the button."""
        return step_text(self.agreement, step, actor_of(self.request), confirms=self.confirms)

    def meaning(self) -> Text:
        """Return what happens once the decision is taken, which is shown below the consequence."""
        kind = self.decision_kind
        is_open_call = self.question is not None and self.question.statement.get("open_until")
        return kind.meaning_while_open if is_open_call and isinstance(kind, PassCall) else kind.meaning

    def context(self) -> dict[str, Any]:
        """Return the variables for the template `console/parts/decision.html`."""
        step, refusal = self.next_step()
        reader = actor_of(self.request)
        return {
            "agreement": self.agreement,
            "missing": missing(self.agreement, reader, confirms=self.confirms) if self.question else "",
            "may_confirm": step is not None,
            "consequence": self.consequence(step) if step is not None else "",
            "meaning": self.meaning() if self.question else "",
            "approve_title": self.decision_kind.title if self.confirms else "Approve",
            "is_dangerous": self.confirms,
            "refusal": refusal,
            "decision_kind": self.decision_kind,
            "proposal": self.proposal,
            "changed": self.changed,
            "question": self.question,
            "closed": self.closed,
            "form": self.form,
            "questions": self.form.questions() if self.may_decide else {},
            "may_reject": self.proposal is not None or self.decision_kind.may_reject(self.subject),
            "may_decide": self.may_decide,
            "above_form": self.above_form,
            "in_form": self.in_form,
        }


PAGES: dict[str, type[DecisionPage]] = {}  # by kind of decision


def decision_url(kind: str, subject: str) -> str:
    """Return the URL of the console page on which operators decide about the object with the id `subject`."""
    return reverse("admin:audit_decision_about", args=[kind, subject])


@admin.register(Decision)
class DecisionAdmin(ExportingAdmin):
    """The console's list of all decisions, the newest first. Each row links to the decision's page."""

    empty_text = "Operators' proposals and requests that need approval appear here."
    list_display = ["title", "state_badge", "proposed", "decided", "created_at"]
    list_before_template = "console/parts/waiting_deletions.html"
    list_filter = ["state", ("kind", KnownValuesFilter), CreationFilter]
    known_values = {"kind": DECISION_KINDS}
    search_fields = ["id"]
    search_help_text = "Key, id, operator, peer, recipient or part of a reason"
    ordering = ["-created_at"]
    csv_name = "decisions"
    csv_times = ("created_at", "decided_at")
    csv_columns = ("decision", "id", "created_at", "kind", "state", "proposed_by", "decided_by", "decided_at", "reason")
    csv_added_columns = ("proposed_reason", "asked_by", "subject")

    def matches(self, text: str) -> Q:
        return decisions_for(text)

    def csv_rows(self, rows: list[Decision]) -> Iterable[Sequence[object]]:
        columns = (*self.csv_columns[1:], *self.csv_added_columns)
        for row, reading in zip(rows, readings_of(list(map(Case.of, rows))), strict=True):
            yield plain(reading.heading), *(getattr(row, name) for name in columns)

    def heading(self, decision: Any) -> str:
        """Return the sentence about who asks for what."""
        return str(decision.reading.heading)

    def get_changelist_instance(self, request: HttpRequest) -> ChangeList:
        found = super().get_changelist_instance(request)
        for row, reading in zip(found.result_list, readings_of(list(map(Case.of, found.result_list))), strict=True):
            row.reading = reading
        # A deletion has no row in this list until an operator has answered.
        ready = Deletion.objects.filter(own=True, state=Deletion.State.PENDING, ready_at__isnull=False)
        vars(found)["waiting_deletions"] = ready.count()
        return found

    @display(description="decision", ordering="kind")
    def title(self, decision: Any) -> SafeString:
        reading = decision.reading
        stakes = format_html('<small class="vx-stakes">{}</small>', reading.stakes) if reading.stakes else ""
        risks = ((risk.rank.name.lower(), risk.text) for risk in reading.warnings)
        warnings = format_html_join("", '<small class="vx-warning vx-rank-{}">{}</small>', risks)
        return format_html('<span class="vx-summary">{}{}{}</span>', reading.heading, stakes, warnings)

    def ids_in(self, decision: Decision) -> Iterable[str]:
        return decision.proposed_by or "", decision.decided_by or ""

    @display(description="proposed by", ordering="proposed_by")
    def proposed(self, decision: Decision) -> SafeString | str:
        return actor_name(decision.proposed_by, names_on(decision))

    @display(description="decided by", ordering="decided_by")
    def decided(self, decision: Decision) -> SafeString | str:
        return actor_name(decision.decided_by, names_on(decision))

    @display(description="state", ordering="state")
    def state_badge(self, decision: Decision) -> SafeString:
        return badge("waits" if decision.state == State.PROPOSED else decision.state)

    def get_urls(self) -> list[URLPattern]:
        about = self.admin_site.admin_view(self.about_view)
        return [path("about/<str:kind>/<str:subject>/", about, name="audit_decision_about"), *super().get_urls()]

    def about_view(self, request: HttpRequest, kind: str, subject: str) -> HttpResponse:
        """Show a decision's page, and carry out the operator's answer."""
        if not self.has_view_permission(request):
            raise PermissionDenied
        if kind not in DECISION_KINDS or "\0" in subject:
            raise Http404
        if (stored := stored_id(subject)) not in (None, subject):  # another spelling would get a proposal of its own
            return HttpResponseRedirect(decision_url(kind, str(stored)))
        try:
            page = PAGES.get(kind, DecisionPage)(request, kind=kind, subject=subject)
        except (ValueError, ObjectDoesNotExist) as error:  # `subject` is not an id, or no row has this id
            raise Http404 from error
        earlier = Decision.objects.filter(kind=kind, subject=subject)
        if page.question is None and kind in KINDS_OF_REQUESTS:
            last = earlier.order_by("-created_at")  # the request may have ended before anybody here decided
        else:
            last = earlier.filter(decided_at__isnull=False).order_by("-decided_at")
        return page.handle_post() or self._page(request, page, page.proposal or page.still_applying(last.first()))

    def change_view(
        self, request: HttpRequest, object_id: str, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        decision: Model | None = self.get_object(request, object_id)
        if not self.has_view_permission(request, decision):
            raise PermissionDenied
        if not isinstance(decision, Decision) or decision.kind not in DECISION_KINDS:
            raise Http404
        may_reject = (decision.kind, decision.state) == (DeleteShares.name, State.TAKEN) or is_revocable(decision)
        if decision.state == State.PROPOSED or may_reject:
            return HttpResponseRedirect(decision_url(decision.kind, decision.subject))
        return self._page(request, None, decision)

    def _page(self, request: HttpRequest, page: DecisionPage | None, decision: Decision | None) -> HttpResponse:
        """Show the current facts if there is something to decide, else the facts of the past decision."""
        case = (page.case() if page else None) or (Case.of(decision) if decision else None)
        reading = readings_of([case], self.ids_in(decision) if decision else ())[0] if case else None
        context = {
            **self.admin_site.each_context(request),
            "title": "Decision",
            "opts": self.opts,
            "media": self.media,
            "past": decision if decision is not None and decision.state != State.PROPOSED else None,
            "first": decision,
            **(_texts(reading) if reading else {}),
            **(page.context() if page else {}),
            **_notes(page, decision),
        }
        if any(risk.rank is Rank.DANGER for risk in context.get("warnings", ())):
            context["is_dangerous"] = True
        return TemplateResponse(request, "console/decision.html", context)


def _texts(reading: DecisionTexts) -> dict[str, Any]:
    """Return the template's variables about what is asked."""
    return {
        "reading": reading,
        "open_until": reading.case.statement.get("open_until"),
        "warnings": reading.page_warnings(),
        "names": reading.case.names,
        **reading.sections()._asdict(),
    }


def _notes(page: DecisionPage | None, decision: Decision | None) -> dict[str, Any]:
    """Return the template's variables about the state of a request to peers. Other kinds of decisions have none."""
    if page is not None and page.decision_kind.name in KINDS_OF_REQUESTS:
        if page.question is not None:
            return notes_while_open(page.subject)
        return notes_when_closed(page.subject, decision) if page.proposal is None else {}
    if decision is None or decision.kind not in KINDS_OF_REQUESTS:
        return {}
    if current_question(DECISION_KINDS[decision.kind], decision.subject, {})[0] is not None:
        return {"newer_url": decision_url(decision.kind, decision.subject)}
    return notes_when_closed(decision.subject, decision)


def links(subjects: dict[str, str]) -> list[dict[str, Any]]:
    """Return links to the decisions that operators can make now. `subjects` maps kinds of decisions to objects' ids."""
    found = []
    for kind, subject in subjects.items():
        decision_kind = DECISION_KINDS[kind]
        question, _ = current_question(decision_kind, subject, {})
        if question is None:
            continue
        agreement = agreement_on(decision_kind, question, open_proposal(kind=kind, subject=subject))
        link = format_html('<a class="vx-button" href="{}">{}</a>', decision_url(kind, subject), decision_kind.title)
        people = {"proposed_by": agreement.first, "missing": missing(agreement)}
        found.append({"kind": kind, "decision_kind": decision_kind, "link": link, **people})
    return found
