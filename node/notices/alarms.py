"""Notices of the urgent alerts in deploy/monitoring/alerts.yaml that a vertex can find and send by itself."""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from uuid import UUID

import structlog
from django.db.models import QuerySet

from audit.holdings import disputed, old_quorums
from audit.holdings import standing as standing_holdings
from audit.names import uuids_in
from keys.erasures.alarms import (
    ADD_RECOVERY,
    RESCUE,
    ROOT_KEY_LOST,
    UNRECOVERABLE,
    has_unrecoverable_share,
    root_key_loss,
)
from keys.models import KeyShare, Message, Stop
from mpc.identity import encode_keygen_id
from node.health import readiness
from node.notices.notice import Notice, quoted
from node.notices.subjects import companies, holders_concerned, key_of_payment, listed, situation_in_words
from reshare.backups.approval import backup_fault
from reshare.engine.alarms import HOLDING_ALARMS, missing_shares, suspended_shares
from reshare.ledger.kits import lapsing_kits
from reshare.ledger.selectors import ledgers_with_missing_shares
from reshare.models import Reshare
from reshare.possession.needed_shares import needed_shares
from reshare.proofs.words import survival_text
from vertex import metrics
from vertex.contacts import cut_off_clause
from wallets.ethereum.payments.states import unmined
from wallets.models import Payment

READ_EVERY, FAILURES_COUNT_FOR = timedelta(seconds=30), timedelta(minutes=10)
# Each alarm's sentence, and the minutes for which it must hold.
ALARMS = {
    "stopped": ("this vertex is stopped and won't sign", 0),
    "keystore": ("a worker can't use its keystore", 1),
    "root_key_lost": (ROOT_KEY_LOST, 2),
    "unrecoverable": (UNRECOVERABLE, 15),
    "relay": ("the relay is unavailable, so no protocol can run", 2),
    "reconciled": ("the keystore and the database have still not been reconciled", 2),
    "stuck": ("a payment is stuck and is blocking its account", 2),
    "hung": ("a reshare has stalled, and its new shares could sign", 5),
    "deletions_overdue": ("old shares still exist after a reshare", 0),
    "two_faces": ("a holder has signed contradictory receipts", 0),
    "restored": ("the keystore was restored from a copy, or someone who has read a backup is signing in its name", 0),
    "unsigned_receipt": ("a reshare receipt is missing its vertex's signature", 1),
    "disputed": ("a statement about a share or a copy was signed, but not by its vertex", 1),
    "old_quorum": ("old or unused shares of a key could still sign", 5),
    "failing": ("signatures are failing", 1),
    "suspended": ("shares are suspended and won't sign until operators decide", 0),
    "share_missing": ("a new holder has lost its share, so a reshare is held", 0),
    "holder_silent": ("a holder has not proved its share, so a reshare is held", 5),
    "pair_state_missing": ("a new holder lacks a pair state, so a reshare is held", 0),
    "old_shares_lost": ("old shares are lost, so a key may depend on the new shares of a reshare", 0),
    "backups": ("automatic backups are not being written", 5),
    "own_missing": ("shares are missing from this vertex's keystore and can't sign", 0),
    "current_missing": ("a holder reports that its current share is missing", 0),
}


_ABOUT_SILENCE = ("hung", "deletions_overdue", "holder_silent", "old_quorum")  # news from other holders would end these
_ABOUT_WAITING = ("hung", "deletions_overdue", *HOLDING_ALARMS.values())  # the situation says for whom
_ADVICE = {
    "root_key_lost": f" {RESCUE}",
    "unrecoverable": f" {ADD_RECOVERY}",
    "deletions_overdue": " Ask the holders to start their vertices, or record a loss or a refusal to erase.",
    "share_missing": " Keep the old shares' backups.",
    "old_shares_lost": " Keep the new shares. The reshare's page says who reports each loss, and what you can do.",
    "own_missing": " Repair the keystore, or ask the other holders to reshare these keys.",
}


@dataclass(frozen=True, kw_only=True)
class AlarmNotice(Notice):
    """A notice of an alarm. `about` is the id of its cause. Names are read only if a message is written."""

    alarm: str
    about: str

    def text(self) -> str:
        advice, situation = _ADVICE.get(self.alarm, ""), ""
        if clause := self.alarm in _ABOUT_SILENCE and cut_off_clause():
            advice = f" This may be out of date, because {clause}."
        try:
            if self.alarm == "current_missing":
                keys, holders, advice = _loss(UUID(self.about.partition(":")[0]))
            else:
                keys, holders = _concerned(self.alarm, self.about)
            if self.alarm in _ABOUT_WAITING:
                words = situation_in_words(Reshare.objects.get(id=self.about))
                situation = f" {words.headline} {'' if clause else words.advice}".rstrip()
            if self.alarm == "old_quorum" and any(shares.new_gid.hex() == self.about for shares in needed_shares()):
                advice = " Keep them: too few old shares are left, so the key depends on these unused shares."
        except Exception:  # an alarm without names is better than none
            structlog.get_logger().exception("notice_failed", topic=self.topic)
            keys = holders = ""
        names = ", ".join(filter(None, (keys and f"key {keys}", holders and f"at {holders}")))
        sentence = f"{self.sentence} ({names})" if names else self.sentence
        return f"{sentence}.{situation}{advice}"


