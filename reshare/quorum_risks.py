"""The risks of changing a key's quorum: one assessment for rooms and for requests through one vertex.

A request through one vertex is refused for the kinds in `REFUSED`. In rooms, operators see each as a danger before they
approve, and only `newly_signing_alone` is refused. `assess_losses` compares the holders' safeguards, which only
requests through one vertex state. This module does no I/O.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Annotated, NamedTuple

from msgspec import Meta, Struct

from audit.risks import Rank
from mpc.quorums import deletions_range


class Standing(StrEnum):
    """What this vertex knows about a holder's vertex."""

    TRUSTED = "trusted"  # this vertex, or a peer
    SUSPENDED = "suspended"
    STRANGER = "stranger"
    UNIDENTIFIED = "unidentified"  # it may turn out to be a peer once it has stored its new share


@dataclass(frozen=True)
class Holder:
    """The holder of one share. `id` is the same in both quorums, and `vertex` for all holders at one vertex."""

    id: str
    vertex: str
    standing: Standing = Standing.TRUSTED
    is_absent: bool = False  # an old holder that takes no part in the reshare


@dataclass(frozen=True)
class Quorum:
    holders: Sequence[Holder] = ()
    threshold: int = 0


class RiskKind(StrEnum):
    SIGNS_ALONE = "signs_alone"
    SEVERAL_NEW_SHARES = "several_new_shares"
    SEVERAL_OLD_SHARES = "several_old_shares"
    STRANGER = "stranger"
    SUSPENDED = "suspended"
    ABSENT_REJOINS = "absent_rejoins"
    TOO_FEW_TAKE_PART = "too_few_take_part"
    LOWER_THRESHOLD = "lower_threshold"
    JOINERS_SIGN = "joiners_sign"
    NO_SPARE = "no_spare"
    UNIDENTIFIED = "unidentified"
    ABSENT = "absent"


REFUSED = frozenset(
    {
        RiskKind.SIGNS_ALONE,
        RiskKind.SEVERAL_NEW_SHARES,
        RiskKind.SEVERAL_OLD_SHARES,
        RiskKind.STRANGER,
        RiskKind.SUSPENDED,
        RiskKind.ABSENT_REJOINS,
        RiskKind.TOO_FEW_TAKE_PART,
    }
)


class RiskWords(NamedTuple):
    """`text` has the blanks `who`, `number` and `limit`. The risk is only a note for a vertex in the role `spares`."""

    rank: Rank
    text: str
    advice: str
    spares: str = ""


_AGREED = "Reject unless the companies have agreed to this."
WORDS = {
    RiskKind.SIGNS_ALONE: RiskWords(
        Rank.DANGER,
        "One company can sign alone afterwards: the vertex of {who} gets {number} shares, and signing takes {limit}.",
        "Reject unless you trust that company with all funds.",
    ),
    RiskKind.SEVERAL_NEW_SHARES: RiskWords(
        Rank.DANGER,
        "The vertex of {who} gets {number} shares, so fewer than {limit} companies can sign afterwards.",
        _AGREED,
    ),
    RiskKind.SEVERAL_OLD_SHARES: RiskWords(
        Rank.DANGER,
        "The vertex of {who} holds {number} old shares, so one company casts {number} of the votes.",
        "Check that enough different companies have agreed.",
    ),
    RiskKind.STRANGER: RiskWords(
        Rank.DANGER,
        "A share goes to {who}, which is not known as a peer.",
        "Call the company that should get it, and compare the digits.",
    ),
    RiskKind.SUSPENDED: RiskWords(
        Rank.DANGER, "Your operators have suspended {who}, but this reshare relies on it.", "Ask them why."
    ),
    RiskKind.ABSENT_REJOINS: RiskWords(
        Rank.DANGER,
        "The old share of {who} took no part in this reshare, but its vertex gets a new one.",
        "Ask that company whether its old share is lost, or will be erased.",
    ),
    RiskKind.TOO_FEW_TAKE_PART: RiskWords(
        Rank.DANGER,
        "Only {number} old holders took part, but {limit} must erase their shares before the new ones can sign. The "
        "key then depends on {who}.",
        "Reject unless enough of them are running and will confirm.",
    ),
    RiskKind.LOWER_THRESHOLD: RiskWords(
        Rank.DANGER, "Fewer must agree: {number} holders will be able to sign, instead of {limit}.", _AGREED
    ),
    RiskKind.JOINERS_SIGN: RiskWords(
        Rank.DANGER, "The joining companies will be able to sign without any of the current ones.", _AGREED, "joins"
    ),
    RiskKind.NO_SPARE: RiskWords(
        Rank.DANGER,
        "All {number} holders must then sign together. If one loses its share, nobody can sign.",
        "Ask for a spare holder, or check that a kit exists.",
        "leaves",
    ),
    RiskKind.UNIDENTIFIED: RiskWords(
        Rank.CAUTION, "A joining vertex is not identified yet.", "Wait until it has stored its new share."
    ),
    RiskKind.ABSENT: RiskWords(
        Rank.CAUTION,
        "Absent: {who}. An absent vertex keeps its old share until it learns of this reshare.",
        "Check that it is really gone or refusing.",
    ),
}


