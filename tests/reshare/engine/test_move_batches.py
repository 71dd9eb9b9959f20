"""Tests of shares that the executor advances side by side. Each must end as if it had been alone."""

import os
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from django.db import transaction

from audit.models import Event
from keys.models import KeyShare
from keystore import KeystoreUnavailable
from reshare.engine.lock import exclusively
from reshare.engine.step_runner import StepRunner
from reshare.models import Reshare
from tests.life import Vertex
from tests.move_batches import in_batch
from tests.reshare.attempts import Attempt, check_invariants, old_quorum, old_share, old_states, public
from tests.reshare.engine.test_executor import ALL_KINDS
from vertex.postgres.rows import fetch
from vertex.requests import bound_request_id

pytestmark = pytest.mark.long


@pytest.fixture
def attempt(vertex: Vertex) -> Attempt:
    old_quorum()
    made = Attempt("abd")
    made.begin()
    return made


def advance_together(attempt: Attempt, names: str = "abcd") -> list[Any]:
    def advance(name: str) -> None:
        with bound_request_id(name):
            attempt.advance(name)

    return in_batch(*(partial(advance, name) for name in names))


def test_shares_have_one_commit_and_each_its_own_receipt_and_event(attempt: Attempt) -> None:
    assert advance_together(attempt) == [None] * 4
    assert fetch("SELECT count(*), count(DISTINCT xmin::text) FROM keys_receipt") == [(3, 1)]
    events = Event.objects.filter(action="reshare.promised")
    assert {each.data["request_id"]: each.subject for each in events} == {
        name: str(attempt.row(name).id) for name in "abc"
    }


def test_journal_is_flushed_before_the_database_changes(attempt: Attempt, monkeypatch: pytest.MonkeyPatch) -> None:
    seen: list[str] = []
    monkeypatch.setattr(os, "fsync", lambda fd: seen.append(Path(f"/proc/self/fd/{fd}").readlink().name.split(".")[0]))
    monkeypatch.setattr(StepRunner, "_database", lambda *_: seen.append("database"))
    advance_together(attempt, "ab")
    assert seen[seen.index("acceptor") :][:5] == ["acceptor", "acceptor", "journal", "database", "database"]


def test_two_sessions_about_one_share_sign_once(attempt: Attempt) -> None:
    assert advance_together(attempt, "aab") == [None] * 3
    assert [attempt.receipt_kinds(name) for name in "ab"] == [["PROMISED"]] * 2


@pytest.mark.parametrize("step", ["_journal", "_database", "_seal", "_prove", "_erase", "_verify", "_send"])
def test_share_that_fails_at_any_step_changes_no_outcome(
    attempt: Attempt, monkeypatch: pytest.MonkeyPatch, step: str
) -> None:
    original, failed = getattr(StepRunner, step), list[object]()

    def fail_for_b(runner: StepRunner, each: Any) -> None:
        original(runner, each)
        if runner._snapshot.view.me == public("b"):
            failed.append(each)
            raise KeystoreUnavailable

    phases: list[Callable[[], None]] = [lambda: None, attempt.end_protocol, partial(attempt.confirm, "abc")]
    for begin in phases:
        begin()
        with monkeypatch.context() as patch:
            patch.setattr(StepRunner, step, fail_for_b)
            a, _, c, d = advance_together(attempt)
        assert [a, c, d] == [None] * 3
        check_invariants(attempt)
        for _ in range(2):
            assert advance_together(attempt) == [None] * 4
    assert failed
    assert [sorted(attempt.receipt_kinds(name)) for name in "ab"] == [sorted(ALL_KINDS)] * 2
    assert (old_states(), {row.state for row in Reshare.objects.all()}) == (["erased"] * 3, {"clean"})


@pytest.mark.parametrize("locked", ["by a worker", "in its row"])
@pytest.mark.parametrize("is_ahead", [False, True], ids=["at the same step", "at another step"])
def test_busy_share_stops_no_other(attempt: Attempt, locked: str, is_ahead: bool) -> None:
    if is_ahead:
        attempt.advance("b")
    is_held, has_ended = threading.Event(), threading.Event()

    def hold() -> None:
        with exclusively(public("a"), attempt.hello.gid) if locked == "by a worker" else transaction.atomic():
            if locked == "in its row":
                KeyShare.objects.select_for_update().get(id=old_share("a").id)
            is_held.set()
            assert has_ended.wait(20)
            assert [attempt.receipt_kinds(name) for name in "ab"] == [[], ["PROMISED"]]

    def advance() -> None:
        is_held.wait(20)
        in_batch(
            partial(attempt.advance, "a"), lambda: [each() for each in (partial(attempt.advance, "b"), has_ended.set)]
        )

    with ThreadPoolExecutor(1) as pool:
        advancing = pool.submit(advance)
        hold()
        advancing.result()
    assert attempt.receipt_kinds("a") == ["PROMISED"]
