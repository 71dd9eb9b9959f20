"""Tests of sessions whose relay is down, loses rooms or refuses calls."""

from datetime import timedelta
from typing import Any
from unittest.mock import Mock

import pytest
from django.db.models import F
from django.utils import timezone

from keys.models import Operation, ProtocolSession
from keys.sessions import services, worker
from keys.sessions.handler import handler_of
from keys.sessions.sweep import sweep
from node import jobs
from relay.client import Joined, Message, Relay, RelayRefused, RelayUnavailable
from relay.connection import Connection, ConnectionFailed
from relay.settings import FULL_LIFE, OTHER_FULL_LIFE
from tests import contacts
from tests.keys.session_runs import session_of
from tests.life import RELAY, Party, Vertex

pytestmark = pytest.mark.long

State = ProtocolSession.State


@pytest.mark.parametrize("when", ["round", "deadline"])
def test_session_is_parked_until_its_deadline_while_the_relay_is_down(
    vertex: Vertex, parties: list[Party], when: str
) -> None:
    vertex.relay.down = RelayUnavailable("down")
    if when == "deadline":
        ProtocolSession.objects.update(deadline="2020-01-01T00:00:00Z")
    while worker.run_next_session("protocol"):
        pass
    states = set(ProtocolSession.objects.values_list("state", flat=True))
    if when == "deadline":
        assert states == {"failed"}
        assert not ProtocolSession.objects.filter(data_key__isnull=False).exists(), (
            "its messages can't be decrypted later"
        )
        return
    assert states == {"running"}
    assert set(ProtocolSession.objects.values_list("lease_until", flat=True)) == {None}
    vertex.relay.down = None
    vertex.run()
    assert [party.state for party in parties] == ["active"] * 2


def test_unsigned_message_blames_nobody(vertex: Vertex, parties: list[Party]) -> None:
    # Anyone who may use the relay can send an unsigned message in another party's name. The session then fails at its
    # deadline, and blames nobody.
    room, a = next(iter(vertex.relay.rooms)), parties[0].identity.hex()
    vertex.relay.exchange(room, party=a, messages=[Message("protocol", 1, a, "", b"garbage")])
    vertex.run()
    assert set(ProtocolSession.objects.values_list("state", "round")) == {("running", 1), ("running", 2)}
    ProtocolSession.objects.update(deadline="2020-01-01T00:00:00Z")
    vertex.run()
    assert set(ProtocolSession.objects.values_list("state", flat=True)) == {"failed"}
    messages = [operation.result["err_msg"] for operation in Operation.objects.all()]
    assert any("did not arrive in time" in text for text in messages), messages
    assert not any("blame" in text for text in messages), messages


@pytest.mark.parametrize("late", [-1, 1], ids=["before the deadline", "after it"])
def test_lost_room_is_restored_while_receipts_are_exchanged(vertex: Vertex, parties: list[Party], late: int) -> None:
    for session in list(ProtocolSession.objects.all()) * 8:
        services.wake(session)
        worker.run_next_session("protocol")
        if ProtocolSession.objects.filter(state="settling").exists():
            break
    [(name, forgotten)] = vertex.relay.rooms.items()
    kept = {place: body for place, body in forgotten.slots.items() if place[0] == "protocol"}
    vertex.relay.rooms.clear()
    ProtocolSession.objects.update(deadline=timezone.now() - timedelta(hours=late))
    session = ProtocolSession.objects.filter(state="settling").first()
    assert session is not None
    services.wake(session)
    while worker.run_next_session("protocol"):
        pass
    assert name in vertex.relay.rooms
    vertex.relay.rooms[name].slots |= kept
    vertex.run()
    assert [party.state for party in parties] == ["active"] * 2


def test_room_lost_during_a_protocol_is_restored_with_all_messages(vertex: Vertex, parties: list[Party]) -> None:
    for session in list(ProtocolSession.objects.all()) * 2:
        services.wake(session)
        worker.run_next_session("protocol")
    assert set(ProtocolSession.objects.values_list("state", flat=True)) == {"running"}
    vertex.relay.rooms.clear()
    vertex.run()
    assert [party.state for party in parties] == ["active"] * 2


