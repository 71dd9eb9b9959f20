"""Notices of the critical alerts in deploy/monitoring/alerts.yaml that a vertex can find and send by itself."""

from collections.abc import Iterator
from datetime import datetime, timedelta

from audit.holdings import old_quorums
from keys.models import KeyShare, Message, Stop
from node.health import readiness
from node.notices.notice import Notice
from reshare.models import Reshare
from wallets.ethereum.payments.states import unmined

READ_EVERY = timedelta(seconds=30)
# Each alarm's sentence, and the minutes for which it must hold.
ALARMS = {
    "stopped": ("this vertex is stopped, and signs nothing", 0),
    "keystore": ("a worker can't use its keystore", 1),
    "relay": ("the relay can't be used, so no protocol can run", 2),
    "reconciled": ("keystore and database have still not been compared", 2),
    "stuck": ("a payment is stuck, and blocks its account", 2),
    "deletions_overdue": ("old shares still exist after a quorum change", 0),
    "two_faces": ("a party has signed contradictory receipts", 0),
    "restored": ("the keystore was restored from a copy", 0),
    "old_quorum": ("old or parked shares of a key could still sign", 5),
    "suspended": ("shares don't sign until operators decide", 0),
}


class Alarms:
    """The standing alarms, each with the time since which this process has found it."""

    def __init__(self) -> None:
        self._since: dict[tuple[str, str, str], datetime] = {}
        self._read_at: datetime | None = None

    def notices(self, now: datetime) -> Iterator[Notice]:
        """Yield a notice for each standing alarm. It is due once the alarm has held for its time."""
        if self._read_at is None or abs(now - self._read_at) >= READ_EVERY:
            self._since, self._read_at = {each: self._since.get(each, now) for each in _standing()}, now
        for (name, about, page), since in self._since.items():
            sentence, minutes = ALARMS[name]
            yield Notice(
                topic=f"{name}:{about}",
                kind=Message.Kind.ALARM,
                sentence=f"Alarm: {sentence}",
                page=page,
                is_due=self._read_at - since >= timedelta(minutes=minutes),
            )


def _standing() -> Iterator[tuple[str, str, str]]:
    """Yield each standing alarm's name, the id of its cause, and its page."""
    for stop in Stop.objects.all():
        yield "stopped", stop.stopped_at.isoformat(), "keys/stop/"
    for check in readiness.failing():
        if (name := check.partition(" ")[0]) in ALARMS:
            yield name, "", ""
    for pk, alarms in Reshare.objects.exclude(alarms=[]).values_list("pk", "alarms"):
        yield from ((each, str(pk), f"reshare/reshare/{pk}/change/") for each in alarms if each in ALARMS)
    for quorum in old_quorums():
        yield "old_quorum", bytes(quorum["gid"]).hex(), "audit/deletion/"
    if KeyShare.objects.exclude(suspended="").exists():
        yield "suspended", "", ""
    yield from (("stuck", str(each.id), f"payments/{each.id}/") for each in unmined() if each.state == "stuck")
