"""Helpers that make operators' decisions in tests."""

from collections.abc import Callable
from typing import Any, TypeVar

from django.db import transaction

from audit import services as audit
from audit.models import Decision, Deletion
from audit.services import OperatorAnswer
from audit.services.decisions import DECISION_KINDS
from keys.models import ApiUser, Policy
from reshare.models import Reshare
from reshare.orders import attempt_orders
from vertex.errors import ApiError

T = TypeVar("T")


def question_hash(kind: str, subject: Any, **arguments: Any) -> bytes:
    """Return the hash of the facts that the console currently shows to operators for this decision.

    An operator's answer contains this hash, to prove which facts the operator has seen.
    """
    with transaction.atomic():
        return audit.statement_hash(DECISION_KINDS[kind].question(str(subject), arguments).statement)


def decide(kind: str, subject: Any, actor: str, **changes: Any) -> bool:
    """Make a decision as this operator. Return False if a second operator must also agree before it takes effect."""
    fields: dict[str, Any] = {"reason": "known", "in_person": True} | changes
    if "statement_hash" not in fields:
        fields["statement_hash"] = question_hash(kind, subject)
    decision = audit.decide(kind=kind, subject=str(subject), answer=OperatorAnswer(actor, **fields))
    return decision.state == Decision.State.TAKEN


def confirm(row: Reshare, actor: str = "admin") -> None:
    """Confirm that the old share of a reshare attempt may be deleted."""
    about = attempt_orders.deletion_of(row).id
    audit.decide(kind="deletion", subject=str(about), answer=OperatorAnswer(actor, "test", acknowledged=True))


def abort(row: Reshare, actor: str = "admin") -> None:
    """Vote to abort a reshare attempt."""
    attempt_orders.abort(row=row, answer=OperatorAnswer(actor, "no"))


def with_approval(call: Callable[[], T]) -> T:
    """Make a call that operators must approve first: try it, approve it with the admin token, and try it again."""
    try:
        return call()
    except ApiError as error:
        waiting = Decision.objects.filter(id=error.decision_id, state="proposed").first()
        if waiting is None:
            raise
    question = {"kind": waiting.kind, "subject": waiting.subject, "arguments": waiting.arguments}
    audit.decide(**question, answer=OperatorAnswer("admin"))
    return call()


def allow_reshares(*users):
    """Give these API users a default policy under which their reshares need no approval."""
    policy = Policy.objects.create(name="unattended", allows=["reshare"])
    ApiUser.objects.filter(id__in=[user.id for user in users]).update(default_policy=policy)


# The permission that a signing session stores if its key has no policy.
_SIGN = {"action": "sign", "request": {}, "extra_data": None, "api_key": ""}
PERMIT: dict[str, Any] = {"asked": _SIGN, "operators": False, "heard": {}}
SIGNING: dict[str, Any] = {"digest": "11" * 32, "permit": PERMIT}


def confirm_as_policy(row):
    """Confirm a reshare's deletion as a policy does, so that fresh STORED receipts count as proofs."""
    deletion = Deletion.objects.get(attempt=row.attempt, party=row.identity.public)
    audit.deletion_confirm(deletion_id=deletion.id, actor="system", reason="policy", is_automatic=True)
