"""The new holders that have not answered another party's challenge in the room.

A held confirmation is no receipt, so this is how the other parties learn who holds it up. Only pages read it: it is no
evidence for the commit rule.
"""

from collections.abc import Iterator
from datetime import datetime
from typing import NamedTuple

from keys import clock
from mpc.identity import encode_keygen_id
from reshare.evidence import queries
from reshare.models import ProofChallenge
from reshare.possession import messages
from reshare.possession.messages import Challenge, Report
from reshare.possession.status import PATIENCE
from reshare.possession.topics import Topic


class UnansweredChallenge(NamedTuple):
    """Another party's request for a proof, which a new holder has not answered in time. Parties are keygen ids."""

    asker: str
    holder: str
    since: datetime


def note_challenge(topic: Topic, row: ProofChallenge, serial: int) -> None:
    """Await the holders' answers to a challenge, unless it is known. An earlier unanswered one keeps its time."""
    if topic.is_old or not topic.has_room or serial <= row.noted_serial:
        return
    awaited = (party.hex() for party in topic.holders - {topic.me, bytes(row.party)})
    asked = dict.fromkeys(awaited, clock.now().isoformat())
    queries.await_answers(row, serial, asked)
    row.noted_serial, row.unanswered = serial, asked | row.unanswered


def note_report(topic: Topic, report: Report, known: dict[bytes, ProofChallenge], *, is_news: bool) -> None:
    """Stop awaiting a holder's answer to the challenge that its report repeats. News ends all waits for it.

    `known` are the topic's challenges by party.
    """
    if topic.is_old:
        return
    answered = known if is_news else {}
    asked = messages.parse(report.challenge)
    if isinstance(asked, Challenge) and asked.subject == topic.subject and topic.is_other_asker(asked.party):
        row = known.get(asked.party) or topic.challenge_of(asked.party)
        note_challenge(topic, row, asked.serial)  # a room's reports are read before its challenges
        if is_news or row.noted_serial == asked.serial:
            answered = answered | {asked.party: row}
    for row in answered.values():
        if report.party.hex() in row.unanswered:
            queries.stop_awaiting(row, report.party.hex())


def overdue_answers(topic: Topic) -> Iterator[UnansweredChallenge]:
    """Yield the answers that other parties have awaited for too long."""
    now = clock.now()
    for asker, row in topic.challenges().items():
        for holder, time in row.unanswered.items():
            if now > (since := datetime.fromisoformat(time)) + PATIENCE:
                parties = encode_keygen_id(asker), encode_keygen_id(bytes.fromhex(holder))
                yield UnansweredChallenge(*parties, since)
