"""The texts about the people of a decision: the missing operators, and the effect of the reader's confirmation."""

from django.conf import settings

from audit.services.agreement import Agreement, Step
from audit.services.people import APPROVE, OPERATOR, PROPOSE, permission_error
from vertex.errors import ApiError

_NAMED = 5  # maximum number of operators that a sentence names


def missing(agreement: Agreement, reader: str = "") -> str:
    """Return a sentence that names the people whose answer is still needed. Empty if any one operator can decide.

    The sentence calls the actor `reader` "you".
    """
    if agreement.people == 2 and not settings.VERTEX_TWO_PERSON:
        return ""
    if agreement.people == 2 and agreement.first is None:
        return "Missing: an approver and a second operator, in either order."
    who, able = "a second operator" if agreement.is_approved else "an approver", agreement.candidates()
    others = [name for name in able if OPERATOR + name != reader]
    names = (others if others == able else ["you", *others])[:_NAMED]
    if not names:
        return f"Missing: {who}, but no account here can give this approval. Add one with “vertex ensure_operators”."
    return f"Missing: {who}, such as {' or '.join(filter(None, (', '.join(names[:-1]), names[-1])))}."


def next_step(agreement: Agreement, actor: str) -> tuple[Step | None, str]:
    """Return the effect of this operator's confirmation at the console, or None and the reason why it has none."""
    if (error := permission_error(actor, APPROVE if agreement.people == 1 else PROPOSE)) is not None:
        return None, error.message
    try:
        return agreement.step_of(actor), ""
    except ApiError as refusal:
        return None, refusal.message