class QuorumRisk(NamedTuple):
    """A risk, the ids of the holders that cause it, and the two figures of its words."""

    kind: RiskKind
    holders: tuple[str, ...] = ()
    number: int = 0
    limit: int = 0

    def rank_for(self, role: str) -> Rank:
        """Return the gravity for a vertex that `stays`, `leaves` or `joins`."""
        words = WORDS[self.kind]
        return Rank.NOTE if words.spares and role == words.spares else words.rank

    def text(self, name: Callable[[Sequence[str]], str]) -> str:
        """Return the risk in plain text. `name` returns the words for some holders' ids."""
        return WORDS[self.kind].text.format(who=name(self.holders), number=self.number, limit=self.limit)


class StatedRule(Struct, frozen=True, omit_defaults=True):
    """A holder's rule. Rules that refuse the same requests have the same `id`, whatever their names."""

    id: Annotated[str, Meta(pattern=r"\A[0-9a-f]{16}\Z")]
    name: Annotated[str, Meta(max_length=200)] = ""
    kind: Annotated[str, Meta(max_length=20)] = ""


@dataclass(frozen=True)
class Safeguards:
    """The refresh schedule and the rules that an old holder has for a key. `rules` is None if they are unknown."""

    holder: str
    refresh_days: int | None = None
    rules: Sequence[StatedRule] | None = None


class LossKind(StrEnum):
    SCHEDULE = "schedule"  # every `days`, whereas the staying holders have `remaining_days`
    RULE = "rule"  # no staying holder is known to have this `rule`
    UNKNOWN = "unknown"  # a leaving holder's rules are unknown
    RULES_CONFLICT = "rules_conflict"  # for this `reason`, the joining `holders` couldn't sign under all old rules


class Loss(Struct, frozen=True, omit_defaults=True):
    """A safeguard that leaves with these `holders`, unless a joining vertex takes it over."""

    kind: LossKind
    holders: tuple[str, ...]
    days: int | None = None
    remaining_days: int | None = None
    rule: StatedRule | None = None
    reason: str = ""


def old_needed(parties: int, threshold: int) -> int:
    """Return how many old parties must take part: enough to deal the key, and enough to delete the old quorum."""
    return max(threshold, deletions_range(parties, threshold)[0])


def assess(old: Quorum, new: Quorum, deletions_required: int = 0) -> list[QuorumRisk]:
    """Return the risks of a change, the gravest first. `old` is empty if it is unknown, or the key is new."""
    risks = [*_of_shares(old, new), *_of_standing(old, new)]
    if old.holders:
        risks += [*_of_absence(old, new, deletions_required), *_of_thresholds(old, new)]
    return sorted(risks, key=lambda risk: list(RiskKind).index(risk.kind))


def assess_losses(leaving: Sequence[Safeguards], staying: Sequence[Safeguards]) -> list[Loss]:
    """Return what the leaving holders guarantee for a key, and the staying ones don't."""
    losses = []
    days, remaining = (
        min(filter(None, (held.refresh_days for held in side)), default=None) for side in (leaving, staying)
    )
    if days is not None and (remaining is None or days < remaining):
        holders = sorted(held.holder for held in leaving if held.refresh_days == days)
        losses.append(Loss(LossKind.SCHEDULE, tuple(holders), days, remaining))
    kept = {rule.id for held in staying for rule in held.rules or ()}
    lost: dict[str, tuple[StatedRule, set[str]]] = {}
    for held in leaving:
        for rule in held.rules or ():
            if rule.id not in kept:
                lost.setdefault(rule.id, (rule, set()))[1].add(held.holder)
    losses += [Loss(LossKind.RULE, tuple(sorted(names)), rule=rule) for rule, names in lost.values()]
    if unknown := sorted(held.holder for held in leaving if held.rules is None):
        losses.append(Loss(LossKind.UNKNOWN, tuple(unknown)))
    return losses


