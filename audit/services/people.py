"""Checks of an operator's permissions, and of the way in which the operator answers."""

from typing import Any

from django.conf import settings
from django.contrib.auth import get_user_model

from audit.passkey_proofs import Proof
from vertex.errors import ApiError

PROPOSE = "audit.propose_deletion"
APPROVE = "audit.approve_deletion"
OPERATOR = "operator:"


def operator_of(actor: str) -> Any:
    """Return the operator with this name in the event log. Return None for any other actor."""
    if not actor.startswith(OPERATOR):
        return None
    return get_user_model().objects.filter(username=actor.removeprefix(OPERATOR)).first()


def permission_error(actor: str, permission: str) -> ApiError | None:
    """Return the error `policy_validation_failed` if the actor is an operator without this permission, else None."""
    operator = operator_of(actor)  # an inactive operator has no permission
    if not actor.startswith(OPERATOR) or (operator is not None and operator.has_perm(permission)):
        return None
    who = "an approver" if permission == APPROVE else "an operator or approver"
    return ApiError("policy_validation_failed", f"you may not decide this: ask {who}")


def check_permission(actor: str, permission: str) -> None:
    """Raise `policy_validation_failed` if the actor is an operator without this permission."""
    if (error := permission_error(actor, permission)) is not None:
        raise error


def check_may(actor: str, permission: str) -> None:
    """Raise `policy_validation_failed` if the actor is an operator without the permission.

    Also refuse the admin token if two operators must decide, because it does not show who uses it.
    """
    if actor == "admin" and settings.VERTEX_TWO_PERSON:
        text = "two operators must decide, but the admin token names no person: use the console or an operator token"
        raise ApiError("policy_validation_failed", text)
    check_permission(actor, permission)


def check_in_person(in_person: bool) -> None:
    """Raise `policy_validation_failed` if the answer to a proposal does not come from the console."""
    if not in_person:
        where = f"{settings.VERTEX_PUBLIC_URL}/console/audit/decision/"
        raise ApiError("policy_validation_failed", f"a token can only propose: approve with your password at {where}")


def check_signed(actor: str, proof: Proof | None) -> None:
    """Raise `policy_validation_failed` if the operator has a passkey, but did not sign the approval with it.

    The operator's row stays locked until the commit, so that no passkey is added meanwhile.
    """
    people = get_user_model().objects.select_for_update(no_key=True)
    operator = people.filter(username=actor.removeprefix(OPERATOR)).first() if actor.startswith(OPERATOR) else None
    if proof is None and operator is not None and operator.confirms_with == "passkey":
        raise ApiError("policy_validation_failed", "you have a passkey: approve with it in the console")