def test_room_lost_before_it_was_full_is_restored_by_the_sweep(vertex: Vertex) -> None:
    parties = [vertex.party("a"), vertex.party("b")]
    name = vertex.room(2)
    vertex.ask_keygen(parties[0], parties, 2, name)
    vertex.relay.rooms.clear()
    ProtocolSession.objects.filter(room=name).update(poll_at="2020-01-01T00:00:00Z")
    sweep()
    assert vertex.relay.rooms[name].joined == [parties[0].identity.hex()]
    vertex.ask_keygen(parties[1], parties, 2, name)
    services.room_full(url=RELAY, room=name, filled=1, size=2)
    vertex.run()
    assert [party.state for party in parties] == ["active"] * 2


def test_listen_joins_the_room_for_a_web_process_that_is_cut_off(vertex: Vertex, monkeypatch, cut_off) -> None:
    parties, name = [vertex.party("a"), vertex.party("b")], vertex.room(2)
    monkeypatch.setattr("vertex.contacts._own", contacts.reporter({contacts.RELAY: 60}))
    contacts.reporter({contacts.RELAY: 0}).report("listen", ["listen"])
    vertex.relay.down = RelayUnavailable("down")
    vertex.ask_keygen(parties[0], parties, 2, name)
    vertex.relay.down = None
    sweep()
    assert vertex.relay.rooms[name].joined == [parties[0].identity.hex()]


def test_sweep_waits_once_for_a_silent_relay(vertex: Vertex, monkeypatch: pytest.MonkeyPatch) -> None:
    parties = [vertex.party(name) for name in "abcd"]
    for party in parties:
        vertex.ask_keygen(party, parties, 2, vertex.room(4))
    ProtocolSession.objects.update(poll_at="2020-01-01T00:00:00Z")
    ProtocolSession.objects.filter(share__in=[party.key_id for party in parties[:2]]).update(deadline=F("created_at"))
    monkeypatch.setattr(Connection, "request", request := Mock(side_effect=ConnectionFailed("silent", broken=False)))
    for name in ("services", "relays", "rooms"):
        monkeypatch.setattr(f"keys.sessions.{name}.relay", lambda url: Relay(url, "key"))
    sweeping = [jobs.Job("sessions", sweep, needs=jobs.Reconciled.NOT_YET)]
    jobs.run_jobs(sweeping)
    assert request.call_count == 1
    assert sorted(ProtocolSession.objects.values_list("state", flat=True)) == ["failed"] * 2 + ["waiting"] * 2
    ProtocolSession.objects.update(poll_at="2020-01-01T00:00:00Z")
    jobs.run_jobs(sweeping)
    assert request.call_count == 2, "the next sweep asks again"


@pytest.fixture
def settled(vertex: Vertex, parties: list[Party]) -> ProtocolSession:
    """Run a key generation until one party has the receipts of all parties. Return this party's session."""
    for _ in range(8):
        for session in ProtocolSession.objects.exclude(state="done"):
            services.wake(session)
            worker.run_next_session("protocol")
            if active := [party for party in parties if party.state == "active"]:
                assert len(active) == 1
                return session_of(active[0])
    raise AssertionError("no party has all receipts")


def test_settled_party_sends_its_receipts_again_to_a_restored_room(
    vertex: Vertex, parties: list[Party], settled: ProtocolSession
) -> None:
    # The relay has lost the receipts. The party that has finished sends its own receipts again, because the other
    # party may still need them.
    vertex.relay.rooms.clear()
    vertex.run()
    posted = vertex.relay.rooms[settled.room].slots
    mine = bytes(settled.share.identity.public).hex()
    assert [place for place in posted if place[0].startswith("receipt/") and place[2] == mine]
    assert [party.state for party in parties] == ["active"] * 2
    assert set(ProtocolSession.objects.values_list("state", flat=True)) == {"done"}
    assert {party for _, party in vertex.relay.left} == {party.identity.hex() for party in parties}


def test_receipts_are_posted_again_when_the_room_is_polled_without_news(
    vertex: Vertex, settled: ProtocolSession
) -> None:
    slots = vertex.relay.rooms[settled.room].slots
    posted = {place for place in slots if place[0].startswith("receipt/")}
    for place in posted:  # the relay loses some messages, but not the room
        del slots[place]
    services.wake(settled)
    worker.run_next_session("protocol")
    assert not posted & slots.keys()
    ProtocolSession.objects.filter(id=settled.id).update(poll_at="2020-01-01T00:00:00Z")
    sweep()
    worker.run_next_session("protocol")
    assert {place[0] for place in posted} == {place[0] for place in slots if place[0].startswith("receipt/")}


