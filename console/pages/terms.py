"""The page of a decision about a request through one vertex, with the form that changes its terms."""

from typing import Any
from uuid import UUID

from django.contrib import messages
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect

from audit.services.agreement import AnswerEffect
from console.pages.decisions import DecisionPage
from console.toolkit.forms import shown
from console.toolkit.forms.decision import actor_of
from console.toolkit.forms.terms import CallersChoiceForm, TermsForm
from console.toolkit.wording.labels import Text
from console.toolkit.wording.plans import only_asks_itself
from keys.models import ApiUser, Policy
from peers.models import Plan
from peers.plans.decisions import PlannedMove, terms_of, terms_set
from peers.plans.losses import PassedRules
from peers.plans.state import read
from peers.plans.terms import former_owner
from vertex.errors import ApiError

_ONCE = "You won't be asked again, unless you have backups."
_EFFECTS_OF_RESHARES = {  # by this vertex's role
    "joins": "you get new shares, and the old holders' shares are erased.",
    "stays": f"you get new shares, and your old ones are erased. {_ONCE}",
    "leaves": f"the new holders get shares, and yours are erased. {_ONCE}",
}
_AGREED = "Addresses and funds don't change. Approve only if your company has agreed to this."


class TermsPage(DecisionPage):
    """A decision's page that has either the form for the terms or the form for the answer, never both.

    So no operator can approve the stored terms while the page shows other ones in a form. The one choice
    without a default, who may ask for signatures, is part of the answer: "no peer" is what the page already shows,
    and the other option leads to the form for the terms.
    """

    above_form = "console/parts/terms.html"
    in_form = "console/parts/callers_choice.html"

    def __init__(self, request: HttpRequest, *, kind: str, subject: str) -> None:
        super().__init__(request, kind=kind, subject=subject)
        is_asked = self.question is not None or self.proposal is not None
        self.terms = terms_of(subject) if is_asked and self.may_decide else None
        if self.terms is not None and "terms" in request.GET:
            shown.bind(request, self.terms)
        self.terms_form = self._terms_form() if self.terms is not None and "terms" in request.GET else None
        approval = request.POST if request.POST.get("decision") == "confirm" else None
        self.callers_form = CallersChoiceForm(approval, self._callers) if self._must_choose_callers else None

    def _terms_form(self) -> TermsForm:
        state = read(Plan.objects.get(id=UUID(self.subject)))
        by_peer = state.content.initiator != state.own
        more = ["take_rules"] if by_peer else []
        if by_peer and state.plan.kind == "key":
            more.append("keys_a_day")
        data = self.request.POST if self.request.method == "POST" else None
        initiator = state.members.name(state.content.initiator)
        former = ApiUser.objects.get(id=former_id) if (former_id := former_owner(state.content)) else None
        return TermsForm(
            data,
            state.members,
            initiator=initiator,
            quorum=state.content.new,
            more=more,
            terms=self.terms,
            former=former,
            passed_rules=PassedRules(state).of_all_keys(),
        )

    @property
    def _callers(self) -> list[str]:
        """The peers that the page shows as callers, with at least one key."""
        return list(self.question.statement["terms"]["callers"]) if self.question is not None else []

    @property
    def _must_choose_callers(self) -> bool:
        """True if this vertex would sign for no peer with some key, and no operator has chosen that."""
        if self.terms is None or self.terms.callers is not None or self.question is None:
            return False
        statement = self.question.statement
        return bool(statement["terms"]["keys_without_callers"]) and not only_asks_itself(statement["plan"])

    def next_step(self) -> tuple[AnswerEffect | None, str]:
        if self.question is not None and self.question.statement.get("terms", {}).get("problems"):
            return None, "change the settings first"
        return super().next_step()

    def meaning(self) -> Text:
        plan = self.question.statement.get("plan") if self.question is not None else None
        if plan is None or self.decision_kind.name != PlannedMove.name:
            return super().meaning()
        return f"Once the others approve too, {_EFFECTS_OF_RESHARES[plan['role']]} {_AGREED}"

    def faults(self) -> str:
        unchosen = "Choose who may ask for signatures." if self.callers_form and self.callers_form.errors else ""
        return f"{unchosen} {super().faults()}".strip()

    def _decided(self) -> str:
        if self.callers_form is None or not self.callers_form.is_bound:
            return super()._decided()
        if not self._callers:  # for other keys, "no peer" would take away callers that the page has shown
            terms_set(subject=self.subject, actor=actor_of(self.request), seen=self.answer().statement_hash, callers=[])
        return super()._decided()

    def handle_post(self) -> HttpResponse | None:
        if self.callers_form is not None and self.callers_form.wants_peers():
            return HttpResponseRedirect(f"{self.request.path}?terms#terms")
        if self.request.method != "POST" or "terms" not in self.request.GET:
            return super().handle_post()
        if not self.may_decide:
            raise PermissionDenied
        if self.terms_form is None:
            messages.error(self.request, "Nothing was changed: this decision has no settings to choose now.")
            return HttpResponseRedirect(self.request.path)
        if not self.terms_form.is_valid():
            return None
        try:
            terms_set(subject=self.subject, actor=actor_of(self.request), **self.terms_form.terms())
        except ApiError as error:
            self.terms_form.refuse(error)
            return None
        messages.success(
            self.request,
            "The settings were saved. Review them before you approve. Approvals of other settings no longer count.",
        )
        return HttpResponseRedirect(f"{self.request.path}#top")  # a browser would stay at the form, below the warnings

    def context(self) -> dict[str, Any]:
        context = super().context() | {
            "has_form_beside": True,
            "has_terms": self.terms is not None,
            "terms_form": self.terms_form,
            "callers_form": self.callers_form,
        }
        if self.terms_form is not None:
            context |= {"question": None, "may_reject": False, "has_policies": Policy.objects.exists()}
        return context
