"""Tests of news from the relay. News makes a paused session continue, and may arrive late or in any order."""

from datetime import timedelta
from typing import Any
from unittest.mock import Mock

import pytest
from django.utils import timezone

from keys import clock
from keys.keygen.handler import KeygenHandler
from keys.models import ProtocolSession
from keys.sessions import replay, services, signature_queue, worker
from keys.sessions.lease import claim
from keys.sessions.message_log import SessionLog
from keys.sessions.sweep import sweep
from mpc.protocol import BROADCAST, Frame
from node import news
from relay.client import Exchanged, Joined, News, RelayRefused
from tests.life import RELAY, Vertex

State = ProtocolSession.State


def first_of_three(vertex: Vertex, *, joined: int) -> ProtocolSession:
    """Let `joined` of three parties join the room of a key generation. Return the first party's session."""
    parties = [vertex.party(name) for name in "abc"]
    room = vertex.room(3)
    for party in parties[:joined]:
        vertex.ask_keygen(party, parties, 2, room)
    services.room_full(url=RELAY, room=room, filled=1, size=3) if joined == 3 else None
    return ProtocolSession.objects.get(share=parties[0].key_id)


def test_full_room_may_be_reported_before_the_answer_to_the_join(vertex: Vertex) -> None:
    session = first_of_three(vertex, joined=1)
    ProtocolSession.objects.update(state=State.JOINING, room_size=None)
    services.room_full(url=RELAY, room=session.room, filled=7, size=None)
    session.refresh_from_db()
    assert session.state == State.JOINING, "a session can't start while the size of its room is unknown"
    services.room_full(url=RELAY, room=session.room, filled=7, size=3)
    services.process_join_answer(session, Joined(full=False, room_size=3, joined=1, refused=None, filled=None))
    session.refresh_from_db()
    assert (session.state, session.room_size, session.filled) == (State.READY, 3, 7)


@pytest.mark.parametrize("others", [0, 1])
def test_join_is_repeated_if_its_answer_was_not_stored(vertex: Vertex, others: int) -> None:
    # Simulate a web process that died before it stored the relay's answer.
    parties, room = [vertex.party(name) for name in "ab"], vertex.room(2)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("keys.sessions.start.process_join_answer", lambda *_: None)
        vertex.ask_keygen(parties[0], parties, 2, room)
    session = ProtocolSession.objects.get()
    for party in parties[1 : 1 + others]:
        vertex.ask_keygen(party, parties, 2, room)
    ProtocolSession.objects.filter(id=session.id).update(
        state=State.JOINING, poll_at=session.poll_at, woken=False
    )  # simulates that the relay has sent no news
    sweep()
    session.refresh_from_db()
    assert session.state == State.JOINING, "its own process may still be working on it"
    assert session.poll_at is not None
    ProtocolSession.objects.filter(id=session.id).update(poll_at=session.poll_at - timedelta(minutes=1))
    sweep()
    session.refresh_from_db()
    assert (session.state, session.room_size) == (State.READY if others else State.WAITING, 2)


def test_session_fails_if_its_repeated_join_is_refused(vertex: Vertex, monkeypatch: pytest.MonkeyPatch) -> None:
    party, room = vertex.party("a"), vertex.room(2)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("keys.sessions.start.process_join_answer", lambda *_: None)
        vertex.ask_keygen(party, [party, vertex.party("b")], 2, room)
    monkeypatch.setattr(vertex.relay, "join", Mock(side_effect=RelayRefused("room_full", "the room is full")))
    ProtocolSession.objects.update(poll_at="2020-01-01T00:00:00Z")
    sweep()
    session = ProtocolSession.objects.get()
    assert (session.state, session.error["err_type"]) == (State.FAILED, "bad_request_params")


@pytest.mark.parametrize(
    ("lease_in", "queued"), [(None, 1), (-1, 1), (60, 0)], ids=["parked", "lease expired", "leased"]
)
def test_worker_is_queued_only_if_the_session_has_none(vertex: Vertex, lease_in: int | None, queued: int) -> None:
    session = first_of_three(vertex, joined=3)
    until = None if lease_in is None else timezone.now() + timedelta(seconds=lease_in)
    ProtocolSession.objects.filter(id=session.id).update(state=State.RUNNING, woken=False, lease_until=until)
    vertex.tasks.clear()
    services.wake(session)
    session.refresh_from_db()
    assert session.woken, "the current worker looks again before it parks the session"
    assert [name for name, _ in vertex.tasks] == ["protocol.keygen"] * queued


