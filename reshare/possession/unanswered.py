"""The new holders that have not answered another party's challenge in the room.

A held confirmation is no receipt, so this is how the other parties learn who holds it up. Only pages read it: it is no
evidence for the commit rule.
"""

from collections.abc import Iterator
from datetime import datetime
from typing import NamedTuple

from keys import clock
from mpc.identity import encode_keygen_id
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


def note_challenge(topic: Topic, challenge: Challenge) -> None:
    """Await the holders' answers to a challenge, unless it is known. An earlier unanswered one keeps its time."""
    if topic.is_old or not topic.has_room or challenge.party not in topic.askers - {topic.me}:
        return
    row, _ = ProofChallenge.objects.get_or_create(identity=topic.identity, subject=topic.subject, party=challenge.party)
    if challenge.serial > row.noted_serial:
        asked = {party.hex(): clock.now().isoformat() for party in topic.holders - {topic.me, challenge.party}}
        ProofChallenge.objects.filter(id=row.id).update(
            noted_serial=challenge.serial, unanswered=asked | row.unanswered
        )


def note_report(topic: Topic, report: Report, *, is_news: bool) -> None:
    """Stop awaiting a holder's answer to the challenge that its report repeats. News ends all waits for it."""
    if topic.is_old:
        return
    rows = topic.challenges().filter(unanswered__has_key=report.party.hex())
    challenge = messages.parse(report.challenge)
    if isinstance(challenge, Challenge) and challenge.subject == topic.subject:
        note_challenge(topic, challenge)  # a room's reports are read before its challenges
        rows = rows if is_news else rows.filter(party=challenge.party, noted_serial=challenge.serial)
    elif not is_news:
        return
    for row in rows.only("unanswered"):
        del row.unanswered[report.party.hex()]
        row.save(update_fields=["unanswered"])


def overdue_answers(topic: Topic) -> Iterator[UnansweredChallenge]:
    """Yield the answers that other parties have awaited for too long."""
    now = clock.now()
    for asker, holders in topic.challenges().values_list("party", "unanswered"):
        for holder, time in holders.items():
            if now > (since := datetime.fromisoformat(time)) + PATIENCE:
                parties = encode_keygen_id(bytes(asker)), encode_keygen_id(bytes.fromhex(holder))
                yield UnansweredChallenge(*parties, since)