def _loss(key_id: UUID) -> tuple[str, str, str]:
    """Return a key's name, the companies that miss their shares, and the losses that it survives, in words."""
    for ledger in ledgers_with_missing_shares([key_id]):
        if survival := ledger.survival:
            text = survival_text(survival.condition, by_shares=survival.by_shares, in_all=survival.lost_vertices)
            return quoted(ledger.share.title), companies(map(encode_keygen_id, ledger.missing)), f" {text}"
    return "", "", ""


def _concerned(alarm: str, about: str) -> tuple[str, str]:
    """Return the keys and the companies that an alarm is about, in words. Each may be empty."""
    if alarm in ("old_quorum", "disputed"):
        rows = (disputed() if alarm == "disputed" else standing_holdings()).filter(gid=bytes.fromhex(about))
        newest = KeyShare.objects.filter(identity__in=rows.values("key_id")).order_by("-created_at")[:1]
        return _titles(newest), companies(row.keygen_id for row in rows)
    if alarm == "suspended":
        return _titles(suspended_shares()), ""
    if alarm == "own_missing":
        return _titles(missing_shares()), ""
    if alarm == "stuck" and (payment := Payment.objects.filter(id__in=uuids_in([about])).first()):
        return listed(key_of_payment(payment)), ""
    if reshare := Reshare.objects.filter(id__in=uuids_in([about])).first():
        return quoted(reshare.key_title), holders_concerned(reshare, alarm)
    return "", ""


def _titles(shares: QuerySet[KeyShare]) -> str:
    return listed(share.title for share in shares.defer("sealed_share"))


class Alarms:
    """The standing alarms, each with the time since which this process has found it."""

    def __init__(self) -> None:
        self._since: dict[tuple[str, str, str], datetime] = {}
        self._read_at: datetime | None = None
        self._drills: list[Notice] = []
        self._totals: list[tuple[datetime, Counter[str]]] = []  # of signatures, by outcome

    def notices(self, now: datetime) -> Iterator[Notice]:
        """Yield a notice for each standing alarm. It is due once the alarm has held for its time."""
        if self._read_at is None or abs(now - self._read_at) >= READ_EVERY:
            standing = [*_standing(), *([("failing", "", "")] if self._signatures_fail(now) else [])]
            self._since, self._read_at = {alarm: self._since.get(alarm, now) for alarm in standing}, now
            self._drills = list(lapsing_drills())
        yield from self._drills
        # A stop is read each time, because it can end between two readings of the others.
        stops = {("stopped", stop.stopped_at.isoformat(), "keys/stop/"): self._read_at for stop in Stop.objects.all()}
        for (name, about, page), since in (stops | self._since).items():
            sentence, minutes = ALARMS[name]
            yield AlarmNotice(
                alarm=name,
                about=about,
                topic=f"{name}:{about}",
                kind=Message.Kind.ALARM,
                sentence=f"Alarm: {sentence}",
                page=page,
                is_due=self._read_at - since >= timedelta(minutes=minutes),
            )

    def _signatures_fail(self, now: datetime) -> bool:
        """Return whether three or more recent signatures have failed, and over 5 % of those that were not refused."""
        totals: Counter[str] = Counter()
        for sample in (sample for family in metrics.counts.totals() for sample in family.samples):
            if sample.name == "vertex_signatures_total" and sample.labels["outcome"] != "refused":
                totals[sample.labels["outcome"]] += int(sample.value)
        # Totals fall if Redis loses its data.
        self._totals = [(at, old) for at, old in self._totals if now - at <= FAILURES_COUNT_FOR and old <= totals]
        self._totals.append((now, totals))
        recent = totals - self._totals[0][1]
        return recent["failed"] >= 3 and recent["failed"] > 0.05 * recent.total()


def _standing() -> Iterator[tuple[str, str, str]]:
    """Yield each standing alarm's name, the id of its cause, and its page."""
    for check in readiness.failing():
        if (name := check.partition(" ")[0]) in ALARMS:
            yield name, "", ""
    if root_key_loss():
        yield "root_key_lost", "", ""
    elif has_unrecoverable_share():
        yield "unrecoverable", "", ""
    for pk, alarms in Reshare.objects.exclude(alarms=[]).values_list("pk", "alarms"):
        yield from ((alarm, str(pk), f"reshare/reshare/{pk}/change/") for alarm in alarms if alarm in ALARMS)
    for quorum in old_quorums():
        yield "old_quorum", quorum.gid, "audit/deletion/"
    for gid in disputed().values_list("gid", flat=True).distinct():
        yield "disputed", bytes(gid).hex(), "audit/deletion/"
    if suspended_shares().exists():
        yield "suspended", "", ""
    if backup_fault() is not None:
        yield "backups", "", "backups/"
    if missing_shares().exists():
        yield "own_missing", "", ""
    for ledger in ledgers_with_missing_shares():  # each further missing share is a new alarm
        about = f"{ledger.share.identity_id}:{len(ledger.missing)}"
        yield "current_missing", about, f"keys/keyshare/{ledger.share.id}/change/"
    yield from (("stuck", str(status.id), f"payments/{status.id}/") for status in unmined() if status.state == "stuck")


def lapsing_drills() -> Iterator[Notice]:
    """Yield a notice for each key whose kit lapses. It stands until new drills come, so it causes one message."""
    for share, standing in lapsing_kits():
        verb = "stops" if standing.protects else "stopped"
        yield Notice(
            topic=f"drills:{standing.kit.id}:{standing.lapses_on}",
            kind=Message.Kind.EXPIRES,
            sentence=f"The recovery kit of {quoted(share.title)} {verb} counting on {standing.lapses_on}. "
            "Ask its custodians for new drills",
            page=f"keys/keyshare/{share.id}/change/",
        )
