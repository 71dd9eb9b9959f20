"""The steps that a new vertex still lacks for production, which the console's overview and `doctor` both list.

They are advice, so they affect neither readiness nor an exit status. They follow from the database and the settings,
so nobody has to dismiss them.
"""

from collections.abc import Callable
from dataclasses import dataclass

from audit.services.people import APPROVE, PROPOSE
from keys.models import Operator
from keys.models.people import EMERGENCY
from keys.sessions import relays
from node import queries
from node.copies_check import is_on_this_host
from peers.models import Peer
from reshare.models import Reshare


@dataclass(frozen=True)
class Step:
    """One step. `page` is the manual's section about it."""

    name: str
    title: str
    why: str
    page: str
    is_done: Callable[[], bool]


def _operators_with(permission: str) -> int:
    people = Operator.objects.filter(is_active=True, groups__permissions__codename=permission.partition(".")[2])
    return people.exclude(groups__name=EMERGENCY).distinct().count()


STEPS = (
    Step(
        "peers",
        "Connect peers",
        "Exchange cards with each company that will hold a share, and compare the fingerprint by phone.",
        "docs/use/peers.md#exchange-cards",
        lambda: Peer.objects.filter(suspended_at=None).exists(),
    ),
    Step(
        "relay",
        "Add a second relay",
        "Whoever runs your only relay can block all signing and resharing.",
        "docs/run/install.md#a-second-relay",
        lambda: len(relays.urls()) > 1,
    ),
    Step(
        "backups",
        "Keep the database's backups on another host",
        "They are on this host now, so one disk failure would lose your policies and event log. They can't save your "
        "shares if the keystore is on that disk too: only other holders, share backups or a recovery kit can.",
        "docs/run/recovery.md#back-up-the-database",
        lambda: not is_on_this_host(queries.report_of_copies()),
    ),
    Step(
        "operators",
        "Have three operators",
        "A decision needs an approver and a second operator, so with only two, one absence blocks it.",
        "docs/run/console.md#operators",
        lambda: _operators_with(PROPOSE) >= 3 and _operators_with(APPROVE) >= 1,
    ),
    Step(
        "rehearsal",
        "Rehearse a reshare",
        "Create or join a key without funds, and reshare it, before you rely on this vertex.",
        "docs/run/install.md#5-create-a-key",
        lambda: Reshare.objects.exclude(completed_at=None).exists(),
    ),
)


def remaining_steps() -> list[Step]:
    """Return the steps that are not done."""
    return [step for step in STEPS if not step.is_done()]
