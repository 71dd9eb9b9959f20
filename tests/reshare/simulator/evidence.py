"""The evidence on which a vertex may give up a generation, as the posted messages and the operators' acts show it.

A step that loses a key has an excuse only if it had this evidence, and a share behind that evidence is gone.
"""

from collections import defaultdict
from dataclasses import dataclass, field
from enum import StrEnum
from typing import NamedTuple

from django.conf import settings

from reshare.possession import messages

FRESH = 120  # seconds for which a step may rely on an answer
DAY = 86_400
_GONE = ("missing", "erased")


class Risk(StrEnum):
    """The risks that THREAT_MODEL.md accepts."""

    LOST_AFTER_ANSWER = "a holder lost or deleted its share after the answer on which a step relied"
    PROLONGED = "a clock was set back before a proof was seen expired"
    WAIVED = "operators waived a silent holder whose share was lost"
    OVERRIDDEN = "operators overrode the need for proved old shares"
    GONE = "too many old holders were lost before they could vote and erase"  # this excuses only a rescue


class Excuse(NamedTuple):
    """The reason for a harmful step, or for a rescue. `vertex` lost `share` at `time`."""

    risk: Risk
    harm: str
    vertex: str
    time: float
    share: str


@dataclass
class Exemption:
    """The operators' waiver or override at the vertex `at`, for the vertex `holder` in the attempts `rids`."""

    at: str
    holder: str
    rids: set
    proposed_at: float
    approved_at: float
    is_recorded: bool = False  # operators have recorded the holder as lost, which no response takes back


@dataclass
class Evidence:
    """The messages, orders and clock steps of one history. Times are true seconds, as in `Truth`."""

    posted: dict = field(default_factory=dict)  # when each challenge or report was first posted
    challenged: dict = field(default_factory=lambda: defaultdict(list))  # by vertex and generation, when it asked
    heard: dict = field(default_factory=dict)  # by reading vertex, asking vertex and time of asking: when it arrived
    proved: dict = field(default_factory=dict)  # by asking vertex, party and gid: the newest answered challenge's time
    responded: dict = field(default_factory=dict)  # by asking and responding vertex, the newest answer that arrived
    vouched: dict = field(default_factory=dict)  # by reading vertex, party and gid: the newest word that it exists
    ordered: dict = field(default_factory=dict)  # by vertex and rid, the time of its operators' last order
    proposed: dict = field(default_factory=dict)  # by decision, the time of its first approval
    waivers: list = field(default_factory=list)
    overrides: list = field(default_factory=list)
    clock_steps: dict = field(default_factory=lambda: defaultdict(list))  # by vertex, each (time, seconds)


def parse(body):
    """Return the challenge or report in a message, or None."""
    return messages.parse(body) if b"possession" in body[:16] else None


def is_unsolicited_loss(body):
    report = parse(body)
    return isinstance(report, messages.Report) and report.state == "missing" and not report.challenge


def see_posted(truth, body):
    """Record a challenge or report that the current vertex sends, in a room or in a letter."""
    evidence = truth.evidence
    if body in evidence.posted or (message := parse(body)) is None:
        return
    evidence.posted[body] = truth.time
    if isinstance(message, messages.Challenge):
        evidence.challenged[truth.vertex_of(message.party), _generation_asked(truth, message)].append(truth.time)
    elif message.state not in _GONE and (challenge := parse(message.challenge)) is not None:
        place = truth.vertex_of(challenge.party), message.party, message.gid
        asked_at = evidence.posted.get(message.challenge, truth.time)
        evidence.proved[place] = max(asked_at, evidence.proved.get(place, 0.0))


def _generation_asked(truth, challenge):
    """Return the generation whose holders must answer. A challenge names a new one by its attempt's digest."""
    rid = next((each.rid for each in truth.attempts.values() if each.digest == challenge.subject), b"")
    return next((share.gid for share in truth.new_shares(rid)), challenge.subject)


def see_read(truth, body):
    """Record a challenge or report that has reached the current vertex."""
    evidence = truth.evidence
    if body not in evidence.posted:
        return
    if isinstance(report := parse(body), messages.Challenge):
        evidence.heard.setdefault(
            (settings.VERTEX_NAME, truth.vertex_of(report.party), evidence.posted[body]), truth.time
        )
        return
    pair, challenge = (settings.VERTEX_NAME, truth.vertex_of(report.party)), parse(report.challenge)
    if challenge is not None and truth.vertex_of(challenge.party) == settings.VERTEX_NAME:
        evidence.responded[pair] = max(evidence.posted[body], evidence.responded.get(pair, 0.0))
    if report.state not in _GONE:
        place = settings.VERTEX_NAME, report.party, report.gid
        evidence.vouched[place] = max(evidence.posted[body], evidence.vouched.get(place, 0.0))


