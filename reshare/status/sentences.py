"""A situation as sentences: which of the templates in `phases` apply, and the values for their blanks."""

from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from typing import NamedTuple, TypeVar

from reshare.ledger.absent_holders import Purpose
from reshare.status.observation import FileDelivery
from reshare.status.phases import EFFECTS, Action, Phase
from reshare.status.situation import Situation

Text = TypeVar("Text", bound=str)
UNTOUCHED = "Nothing has been erased here."
DELIVERIES = {
    Purpose.VOTE: "Carry this key's file of receipts to {recipients}, so that the operators there can confirm or "
    "reject. Add their answer here.",
    Purpose.ERASE: "Carry this key's file of receipts to {recipients}, so that the old share there is erased. Add "
    "their answer here.",
    Purpose.WARN: "If you have sent receipts to {recipients}, carry this key's file of receipts there now, so that no "
    "old share is erased without knowing of the loss.",
    Purpose.REPORT: "Carry this key's file of receipts to {recipients}, so that the others learn what this vertex has "
    "done.",
    Purpose.FETCH: "This vertex has no news from the reshare's room. Carry this key's file of receipts to "
    "{recipients}, and add their answer here.",
    Purpose.REMIND: "If the vertex of {recipients} is running, it may have lost the reshare's room in a restore. Then "
    "carry this key's file of receipts there, and add their answer here.",
}
HELD_ELSEWHERE = "Confirmations at {held_voters} are held until then."
SET_ASIDE = "The new share at {parked} is set aside until it is destroyed there."
KEEPS_PARKED = "This vertex keeps its new share until {awaited} has proved the old one. Call the operators there."
RECORDED = "If {recorded} is not lost after all, choose “Record as found” on the Old shares page."
UNTOLD = "Not told yet: {untold}."
BY_LETTER = "A peer is told by itself once it is online."
ABORTS_AT = "This vertex waits until {deadline}, and then votes to abort."


class PlainWords(NamedTuple):
    headline: str
    advice: str
    effects: Mapping[Action, str]


def advice_of(situation: Situation) -> list[str]:
    """Return the templates of the sentences that follow the headline."""
    seen, sentences = situation.observed, []
    if seen.own.keeps_old_share and (situation.is_held or situation.phase in (Phase.GATHERING, Phase.DEALING)):
        sentences.append(UNTOUCHED)
    if situation.words.advice:
        sentences.append(situation.words.advice)
    if situation.held_voters:
        sentences.append(HELD_ELSEWHERE)
    if situation.held_by_records:
        sentences.append(RECORDED)
    if seen.new_shares.parked and situation.phase == Phase.ABORTED:
        sentences.append(SET_ASIDE)
    if seen.old_shares.awaited and situation.phase == Phase.ABORTED:
        sentences.append(KEEPS_PARKED)
    if seen.reach.untold:
        sentences.append(UNTOLD)
    if seen.reach.delivery is not None:
        sentences += [DELIVERIES[seen.reach.delivery.purpose], *([BY_LETTER] if seen.reach.delivery.has_peers else [])]
    if situation.is_held and seen.own.has_waiting_confirmation and seen.own.deadline is not None:
        sentences.append(ABORTS_AT)
    return sentences


def blanks_of(
    situation: Situation, name: Callable[[Sequence[str], str], Text], fill: Callable[..., Text], now: datetime
) -> dict[str, str]:
    """Return the values for the blanks of the words.

    `name` joins the vertices of some parties with "and" or "or". `fill` is `str.format`, or its like for HTML.
    """

    def some(number: int, parties: Sequence[str]) -> Text:
        if number in (1, len(parties)):
            return name(parties, "or" if number == 1 else "and")
        return fill("{} of {}", number, name(parties, "and"))

    def confirm(number: int) -> Text:
        """Name the holders that are recorded as lost only if the others are too few. They may return."""
        others = [party for party in votes.old if party not in {seen.me, *votes.confirmed, *votes.against}]
        if len(present := [party for party in others if party not in votes.recorded_lost]) >= number:
            others = present
        return fill("{} {}", some(number, others), "confirms" if number == 1 else "confirm")

    def recipients(delivery: FileDelivery) -> str:
        is_repeated = set(delivery.recipients) == set(seen.reach.untold)
        return "them" if is_repeated else some(delivery.needed, delivery.recipients)

    seen, votes = situation.observed, situation.observed.votes
    missing = votes.required - len(votes.confirmed)
    return {
        "who": some(situation.needed, situation.waits_for) if situation.waits_for else "the other holders",
        "awaited": name([holder.keygen_id for holder in seen.old_shares.awaited], "and"),
        "held_voters": name(situation.held_voters, "and"),
        "parked": name(seen.new_shares.parked, "and"),
        "recorded": name(situation.held_by_records, "or"),
        "untold": name(seen.reach.untold, "and"),
        "recipients": recipients(seen.reach.delivery) if seen.reach.delivery else "",
        "since": f" since {time_text(situation.since, now)}" if situation.since else "",
        "deadline": time_text(seen.own.deadline, now) if seen.own.deadline else "",
        "erased": name(
            [party for party in votes.old if party not in {*seen.reach.untold, *votes.recorded_lost}], "and"
        ),
        "others": confirm(missing - 1),
        "outvoting": confirm(missing),
    }


def plain_words(situation: Situation, name: Callable[[Sequence[str], str], str], now: datetime) -> PlainWords:
    """Return all words as plain text."""
    blanks = blanks_of(situation, name, str.format, now)
    advice = " ".join(sentence.format(**blanks) for sentence in advice_of(situation))
    effects = {action: EFFECTS[effect].format(**blanks) for action, effect in situation.actions.items()}
    return PlainWords(situation.words.headline.format(**blanks), advice, effects)


def time_text(time: datetime, now: datetime) -> str:
    """Return a time to the minute, with its date unless that is today."""
    time = time.astimezone(UTC)
    day = "" if time.date() == now.astimezone(UTC).date() else f"{time.day} {time:%b}, "
    return f"{day}{time:%H:%M} UTC"
