"""Only a holder's own proof for this party's challenge counts, and holders answer only parties, at a bounded rate."""

import os
from datetime import UTC, datetime, timedelta

import msgspec
import pytest
from msgspec.structs import replace

from keys import clock
from keys.shares.identities import identity_open
from keys.shares.read_back import read_back
from mpc.identity import Identity
from reshare.engine import answers, inbox
from reshare.engine.executor import advance
from reshare.ledger.entries import LedgerEntry
from reshare.models import ProofChallenge
from reshare.possession import messages, reports
from reshare.possession.messages import Challenge, Report, ShareState
from reshare.possession.status import holders_now
from reshare.possession.topics import topics_of
from tests.reshare.possession.scene import age_here
from tests.reshare.requests import reshare


@pytest.fixture
def rows(vertex):
    """The rows of a and b in a pending reshare whose evidence has aged."""
    made = reshare(vertex, vertex.keygen("ab", 2, "ed25519"), [], 2)
    age_here()
    for row in made:
        row.refresh_from_db()
    return made


def challenge_of(row, identity=None, **changes):
    identity, now = identity or identity_open(row.identity), reports.microseconds(clock.now())
    fields = Challenge(identity.public, bytes(row.digest), now, now, os.urandom(32))
    return messages.sign(identity, replace(fields, **changes))


def ask(row, challenge):
    """Make this the party's newest challenge, which no holder has answered."""
    own = {"identity": row.identity, "subject": row.digest, "party": row.identity.public}
    ProofChallenge.objects.update_or_create(**own, defaults={"message": challenge})
    others = set(map(bytes.fromhex, row.new_parties)) - {row.identity.public}
    asked_at = datetime.fromtimestamp(0, UTC) + timedelta(microseconds=messages.parse(challenge).asked_at)
    reports.record_asked(row.new_gid, others, asked_at)
    return challenge


def report_of(row, challenge=b"", state=ShareState.READY, serial=1, proved=None, **changes):
    identity, share = read_back(row.new_share_id)
    proof = messages.prove(share, bytes(row.digest), *(proved or (challenge, state)))
    report = Report(identity.public, bytes(row.new_gid), serial, state, challenge, proof)
    return messages.sign(identity, replace(report, **changes))


def deliver(row, encoded):
    return inbox.receive(topics_of(row), encoded, messages.parse(encoded))


def status_of_other(row):
    return next(holder.status for holder in holders_now(row) if not holder.here)


def test_only_a_proof_for_an_own_recent_challenge_counts(rows):
    a, b = rows
    own, now = challenge_of(a), reports.microseconds(clock.now())
    useless = {
        "no challenge": report_of(b),
        "the holder's own challenge": report_of(b, challenge_of(b)),
        "a forged challenge": report_of(b, challenge_of(a, Identity(bytes(32)), party=bytes(a.identity.public))),
        "a challenge of another attempt": report_of(b, challenge_of(a, subject=bytes(32))),
        "a challenge that a later one has replaced": report_of(b, challenge_of(a)),
        "a proof for another challenge": report_of(b, own, proved=(challenge_of(a), ShareState.READY)),
        "a proof for another state": report_of(b, own, proved=(own, ShareState.STOPPED)),
        "no proof": report_of(b, own, proof=b""),
        "another generation": report_of(b, own, gid=bytes(32)),
    }
    for name, seconds in {"an old challenge": -121, "a challenge from before the clock was set back": 60}.items():
        deliver(a, report_of(b, ask(a, challenge_of(a, asked_at=now + seconds * 10**6))))
        assert status_of_other(a) == "silent", name
    ask(a, own)
    for name, report in useless.items():
        deliver(a, report)
        assert status_of_other(a) == "silent", name
    assert deliver(a, report_of(b, own))
    assert status_of_other(a) == "proved"


def test_missing_share_stays_lost_until_a_later_proof(rows):
    a, b = rows
    earlier = report_of(b, ask(a, challenge_of(a)), serial=5)
    missing = report_of(b, state=ShareState.MISSING, serial=6)
    deliver(a, earlier)
    for report in (missing, earlier, report_of(b, serial=7), missing):
        deliver(a, report)
        assert status_of_other(a) == "lost"
    age_here()
    deliver(a, report_of(b, ask(a, challenge_of(a)), serial=2))  # the holder's clock was set back
    assert status_of_other(a) == "proved"


def test_holder_answers_only_parties_of_the_attempt_and_at_a_bounded_rate(rows):
    a, b = rows
    assert not deliver(b, challenge_of(a, Identity(bytes(32))))
    assert not deliver(b, challenge_of(a, subject=bytes(32)))
    answered = []
    for _ in range(answers.ANSWER_BURST + 2):
        assert deliver(b, last := challenge_of(a))
        advance(bytes(b.identity.public), bytes(b.gid))
        answered.append(ProofChallenge.objects.get(identity=b.identity).answer is not None)
    assert answered == [True] * answers.ANSWER_BURST + [False] * 2
    assert not deliver(b, challenge_of(a, serial=0)), "a replay doesn't displace the newest challenge"
    age_here()
    advance(bytes(b.identity.public), bytes(b.gid))
    assert messages.parse(bytes(ProofChallenge.objects.get(identity=b.identity).answer)).challenge == last


def test_changed_or_malformed_message_is_ignored_and_earlier_releases_ignore_all():
    identity = Identity(bytes(32))
    encoded = messages.sign(identity, Report(identity.public, bytes(32), 1, ShareState.MISSING))
    assert messages.parse(encoded).state == "missing"
    for index in range(len(encoded)):
        assert messages.parse(encoded[:index] + bytes([encoded[index] ^ 1]) + encoded[index + 1 :]) is None
        assert messages.parse(encoded[:index]) is None
    with pytest.raises(msgspec.ValidationError):
        msgspec.msgpack.decode(encoded, type=LedgerEntry)
