"""The page on which operators state that no copy of the keystore from before a time exists."""

from django.contrib import messages
from django.http import HttpResponse, HttpResponseRedirect
from django.urls import reverse

from console.pages.decisions import DecisionPage, decision_url
from reshare.ledger.keystore_copies import time_in
from vertex.errors import ApiError


class UncopiedPage(DecisionPage):
    """The decision's page. It also takes the time from the ledger's form, and redirects to the decision about it."""

    def handle_post(self) -> HttpResponse | None:
        if "before" not in self.request.GET:
            return super().handle_post()
        try:
            before = time_in(self.request.GET["before"])
        except ApiError as error:
            messages.error(self.request, f"Nothing was decided: {error}.")
            return HttpResponseRedirect(reverse("admin:audit_deletion_changelist") + "#ledger")
        return HttpResponseRedirect(decision_url(self.decision_kind.name, before.isoformat()))
