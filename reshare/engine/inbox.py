"""The challenges and reports that arrive in a room or by letter.

A party keeps each other party's newest challenge, to answer it, and to pass it and its answers on between the room and
the parties outside. All these messages are signed, so the carrier needs no trust.
"""

from collections.abc import Iterable
from uuid import UUID

from django.db.models import F

from reshare.engine.outside_room import outside_parties, tell_peers
from reshare.evidence import queries
from reshare.models import ProofChallenge
from reshare.possession import reports, unanswered
from reshare.possession.messages import Challenge, Report, ShareState
from reshare.possession.topics import Topic


def receive(topics: Iterable[Topic], encoded: bytes, message: Challenge | Report, *, by_letter: bool = False) -> bool:
    """Store a message if it is about one of these topics. Return whether this party now has something to do."""
    for topic in topics:
        if isinstance(message, Challenge) and message.subject == topic.subject:
            return _receive_challenge(topic, encoded, message, by_letter=by_letter)
        if isinstance(message, Report) and message.gid == topic.gid:
            return _receive_report(topic, encoded, message, by_letter=by_letter)
    return False


def forget_challenges(key_id: UUID, gid: bytes) -> None:
    """Drop the other parties' challenges about a generation, so that a new attempt's room doesn't get old answers."""
    others = ProofChallenge.objects.filter(identity=key_id, subject=gid, asked_at=None, is_queued=False)
    others.update(message=None, answer=None, letters=0, other_answers={}, carried_answers={})


def _receive_challenge(topic: Topic, encoded: bytes, challenge: Challenge, *, by_letter: bool) -> bool:
    if not topic.is_other_asker(challenge.party):
        return False
    row = topic.challenge_of(challenge.party)
    unanswered.note_challenge(topic, row, challenge.serial)
    is_new = queries.replace_challenge(row, challenge.serial, encoded)
    if is_new and topic.has_room and _outsiders(topic) & topic.holders - {challenge.party}:
        _write_soon(topic)
    if not by_letter:
        return is_new and topic.me in topic.holders
    # Another party may have posted it to the room first.
    known = ProofChallenge.objects.filter(id=row.id)
    first_by_letter = known if is_new else known.filter(letters=0, message=encoded)
    if is_first := bool(first_by_letter.update(letters=F("letters") + 1)):
        _write_soon(topic)  # it may have its answer already
    return is_first


def _receive_report(topic: Topic, encoded: bytes, report: Report, *, by_letter: bool) -> bool:
    if report.party not in topic.holders:
        return False
    known = topic.challenges()
    must_post = _pass_on(topic, encoded, report, known.values(), by_letter=by_letter)
    changed = reports.receive_answer(topic, report, encoded, known.get(topic.me))
    unanswered.note_report(topic, report, known, is_news=bool(changed))
    if changed and report.state == ShareState.MISSING and _outsiders(topic):
        _write_soon(topic)
    # Most reports answer another party's challenge. They show only that the holder responds, which can end a waiver.
    is_response_news = by_letter or any(row.waivers or row.override for row in topic.rows)
    return must_post or bool(changed if is_response_news else changed - {"serial", "reported_at"})


def _pass_on(topic: Topic, encoded: bytes, report: Report, known: Iterable[ProofChallenge], *, by_letter: bool) -> bool:
    """Keep a holder's first answer to another party's challenge, if one of the two is outside the room.

    Return whether it must be posted to the room.
    """
    if not report.challenge or report.party == topic.me or not topic.has_room:
        return False
    field, holder = "carried_answers" if by_letter else "other_answers", report.party.hex()
    asked = next((row for row in known if row.message == report.challenge and row.party != topic.me), None)
    if asked is None or not (by_letter or asked.letters) or holder in (kept := getattr(asked, field)):
        return False
    unchanged = ProofChallenge.objects.filter(id=asked.id, message=report.challenge)
    unchanged.update(**{field: kept | {holder: encoded.hex()}})
    if asked.letters:
        _write_soon(topic)
    return by_letter


def _write_soon(topic: Topic) -> None:
    """Have the next sweep write to the peers, so that a flood of messages causes no flood of letters."""
    tell_peers(topic.identity.id, topic.old_gid, at_once=False)


def _outsiders(topic: Topic) -> set[bytes]:
    return {party for row in topic.rows for party in outside_parties(row)}