@pytest.mark.parametrize("stranger", [False, True])
def test_only_parties_of_the_session_can_report_that_they_have_settled(
    vertex: Vertex, parties: list[Party], settled: ProtocolSession, stranger: bool
) -> None:
    sender = bytes([7] * 32) if stranger else next(each.identity for each in parties if each.key_id != settled.share_id)
    vertex.relay.rooms[settled.room].slots[("settled", 0, sender.hex(), "")] = b""
    services.wake(settled)
    worker.run_next_session("protocol")
    settled.refresh_from_db()
    assert settled.state == ("settling" if stranger else "done")


def test_settled_party_handles_new_statements_immediately(
    vertex: Vertex, parties: list[Party], settled: ProtocolSession, monkeypatch: pytest.MonkeyPatch
) -> None:
    # A statement is another party's description of the key generation. It may change the outcome of the session, so the
    # party must handle it immediately.
    kind, advances, statements = handler_of(settled), [], []

    def advance(_: ProtocolSession) -> bool:
        vertex.relay.rooms[settled.room].slots[("statement/of another", 0, bytes(32).hex(), "")] = b"a preimage"
        advances.append(len(statements))
        return True

    monkeypatch.setattr(kind, "receive_statement", lambda _, new: statements.append(new) or len(statements) == 1)
    monkeypatch.setattr(kind, "advance", advance, raising=False)
    services.wake(settled)
    worker.run_next_session("protocol")
    assert b"a preimage" in statements
    assert advances[-1] == len(statements) > advances[0]


def test_session_is_parked_if_the_relay_keeps_losing_its_room(
    vertex: Vertex, settled: ProtocolSession, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(vertex.relay, "exchange", Mock(side_effect=RelayRefused("room_not_found", "no such room")))
    services.wake(settled)
    worker.run_next_session("protocol")
    settled.refresh_from_db()
    assert (settled.state, settled.lease_until) == (State.SETTLING, None)


def test_settled_party_tries_again_after_a_refusal_of_the_relay(
    vertex: Vertex, parties: list[Party], settled: ProtocolSession
) -> None:
    vertex.relay.down = RelayRefused("api_key_invalid", "no such key")
    services.wake(settled)
    while worker.run_next_session("protocol"):
        pass
    settled.refresh_from_db()
    assert (settled.state, settled.lease_until, settled.error) == (State.SETTLING, None, None)
    vertex.relay.down = None
    vertex.run()
    assert [session_of(party).state for party in parties] == ["done"] * 2


@pytest.mark.parametrize(("days", "state"), [(0, "settling"), (1, "done")])
def test_settled_party_waits_only_as_long_as_the_relay_keeps_the_room(
    vertex: Vertex, settled: ProtocolSession, days: int, state: str
) -> None:
    ProtocolSession.objects.filter(id=settled.id).update(created_at=timezone.now() - timedelta(days=days))
    services.wake(settled)
    worker.run_next_session("protocol")
    settled.refresh_from_db()
    assert settled.state == state


@pytest.mark.parametrize("name", ["keygen", "import", "reshare"])
def test_settled_session_ends_when_the_relay_of_this_project_deletes_its_room(name: str) -> None:
    kept = FULL_LIFE.get(name, OTHER_FULL_LIFE)
    assert handler_of(ProtocolSession(kind=name)).restores_room_for == timedelta(seconds=kept)


def test_settled_session_is_polled_rarely_after_hours(vertex: Vertex, settled: ProtocolSession) -> None:
    ProtocolSession.objects.filter(id=settled.id).update(created_at=timezone.now() - timedelta(hours=20))
    services.wake(settled)
    worker.run_next_session("protocol")
    settled.refresh_from_db()
    assert settled.poll_at is not None
    assert settled.poll_at > timezone.now() + timedelta(minutes=9)


@pytest.mark.parametrize(
    "error", [RelayUnavailable("no answer"), RelayRefused("messages_lost", "another process had the messages")]
)
def test_signature_ends_at_both_parties_if_the_fate_of_a_first_message_is_unknown(
    vertex: Vertex, monkeypatch: pytest.MonkeyPatch, error: Exception
) -> None:
    parties, join = vertex.keygen("ab", 2, "ed25519"), vertex.relay.join

    def lose_answer(room: str, *, party: str, **more: Any) -> Joined:
        joined = join(room, party=party, **more)
        if party == parties[0].identity.hex() and more.get("messages"):
            raise error
        return joined

    monkeypatch.setattr(vertex.relay, "join", lose_answer)
    first, second = vertex.sign(parties)
    assert [operation.result["err_type"] for operation in (first, second)] == ["executor_result"] * 2
    assert str(error) in first.result["err_msg"]
    assert "another party refused" in second.result["err_msg"]
