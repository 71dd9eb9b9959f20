"""The rule of two people: whose answer proposes, whose answer decides, and who is still missing.

A decision needs the approval of an approver and the agreement of another operator, in either order. An approval is
given at the console, with the approver's passkey if there is one, and not by the owner of the API user concerned. The
last of the two answers always comes from the console.
"""

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import Enum, auto
from functools import cached_property
from typing import Any

from django.conf import settings
from django.contrib.auth import get_user_model

from audit.models import Decision, Event
from audit.passkeys import is_signed_by
from audit.services.people import APPROVE, OPERATOR, PROPOSE, check_in_person, operator_of, permission_error
from vertex.errors import ApiError

_TOKEN_USE = timedelta(minutes=5)  # more than the time by which a token's `last_used_at` can lag


class AnswerEffect(Enum):
    """The effect of an operator's confirmation."""

    PROPOSE = auto()
    DECIDE = auto()


@dataclass
class Agreement:
    """The answers so far about the current facts of one decision.

    `people`: the number of operators who must agree. `involved`: the operators who may not approve. `proposal`: the
    open decision about these facts, or None.
    """

    people: int
    involved: Collection[str]
    proposal: Decision | None

    def step_of(self, actor: str, *, in_person: bool = True) -> AnswerEffect:
        """Return the effect of this actor's confirmation. Raise `policy_validation_failed` if it would have none.

        The caller checks that the actor may answer at all, and the signature of the actor's passkey.
        """
        if not settings.VERTEX_TWO_PERSON:
            return AnswerEffect.DECIDE
        if self.people == 2 and self.first is None:
            return AnswerEffect.PROPOSE
        if self.proposal is not None and self.first == actor:
            if in_person and self._first_may_approve and not self.is_approved:
                return AnswerEffect.PROPOSE  # the approver turns the proposal into an approval
            text = "you proposed this: another operator must approve it"
            raise ApiError("policy_validation_failed", text, decision_id=self.proposal.id)
        refusal = self.approval_error(actor)
        if refusal is not None and not self._first_may_approve:
            raise refusal
        check_in_person(in_person)
        # If the approver has only proposed, this operator becomes the proposer. The approver can then approve.
        return AnswerEffect.DECIDE if refusal is None or self.is_approved else AnswerEffect.PROPOSE

    def approval_error(self, actor: str) -> ApiError | None:
        """Return the reason why this actor can't be the decision's approver, or None if the actor can."""
        if actor in self.involved:
            text = "this concerns your request, your account, your API user, or a user whose API key you have seen"
            return ApiError("policy_validation_failed", f"{text}: another operator must approve it")
        return permission_error(actor, APPROVE)

    def candidates(self) -> list[str]:
        """Return the names of the operators whose confirmation would decide."""
        found = []
        for operator in self._operators():
            try:
                if self.step_of(OPERATOR + operator) is AnswerEffect.DECIDE:
                    found.append(operator)
            except ApiError:
                continue
        return found

    @cached_property
    def first(self) -> str | None:
        """The operator who proposed. None if nobody did, or if that operator has lost the right to propose since."""
        first = self.proposal.proposed_by if self.proposal is not None else None
        return first if first is not None and permission_error(first, PROPOSE) is None else None

    @cached_property
    def is_approved(self) -> bool:
        """True if the proposal was an approval, and its approver could still give it in the same way."""
        event, approver = self._event, operator_of(self.first or "")
        if event is None or approver is None or not self._first_may_approve:
            return False
        if "passkey" in event.data:
            return event.data.get("approves", True) and is_signed_by(event.data["passkey"], approver.credentials())
        if approver.confirms_with != "password":
            return False
        return bool(event.data["approves"]) if "approves" in event.data else _came_from_console(event, approver)

    @property
    def proposed_at(self) -> datetime | None:
        """The time of the proposal, or None if it is unknown. A decision can be older, if an API user asked for it."""
        if self._event is not None:
            return self._event.time
        proposal = self.proposal
        return proposal.created_at if proposal is not None and proposal.asked_by == proposal.proposed_by else None

    @cached_property
    def _first_may_approve(self) -> bool:
        return self.first is not None and self.approval_error(self.first) is None

    @cached_property
    def _event(self) -> Event | None:
        """The event of the proposal."""
        if self.proposal is None or self.proposal.proposed_by is None:
            return None
        events = Event.objects.filter(subject=self.proposal.subject, actor=self.proposal.proposed_by).order_by("-seq")
        return events.filter(action="decision.proposed", data__decision=str(self.proposal.pk)).first()

    def _operators(self) -> list[str]:
        """Return the names of the operators who have the permission that the missing answer needs."""
        needed = (PROPOSE if self.is_approved else APPROVE).partition(".")[2]
        operators = get_user_model().objects.filter(is_active=True, groups__permissions__codename=needed)
        return list(operators.order_by("username").values_list("username", flat=True).distinct())


def _came_from_console(event: Event, approver: Any) -> bool:
    """Return whether a proposal was certainly made at the console, although its event has no field `approves`.

    The console's form demands a reason. A token can give one too, so no token of the approver may have been in use.
    """
    tokens = approver.tokens.filter(scope="act", created_at__lte=event.time, last_used_at__gte=event.time - _TOKEN_USE)
    return bool(event.data.get("reason")) and not tokens.exists()
