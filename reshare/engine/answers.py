"""A holder's answers to challenges. Their rate is limited, so that no party can keep it busy or fill the room."""

from collections.abc import Iterable
from datetime import datetime, timedelta

from keys.models import KeyShare
from reshare.evidence import queries
from reshare.models import ProofChallenge
from reshare.possession import reports
from reshare.possession.topics import Topic

ANSWER_EVERY, ANSWER_BURST = timedelta(seconds=10), 5  # the limit on answers to one party


def due_among(challenges: Iterable[ProofChallenge], topic: Topic, now: datetime) -> list[ProofChallenge]:
    """Return those of the other parties' challenges that this party must answer now."""
    unanswered = (each for each in challenges if each.message is not None and each.answer is None)
    latest = now + ANSWER_EVERY * (ANSWER_BURST - 1)
    return [each for each in unanswered if topic.me in topic.holders and _paced_until(each, now) <= latest]


def answer_challenges(due: Iterable[ProofChallenge], topic: Topic, share: KeyShare | None, now: datetime) -> bool:
    """Store this party's answers. `share` is None if it has given its share up. Return whether it could sign any."""
    has_signed = False
    for challenge in due:
        message = bytes(challenge.message or b"")
        challenge.answer = reports.answer(share, topic, message) if share else reports.answer_erased(topic, message)
        challenge.paced_until = _paced_until(challenge, now) + ANSWER_EVERY
        queries.store_answer(challenge)
        has_signed |= challenge.answer is not None
    return has_signed


def _paced_until(challenge: ProofChallenge, now: datetime) -> datetime:
    """Return the time until which earlier answers count. The limit restarts if the clock was set back."""
    until = challenge.paced_until or now
    return until if now <= until <= now + ANSWER_EVERY * ANSWER_BURST else now
