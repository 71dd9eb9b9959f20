"""The overview's rows about keys whose reshare is unfinished or has an alarm. Each key gets one row."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from django.db.models import Q, QuerySet
from django.urls import reverse
from django.utils.text import capfirst

from audit.models import Deletion
from console.summaries.reshares import party_names
from console.toolkit.wording.labels import Text, joined
from console.toolkit.wording.parties import keygen_ids, name_of, parties_text, vertex_labels
from console.toolkit.wording.situations import SituationTexts
from reshare.engine.alarms import Alarm
from reshare.models import Reshare
from reshare.status.observing import situations_of
from reshare.status.phases import Phase

ALARMS: dict[str, str] = {
    Alarm.HUNG: "this reshare is stuck without a result",
    Alarm.DELETIONS_OVERDUE: (
        "old shares should have been erased by now: ask for their vertices to be started, or record a loss or refusal"
    ),
    Alarm.EQUIVOCATION: "a holder signed statements that contradict each other",
    Alarm.RESTORED: (
        "this vertex's keystore was restored from an older copy, or someone with a backup is signing in its name"
    ),
    Alarm.UNSIGNED_RECEIPT: "a receipt was not signed by its holder's vertex",
    Alarm.SHARE_MISSING: "a new holder has lost its share, so keep the old shares and their backups",
    Alarm.HOLDER_SILENT: "a holder is not responding, so no share is destroyed yet",
    Alarm.PAIR_STATE_MISSING: "a new holder lacks a pair state, so confirmations wait until operators waive that",
    Alarm.OLD_SHARES_LOST: "the old shares may not be enough to sign, so keep the new ones",
}
# The alarm that a phase's headline already states, with the holder's name.
_STATED_BY = {
    Phase.HOLDER_SILENT: Alarm.HOLDER_SILENT,
    Phase.OLD_HOLDER_SILENT: Alarm.HOLDER_SILENT,
    Phase.ERASURE_HELD: Alarm.HOLDER_SILENT,
    Phase.PAIR_STATE_MISSING: Alarm.PAIR_STATE_MISSING,
    Phase.NEW_SHARE_LOST: Alarm.SHARE_MISSING,
    Phase.TOO_FEW_NEW_SHARES: Alarm.SHARE_MISSING,
    Phase.TOO_FEW_SHARES: Alarm.SHARE_MISSING,
}
_UNFINISHED = Q(state__in=[*Reshare.OPEN, Reshare.State.WAITING, Reshare.State.COMPLETE], lost_at=None)


@dataclass(frozen=True)
class Status:
    """Where one reshare stands. `held` is this vertex's `Deletion.Held` step, if any."""

    reshare: Reshare
    now: SituationTexts
    held: str

    @property
    def url(self) -> str:
        return reverse("admin:reshare_reshare_change", args=[self.reshare.pk])

    @property
    def warnings(self) -> list[str]:
        """The sentences about problems that the headline doesn't state."""
        situation = self.now.situation
        found = [ALARMS.get(alarm, alarm) for alarm in self.reshare.alarms if alarm != _STATED_BY.get(situation.phase)]
        if self.held and not situation.is_held and situation.phase not in (Phase.CHECKING, Phase.CHECKING_OLD):
            found.append(f"this vertex's {self.held} is held")
        return [f"{capfirst(text)}." for text in found]

    @property
    def against(self) -> Text:
        """The old holders that have voted against, or empty text."""
        parties = self.now.situation.observed.votes.against
        return parties_text(parties, self.now.names) if parties else ""


def needing_attention() -> QuerySet[Reshare]:
    """Return the reshares that are unfinished, held or have an alarm. Those with an alarm or a hold come first."""
    held = Q(rid__in=list(map(bytes.fromhex, _held_deletions().values_list("attempt", flat=True))), rid__isnull=False)
    is_urgent = ~Q(alarms=[]) | held
    return (
        Reshare.objects.filter(is_urgent | _UNFINISHED).alias(is_urgent=is_urgent).order_by("-is_urgent", "created_at")
    )


def _held_deletions() -> QuerySet[Deletion]:
    return Deletion.objects.filter(own=True).exclude(state=Deletion.State.ERASED).exclude(held="")


def statuses_of(reshares: Sequence[Reshare]) -> list[Status]:
    """Return the status of each reshare, in the same order."""
    if not reshares:
        return []
    rows = Reshare.objects.filter(pk__in=[row.pk for row in reshares])
    situations = situations_of(rows)
    names = party_names(keygen_ids({party for row in reshares for party in (*row.old_parties, *row.new_parties)}), rows)
    deletions = _held_deletions().filter(attempt__in=[row.attempt for row in reshares])
    held = {(attempt, party): step for attempt, party, step in deletions.values_list("attempt", "keygen_id", "held")}
    return [
        Status(row, SituationTexts(situations[row], names), held.get((row.attempt, situations[row].observed.me), ""))
        for row in reshares
    ]


def by_key(statuses: Iterable[Status]) -> Mapping[object, list[Status]]:
    """Return the statuses of each key. It has several if a later reshare began before an earlier one finished."""
    found: dict[object, list[Status]] = {}
    for status in statuses:
        found.setdefault(status.reshare.identity_id, []).append(status)
    return found


def silent_holders(statuses: Iterable[Status]) -> Text:
    """Return the vertices whose silence holds a reshare, or empty text."""
    names = {
        (type(name), name): name  # a typed name equals a verified one with the same letters
        for status in statuses
        if status.now.situation.phase in (Phase.HOLDER_SILENT, Phase.OLD_HOLDER_SILENT)
        for name in (name_of(party, status.now.names) for party in status.now.situation.waits_for)
    }
    return joined(vertex_labels(names.values())) if names else ""
