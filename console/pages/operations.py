"""Descriptions of API requests that are still pending, for the pages whose actions end them."""

from collections.abc import Sequence
from uuid import UUID

from django.utils.html import format_html

from console.pages.plans import progress_url, states_of
from console.pages.policy_pages import SHOWN
from console.toolkit.wording.labels import Text, counted
from console.toolkit.wording.plans import heading_of
from keys.models import Operation
from peers.models import Plan

# By the end of an operation's action, which may begin with a scheme.
_TITLES = {
    "sign": "A signature",
    "batch-sign": "A batch of signatures",
    "keygen": "A new key",
    "import": "The import of a key",
    "export": "The export of a key",
    "backup": "The backup of a share",
    "restore": "The restore of a share",
    "delete": "The deletion of a share",
    "refresh": "A refresh",
    **dict.fromkeys(("reshare", "join", "leave", "move"), "A reshare"),
}


def operation_lines(operation_ids: Sequence[UUID]) -> list[Text]:
    """Return what the oldest of these operations ask for, and a last line that counts the others."""
    operations = Operation.objects.filter(id__in=operation_ids[:SHOWN]).only("action", "created_at")
    states = states_of(Plan.objects.filter(operation__in=operation_ids[:SHOWN]).order_by("created_at"))
    lines: list[Text] = []
    for operation in operations.order_by("created_at"):
        asked = f"Asked on {operation.created_at:%Y-%m-%d %H:%M} UTC."
        own = [state for state in states if state.plan.operation_id == operation.id]
        for state in own:
            link = format_html('<a class="vx-link" href="{}">See its progress</a>.', progress_url(state.plan))
            lines.append(format_html("{} {} {}", heading_of(state), asked, link))
        if not own:
            lines.append(f"{_TITLES.get(operation.action.rpartition('.')[2], 'A request')}. {asked}")
    if more := len(operation_ids[SHOWN:]):
        lines.append(f"And {counted(more, 'later request')}.")
    return lines
