"""The check of mail and chat. It reads the result of the last attempts, and calls no server."""

from collections.abc import Iterator
from datetime import timedelta

from django.conf import settings

from keys import clock
from keys.messages.daily_limit import PACED
from keys.messages.sending import waiting
from keys.models import Operator

BEHIND = timedelta(minutes=5)


def message_faults() -> Iterator[tuple[str, str]]:
    """Yield the fault and its remedy for each recipient whose messages fail, or are not attempted."""
    for each in waiting().order_by("name"):
        what = f"{each.format} messages to {each.name} wait ({each.messages.filter(sent_at=None).count():,})"
        if each.error not in ("", PACED):
            remedy = "see docs/mail-and-chat.md" if each.operator_id else "check the server and the channel's URL"
            yield f"{what}: {each.error}", f"workers retry; if it lasts, {remedy}, then send a test in the console"
        elif each.attempts > 1 or each.next_at < clock.now() - BEHIND:
            yield f"{what}: no worker sends them", "check that `listen` and workers of this release run, and their logs"


def advice() -> str:
    """Return a sentence about paced mail, or about approvers without an address if this process has a mail server."""
    if waiting().filter(error=PACED).exists():
        return PACED
    if not settings.VERTEX_MAIL_URL:
        return ""
    missing = Operator.objects.filter(is_active=True, groups__name="approver", email="").order_by("username")
    names = ", ".join(missing.values_list("username", flat=True))
    return f"these approvers have no mail address: {names}" if names else ""
