"""Tests of batches: sessions share their steps, and none can stop another."""

import os
import stat
import threading
from functools import partial
from queue import Empty
from unittest.mock import Mock
from uuid import uuid4

import pytest
from django.db import OperationalError, transaction

from audit import services as audit
from audit.models import Event
from keys.sessions import exchanges, move_batches, relays
from keys.sessions.move_batches import commit_all, flush_all, hurry, together
from keys.shares.session_keys import SessionRecord, record_write
from keystore import KeystoreUnavailable, keystore
from relay.client import RelayRefused
from relay.wire import MAX_ROOMS
from tests.life import Vertex
from tests.move_batches import in_batch
from vertex.postgres.rows import fetch


def count_parts(items: list[int]) -> list[tuple[int, int]]:
    return [(item, len(items)) for item in items]


def test_each_session_gets_its_own_result_and_a_step_has_a_limit() -> None:
    move_batches._batches.clear()  # the errors of earlier tests may still refer to their batches
    results = in_batch(*(partial(together, count_parts, number) for number in range(MAX_ROOMS + 2)))
    assert results == list(enumerate([MAX_ROOMS] * MAX_ROOMS + [2, 2]))
    assert not move_batches._batches


def test_request_waits_for_sessions_that_are_a_step_behind() -> None:
    ask = partial(together, count_parts, 0, remote=True)
    assert in_batch(ask, lambda: together(list, 1) and ask()) == [(0, 2), (0, 2)]


def test_session_that_hangs_stops_no_other(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(move_batches, "PATIENCE", 0.2)
    ended = threading.Event()
    assert in_batch(partial(ended.wait, 10), lambda: (together(list, 1), ended.set())) == [True, (1, None)]


@pytest.mark.parametrize(("computes_for", "waits"), [(0, 4), (10, 13), (100, 30)])
def test_session_waits_longer_for_one_that_computes(monkeypatch, computes_for, waits):
    clock = Mock(now=0, monotonic=lambda: clock.now, clock_gettime=lambda _: 1 + min(clock.now, computes_for))
    monkeypatch.setattr(move_batches, "time", clock)

    def wait_a_second(timeout):
        if waiting.has_turn.put.called:
            return
        clock.now += 1
        raise Empty

    batch = move_batches._Batch()
    working, waiting = (move_batches._Member(batch, uuid4(), has_turn=Mock(get=wait_a_second)) for _ in range(2))
    for member in (working, waiting):
        batch.pass_turn(member, [member])
    batch.wait_for_turn(waiting)
    assert clock.now == waits


def test_session_that_hurries_goes_first() -> None:
    order: list[str] = []

    def run(name: str) -> None:
        if name == "urgent":
            hurry()
        for _ in range(3):
            order.append(together(list, name))

    in_batch(partial(run, "calm"), partial(run, "urgent"))
    assert order == ["calm", "urgent", "urgent", "urgent", "calm", "calm"]


@transaction.atomic(savepoint=False)
def write(subject: str) -> int:
    """Record an event, and return the id of the transaction."""
    audit.record(action="key.renamed", actor="system", subject=subject, data={})
    if subject == "bad":
        raise ValueError(subject)
    return int(fetch("SELECT txid_current()")[0][0])


def written() -> list[str]:
    return sorted(Event.objects.filter(action="key.renamed").values_list("subject", flat=True))


def test_sessions_share_a_commit(vertex: Vertex) -> None:
    first, second = in_batch(*(partial(together, commit_all, partial(write, name)) for name in "ab"))
    assert (first, written()) == (second, ["a", "b"])


def test_failed_write_costs_only_its_own_session(vertex: Vertex) -> None:
    results = in_batch(*(partial(together, commit_all, partial(write, name)) for name in ("a", "bad", "c")))
    assert ([type(each) for each in results], written()) == ([int, ValueError, int], ["a", "c"])


def test_shared_commit_locks_the_audit_log_last(vertex: Vertex) -> None:
    """Otherwise it would deadlock with a signature, which locks its share and then the log."""
    locks = partial(fetch, "SELECT FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()")
    assert commit_all([partial(write, "a"), locks])[1] == []


def test_sessions_share_the_flush_of_the_journal_and_go_on_only_after_it(
    vertex: Vertex, monkeypatch: pytest.MonkeyPatch
) -> None:
    journal, seen = keystore().journal, list[str]()

    def swap(name: str) -> None:
        together(flush_all, partial(journal.swap, name, None, b"x"))
        seen.append("goes on")

    monkeypatch.setattr(
        os, "fsync", lambda fd: seen.append("directory" if stat.S_ISDIR(os.fstat(fd).st_mode) else "file")
    )
    in_batch(partial(swap, "a"), partial(swap, "b"))
    assert seen == ["file", "file", "directory", "goes on", "goes on"]


def test_no_session_goes_on_if_the_flush_fails(vertex: Vertex, monkeypatch: pytest.MonkeyPatch) -> None:
    def fsync(fd: int) -> None:
        if stat.S_ISDIR(os.fstat(fd).st_mode):
            raise OSError("the disk has failed")

    writes = [partial(record_write, uuid4(), SessionRecord("key", 1), known=None) for _ in range(2)]
    keystore()
    monkeypatch.setattr(os, "fsync", fsync)
    results = in_batch(*(partial(together, flush_all, each) for each in writes))
    assert [type(each) for each in results] == [KeystoreUnavailable] * 2


def test_step_whose_commit_is_uncertain_is_not_repeated() -> None:
    step = Mock(side_effect=OperationalError("the connection is lost"), __name__="step")
    assert in_batch(*[partial(together, step, 0)] * 2) == [step.side_effect] * 2
    assert step.call_count == 1


@pytest.mark.parametrize(
    "answer", [RelayRefused("not_found", "no such route"), [None, None]], ids=["earlier version", "withholds answers"]
)
def test_sessions_ask_alone_if_the_relay_does_not_serve_them_together(
    monkeypatch: pytest.MonkeyPatch, answer: object
) -> None:
    client, session = Mock(exchange_all=Mock(side_effect=[answer])), Mock()
    session.share.identity.public = bytes(32)
    monkeypatch.setattr(relays, "relay", lambda url: client)
    ask = partial(exchanges.exchange, session, [], after="", wait=0, want=1)
    client.exchange.return_value = "alone"  # two threads could each create the default
    assert in_batch(ask, ask) == ["alone"] * 2
    assert client.exchange_all.call_count == 1
