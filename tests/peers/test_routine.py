"""Tests that periodic exchanges give way to protocols on a slow worker, and only there."""

from contextlib import nullcontext
from unittest.mock import Mock
from uuid import uuid4

import pytest

from keys.sessions import workload
from peers import delivery, erasures, routine
from peers.letters.kinds import LedgerEvidence, WhichParties
from peers.parties import exchange


@pytest.fixture
def clock(monkeypatch):
    clock = Mock(now=1_000.0, monotonic=lambda: clock.now)
    monkeypatch.setattr(routine, "time", clock)
    monkeypatch.setattr(routine, "_rest_ends", 0.0)
    return clock


def exchange_for(clock, seconds):
    routine.run("first lane", setattr, clock, "now", clock.now + seconds)


CASES = {
    # The seconds of the first exchange and until the second, whether a session runs then, and whether the second runs.
    "a fast worker": (0.4, 0, True, True),
    "a slow worker": (2, 17, True, False),
    "a slow worker without a session": (2, 0, False, True),
    "after the rest": (2, 18, True, True),
    "no rest exceeds a minute": (100, 60, True, True),
}


@pytest.mark.parametrize(("took", "pause", "has_session", "expected"), CASES.values(), ids=CASES)
def test_slow_exchange_is_followed_by_a_rest(clock, took, pause, has_session, expected):
    exchange_for(clock, took)
    clock.now += pause
    with workload.running(Mock()) if has_session else nullcontext():
        routine.run("another lane", second := Mock())
    assert second.called is expected


@pytest.mark.parametrize(
    ("task", "arguments", "work"),
    [
        (erasures.claims_task, [], "peers.erasures._send_claims"),
        (exchange.which_parties_task, ["b"], "peers.parties.exchange._ask"),
    ],
    ids=["erasure claims", "which parties"],
)
def test_periodic_task_waits_for_the_end_of_the_rest(clock, monkeypatch, task, arguments, work):
    monkeypatch.setattr(work, done := Mock())
    exchange_for(clock, 2)
    with workload.running(Mock()):
        task(*arguments)
        clock.now += 18
        task(*arguments)
    assert done.call_count == 1


LETTERS = {
    "evidence for the ledger": (LedgerEvidence(1), True),
    "the withdrawal of a backup": (LedgerEvidence(1, backups=[b"declaration"]), True),
    "a digest of the ledger": (WhichParties(uuid4(), {}, ledger={"00": ""}), True),
    "a report of a missing share": (WhichParties(uuid4(), {}, erasures.CURSOR, share_reports=[b"report"]), True),
    "a periodic question": (WhichParties(uuid4(), {}, "cursor"), False),
    "a question for which a request waits": (WhichParties(uuid4(), {}), True),
    "a challenge": (WhichParties(uuid4(), {}, ledger={"00": ""}, possession=[b"challenge"]), True),
    "a peer that has lost its room": (WhichParties(uuid4(), {}, ledger={"00": ""}, without_room=["00"]), True),
}


@pytest.mark.parametrize(("content", "is_handled"), LETTERS.values(), ids=LETTERS)
def test_resting_worker_drops_only_letters_that_are_repeated_and_can_wait(clock, monkeypatch, content, is_handled):
    monkeypatch.setattr(delivery, "open_letter", Mock(return_value=Mock(content=content, is_timely=True)))
    monkeypatch.setattr(delivery, "_handle", handle := Mock())
    exchange_for(clock, 2)
    with workload.running(Mock()):
        delivery.deliver("relay", "letterbox", b"letter")
    assert handle.called is is_handled
