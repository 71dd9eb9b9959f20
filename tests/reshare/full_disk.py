"""A simulated full disk, on which audit events can't be written, and functions that create users for tests."""

import json
from collections.abc import Callable
from typing import Any

from django.contrib.auth.models import Group
from django.db import OperationalError

from audit.services.events import append
from keys.accounts import operators
from keys.models import ApiUser, Operator

PASSWORD = "a long password of no importance"
Act = Callable[[], object]
# Events that workers record without an API call.
WORKER_EVENTS = {"receipts.conflict", "share.suspended", "reshare.alarms", "reshare.committed"}


class FullDisk:
    """A replacement for `audit.services.events.append`. It can't write the events for which `refuses` returns True."""

    def __init__(self, refuses: Callable[[dict[str, Any]], bool]) -> None:
        self.refuses = refuses

    def __call__(self, action: str, actor: str, subject: str, data: list[str]) -> None:
        about = {"action": action, "actor": actor, "subject": subject}
        if any(self.refuses(about | {"data": json.loads(each)}) for each in data):
            raise OperationalError("could not extend file: no space left on device")
        append(action, actor, subject, data)


def new_user() -> ApiUser:
    return ApiUser.objects.create(name="somebody")


def new_operator(group: str = "approver") -> Operator:
    operators.groups_ensure()
    made = Operator.objects.create_user(username=group, password=PASSWORD, is_staff=True)
    made.groups.add(Group.objects.get(name=group))
    return made