def test_news_that_was_read_before_does_not_replay_a_session(vertex: Vertex, monkeypatch: pytest.MonkeyPatch) -> None:
    session = first_of_three(vertex, joined=3)
    runs: list[ProtocolSession] = []
    made, exchange = KeygenHandler.protocol, vertex.relay.exchange

    def counted(kind: KeygenHandler, session: ProtocolSession, rng: Any) -> Any:
        runs.append(session)
        return made(kind, session, rng)

    def with_late_news(room: str, **options: Any) -> Exchanged:
        answer = exchange(room, **options)
        if options.get("wait"):
            services.wake(session)
        return answer

    monkeypatch.setattr(replay, "PARK_AFTER", 0.05)
    monkeypatch.setattr(KeygenHandler, "protocol", counted)
    monkeypatch.setattr(vertex.relay, "exchange", with_late_news)
    assert worker.run_next_session("protocol")
    session.refresh_from_db()
    assert (session.state, session.lease_until) == (State.RUNNING, None), (
        "the session is parked until the others continue"
    )
    assert len(runs) == 1


def test_round_without_messages_is_not_recorded(vertex: Vertex) -> None:
    # A departing party sends nothing in the last rounds of a reshare. This must not look like a lost message.
    first_of_three(vertex, joined=3)
    claimed = claim(["keygen"])
    assert claimed is not None
    log = SessionLog(*claimed)
    messages = (Frame(2, bytes(32), BROADCAST, b"said"),)
    log.send(2, messages)
    log.send(5, ())
    again = SessionLog(*claimed)
    again.send(2, messages)
    again.send(5, ())
    assert again.seed == log.seed


@pytest.mark.parametrize(
    "worker_died", [True, False], ids=["worker died while it joined", "entry of the queue was lost"]
)
def test_signature_that_no_worker_has_begun_is_queued_again(
    vertex: Vertex, monkeypatch: pytest.MonkeyPatch, worker_died: bool
) -> None:
    queued: list[Any] = []
    monkeypatch.setattr(signature_queue, "push", queued.append)
    parties, room = vertex.keygen("ab", 2, "ed25519"), vertex.room(2)
    operations = [vertex.ask_sign(party, room) for party in parties]
    session = ProtocolSession.objects.get(operation=operations[0])
    queued.clear()
    if worker_died:
        assert claim(["sign"], session.id) is not None
        ProtocolSession.objects.filter(id=session.id).update(lease_until=clock.now() - timedelta(seconds=1))
    sweep()
    assert session.id in queued
    vertex.run_signers()
    for operation in operations:
        operation.refresh_from_db()
        assert operation.state == "done"


def test_signature_ends_if_its_worker_died_while_it_joined_and_its_deadline_has_passed(vertex: Vertex) -> None:
    [party, _] = vertex.keygen("ab", 2, "ed25519")
    operation = vertex.ask_sign(party, vertex.room(2))
    assert claim(["sign"]) is not None
    past = clock.now() - timedelta(seconds=1)
    ProtocolSession.objects.filter(operation=operation).update(lease_until=past, deadline=past)
    sweep()
    operation.refresh_from_db()
    assert (operation.state, (operation.result or {})["err_type"]) == ("failed", "executor_result")


LEFT, UNUSED = "http://left.test", "http://unused.test"


@pytest.mark.parametrize(
    ("relay", "fields", "expected"),
    [
        (RELAY, {"event": "refused"}, State.FAILED),
        (LEFT, {"event": "refused"}, State.WAITING),
        (UNUSED, {"event": "refused"}, State.WAITING),
        (RELAY, {"event": "full", "room_size": 3}, State.READY),
        (LEFT, {"event": "full", "room_size": 3}, State.READY),
        (LEFT, {"event": "full", "room_size": 2}, State.WAITING),
        (UNUSED, {"event": "full", "room_size": 3}, State.WAITING),
    ],
)
@pytest.mark.long
def test_another_relay_cannot_end_a_session_or_resize_its_room(
    vertex: Vertex, monkeypatch: pytest.MonkeyPatch, relay: str, fields: dict[str, Any], expected: str
) -> None:
    session = first_of_three(vertex, joined=1)
    ProtocolSession.objects.update(params=session.params | {"relays": [LEFT, RELAY]})
    inbox = Mock(news=[News(room=session.room, **fields)])
    monkeypatch.setattr(news, "relay", lambda url: Mock(inbox=Mock(return_value=inbox)))
    news.follow_relay(relay, "", Mock(is_set=Mock(side_effect=[False, True])))
    session.refresh_from_db()
    assert session.state == expected


def test_late_refusal_of_a_join_does_not_end_a_session_that_has_switched_relay(vertex: Vertex) -> None:
    session = first_of_three(vertex, joined=1)
    session.relay = LEFT
    services.process_join_answer(session, Joined(full=False, room_size=3, joined=1, refused="forged", filled=None))
    session.refresh_from_db()
    assert session.state == State.WAITING