def newly_signing_alone(old: Quorum, new: Quorum) -> list[QuorumRisk]:
    """Return a risk for each vertex that could sign alone with the new shares, but can't with the old ones."""
    vertices = {holder.id: holder.vertex for holder in (*old.holders, *new.holders)}
    already = {vertices[ids[0]] for ids in _several_at_one_vertex(old) if len(ids) >= old.threshold}
    alone = (risk for risk in _of_shares(old, new) if risk.kind == RiskKind.SIGNS_ALONE)
    return [risk for risk in alone if vertices[risk.holders[0]] not in already]


def _of_shares(old: Quorum, new: Quorum) -> Iterator[QuorumRisk]:
    for ids in _several_at_one_vertex(new):
        kind = RiskKind.SIGNS_ALONE if len(ids) >= new.threshold else RiskKind.SEVERAL_NEW_SHARES
        yield QuorumRisk(kind, ids, len(ids), new.threshold)
    for ids in _several_at_one_vertex(old):
        yield QuorumRisk(RiskKind.SEVERAL_OLD_SHARES, ids, len(ids))


def _several_at_one_vertex(quorum: Quorum) -> list[tuple[str, ...]]:
    by_vertex = defaultdict[str, list[str]](list)
    for holder in quorum.holders:
        by_vertex[holder.vertex].append(holder.id)
    return [tuple(ids) for ids in by_vertex.values() if len(ids) > 1]


def _of_standing(old: Quorum, new: Quorum) -> Iterator[QuorumRisk]:
    """Yield the risks of unknown joiners and of suspended peers. A holder that stays was accepted with the key."""
    staying = set(_ids(old.holders))
    joining = [holder for holder in new.holders if holder.id not in staying]
    for holder in joining:
        if holder.standing == Standing.STRANGER:
            yield QuorumRisk(RiskKind.STRANGER, (holder.id,))
    if unidentified := _ids(holder for holder in joining if holder.standing == Standing.UNIDENTIFIED):
        yield QuorumRisk(RiskKind.UNIDENTIFIED, unidentified)
    present = {holder.vertex: holder for holder in (*new.holders, *old.holders) if not holder.is_absent}
    for holder in present.values():
        if holder.standing == Standing.SUSPENDED:
            yield QuorumRisk(RiskKind.SUSPENDED, (holder.id,))


def _of_absence(old: Quorum, new: Quorum, deletions_required: int) -> Iterator[QuorumRisk]:
    if not (absent := [holder for holder in old.holders if holder.is_absent]):
        return
    yield QuorumRisk(RiskKind.ABSENT, _ids(absent))
    new_vertices = {holder.vertex for holder in new.holders}
    for holder in absent:
        if holder.vertex in new_vertices:
            yield QuorumRisk(RiskKind.ABSENT_REJOINS, (holder.id,))
    present = len(old.holders) - len(absent)
    if present < (needed := max(old_needed(len(old.holders), old.threshold), deletions_required)):
        yield QuorumRisk(RiskKind.TOO_FEW_TAKE_PART, _ids(absent), present, needed)


def _of_thresholds(old: Quorum, new: Quorum) -> Iterator[QuorumRisk]:
    if new.threshold < old.threshold:
        yield QuorumRisk(RiskKind.LOWER_THRESHOLD, (), new.threshold, old.threshold)
    old_vertices = {holder.vertex for holder in old.holders}
    joining = _ids(holder for holder in new.holders if holder.vertex not in old_vertices)
    if len(joining) >= new.threshold:
        yield QuorumRisk(RiskKind.JOINERS_SIGN, joining, len(joining), new.threshold)
    if new.threshold == len(new.holders) and old.threshold < len(old.holders):
        yield QuorumRisk(RiskKind.NO_SPARE, (), new.threshold)


def _ids(holders: Iterable[Holder]) -> tuple[str, ...]:
    return tuple(holder.id for holder in holders)