def grounds_for(truth, party, attempt, shares, since=0.0):
    """Return the risk that a party at the current vertex takes by counting on each of these shares, by holder.

    A holder is left out if the party has no ground at all. Only challenges from `since` on count.
    """
    grounds = {}
    for share in shares:
        if has_proof(truth, party, attempt, share, since):
            grounds[share.party] = Risk.LOST_AFTER_ANSWER
        elif share.gid != attempt.gid and is_waived(truth, share, attempt.rid):
            grounds[share.party] = Risk.WAIVED
        elif share.gid == attempt.gid and is_overridden(truth, share, attempt.rid):
            grounds[share.party] = Risk.OVERRIDDEN
        elif has_prolonged_proof(truth, party, attempt, share, since):
            grounds[share.party] = Risk.PROLONGED
    return grounds


def excuse_from(truth, harm, shares, grounds):
    """Return the excuse for a step that counted on these shares, or None if its grounds were too few."""
    if not shares:
        return None
    counted = [share for share in shares if share.party in grounds or truth.is_intact(share)]
    lost = [share for share in counted if not truth.is_intact(share)]
    overridden = [share for share in lost if grounds[share.party] == Risk.OVERRIDDEN]
    if not lost or len(counted) < shares[0].threshold:
        return None
    share = max(overridden or lost, key=truth.lost_at)
    return excuse_for(truth, grounds[share.party], harm, share)


def excuse_for(truth, risk, harm, share):
    return Excuse(risk, harm, share.vertex, truth.lost_at(share), f"{share.party.hex()[:8]} in {share.gid.hex()[:8]}")


def _asked_at(truth, attempt, share):
    """Return the time of the current vertex's newest challenge that a share's holder has answered, or minus infinity.

    `STORED` counts from the sealing of a new share. The parties of one vertex need no message.
    """
    if share.vertex == settings.VERTEX_NAME:
        return truth.lost_at(share)
    asked_at = truth.evidence.proved.get((settings.VERTEX_NAME, share.party, share.gid), float("-inf"))
    return max(asked_at, share.sealed_at) if share.rid == attempt.rid else asked_at


def has_proof(truth, party, attempt, share, since=0.0):
    """Return whether a share was intact when it was asked for a moment ago. A party must read its own share back."""
    if share.party == party:
        return truth.is_intact(share)
    asked_at = _asked_at(truth, attempt, share)
    return since <= asked_at <= truth.lost_at(share) and truth.time < asked_at + FRESH


def has_prolonged_proof(truth, party, attempt, share, since=0.0):
    """Return whether a proof looks fresh on a clock that was set back before the vertex had asked for a new one."""
    name, asked_at = settings.VERTEX_NAME, _asked_at(truth, attempt, share)
    if share.party == party or not since <= asked_at <= truth.lost_at(share):
        return False
    asked_again = [time for time in truth.evidence.challenged[name, share.gid] if time > asked_at + FRESH]
    return _age(truth, asked_at, until=min(asked_again, default=truth.time)) < FRESH


def may_show_proof(truth, party, attempt, share):
    """Return whether a party may still call another holder's share proved."""
    return truth.time < _asked_at(truth, attempt, share) + FRESH or has_prolonged_proof(truth, party, attempt, share)


def _age(truth, time, until):
    """Return the least age that the current vertex can give to a moment, if its clock's steps before `until` count."""
    steps = truth.evidence.clock_steps[settings.VERTEX_NAME]
    return truth.time - time + min(0, sum(seconds for when, seconds in steps if time - FRESH <= when <= until))


def is_waived(truth, share, rid):
    """Return whether the current vertex's operators have waived a share's vertex in its present outage."""
    responded_at = truth.evidence.responded.get((settings.VERTEX_NAME, share.vertex), 0.0)
    return _is_exempt(truth, share, rid, truth.evidence.waivers, responded_at)


def is_overridden(truth, share, rid):
    """Return whether an override at the current vertex names a share's vertex, which hasn't vouched for it since."""
    vouched_at = truth.evidence.vouched.get((settings.VERTEX_NAME, share.party, share.gid), 0.0)
    return _is_exempt(truth, share, rid, truth.evidence.overrides, vouched_at)


def _is_exempt(truth, share, rid, exemptions, responded_at):
    return any(
        (each.at, each.holder) == (settings.VERTEX_NAME, share.vertex)
        and rid in each.rids
        and (each.is_recorded or responded_at < each.proposed_at)
        and _age(truth, each.approved_at, until=truth.time) < DAY + 1
        for each in exemptions
    )
