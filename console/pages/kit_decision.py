"""The page of the decision about a kit, on which operators confirm the custodians that it brings."""

from dataclasses import replace
from typing import Any

from django.http import HttpRequest

from audit.services import OperatorAnswer
from console.pages.decisions import DecisionPage
from console.toolkit.forms.kits import ConfirmCustodianForm
from peers.kits.decision import new_custodians


class KitPage(DecisionPage):
    """The first operator types each new fingerprint. The second one is shown it. Both confirm the owners."""

    in_form = "console/parts/new_custodians.html"

    def __init__(self, request: HttpRequest, *, kind: str, subject: str) -> None:
        super().__init__(request, kind=kind, subject=subject)
        data = request.POST if request.POST.get("decision") == "confirm" else None
        self.custodian_forms = [
            ConfirmCustodianForm(data, custodian, was_typed=self.agreement.first is not None)
            for custodian in (new_custodians(self.question.statement) if self.question else ())
        ]

    def faults(self) -> str:
        return (
            "Check the new custodians below." if any(form.errors for form in self.custodian_forms) else super().faults()
        )

    def answer(self) -> OperatorAnswer:
        confirmed = tuple(form.confirmed() for form in self.custodian_forms if form.is_valid())
        return replace(super().answer(), custodians=confirmed)

    def context(self) -> dict[str, Any]:
        return super().context() | {"custodian_forms": self.custodian_forms}
