"""Tests of key generations and reshares whose first relay fails, with a second relay and without one."""

from collections.abc import Callable
from itertools import count
from typing import Any
from unittest.mock import Mock
from uuid import uuid4

import pytest
from django.utils import timezone

from keys.models import KeyShare, ProtocolSession
from keys.sessions import evidence, relay_health, relays, rooms, services
from keys.sessions.receipt_exchange import SETTLED
from relay.client import Exchanged, Message, RelayRefused, RelayUnavailable
from reshare.models import Reshare
from tests.life import RELAY, MemoryRelay, Party, Vertex, keygen_request
from tests.reshare.requests import refresh_request, request_fields

pytestmark = pytest.mark.long

SECOND = "http://second.test"
FAULTS = ("is off", "refuses", "drops everything", "sends garbage", "loses its data")
MOMENTS: dict[str, Callable[[], bool]] = {
    "before the first message": lambda: True,
    "in the protocol": lambda: ProtocolSession.objects.filter(state="running", round=2).exists(),
    "when one party has finished": lambda: ProtocolSession.objects.filter(state="settling").exists(),
    "after the first erasure": lambda: KeyShare.objects.filter(state="erased").exists(),
}


class FaultyRelay(MemoryRelay):
    """A relay that has a fault from the first exchange on for which `is_due` holds."""

    def __init__(self) -> None:
        super().__init__()
        self.fault, self.is_due, self.has_struck, self.calls_since = "", lambda: False, False, 0

    def exchange(self, room: str, **asked: Any) -> Exchanged:
        if not self.has_struck and self.is_due():
            self.has_struck = True
            self.down = {"is off": RelayUnavailable("off"), "refuses": RelayRefused("access_denied", "")}.get(
                self.fault
            )
            if self.fault == "loses its data":
                self.rooms.clear()
        if self.has_struck and self.fault == "drops everything":
            return Exchanged((), "", None)
        if self.has_struck and self.fault == "sends garbage":  # more than a party keeps of one sender
            senders, slots = self.rooms[room].joined, [("protocol", 4)] * 70 + [("receipt/0", 0)]
            return Exchanged(
                tuple(Message(*slot, each, "", b"garbage") for each in senders for slot in slots), "", None
            )
        return super().exchange(room, **asked)

    def _room(self, room: str, make: int | None = None) -> Any:
        self.calls_since += self.has_struck
        return super()._room(room, make)


@pytest.fixture
def first(vertex: Vertex) -> FaultyRelay:
    vertex.relay = FaultyRelay()
    return vertex.relay


@pytest.fixture
def second(first: FaultyRelay, settings: Any, monkeypatch: pytest.MonkeyPatch) -> MemoryRelay:
    settings.VERTEX_RELAY_ALLOWED = {"second.test": "key"}
    by_url = {RELAY: first, SECOND: MemoryRelay()}
    for module in (services, relays, evidence, rooms):
        monkeypatch.setattr(module, "relay", by_url.__getitem__)
    return by_url[SECOND]


def ask_keygen(vertex: Vertex, scheme: str = "ed25519", relay_address: str | None = None) -> list[Party]:
    parties, name = [vertex.party(each, scheme) for each in "ab"], vertex.room(2)
    for party in parties:
        fields = request_fields(vertex, party, name)
        fields["room"].relay_address = relay_address
        keygen_request(**fields, num_parties=2, threshold=2, keygen_ids=[each.keygen_id for each in parties])
    return parties


def ask_refresh(vertex: Vertex) -> None:
    parties, room = vertex.keygen("abc", 2, "ed25519"), vertex.room(3)
    for party in parties:
        refresh_request(**request_fields(vertex, party, room))


def run(vertex: Vertex) -> None:
    for _ in range(2):  # a run doesn't count a visit at the second relay as progress
        vertex.run()


def assert_all_done() -> None:
    assert set(ProtocolSession.objects.values_list("state", "error", "data_key")) == {("done", None, None)}
    assert not any(params.get("last_round") for params in ProtocolSession.objects.values_list("params", flat=True))


IN_CI = {
    ("is off", "after the first erasure"),
    ("drops everything", "when one party has finished"),
    ("sends garbage", "in the protocol"),
    ("refuses", "before the first message"),
}
CASES = [
    pytest.param(fault, moment, marks=() if (fault, moment) in IN_CI else pytest.mark.long)
    for fault in FAULTS
    for moment in MOMENTS
]


@pytest.mark.parametrize(("fault", "moment"), CASES)
def test_refresh_completes_through_the_second_relay(
    vertex: Vertex, first: FaultyRelay, second: MemoryRelay, fault: str, moment: str
) -> None:
    ask_refresh(vertex)
    first.fault, first.is_due = fault, MOMENTS[moment]
    run(vertex)
    assert first.has_struck
    assert list(Reshare.objects.values_list("state", "new_share__state")) == [("clean", "active")] * 3
    assert_all_done()
    room = ProtocolSession.objects.filter(kind="reshare")[0].room
    assert {party for name, party in second.left if name == room} == set(second.rooms[room].joined)


@pytest.mark.parametrize("fault", FAULTS)
def test_key_is_made_whichever_exchange_fails_first(
    vertex: Vertex, first: FaultyRelay, second: MemoryRelay, fault: str
) -> None:
    for number in range(40):
        first.fault, first.down, first.has_struck = fault, None, False
        first.is_due = Mock(side_effect=(each == number for each in count()))
        relay_health._store, relay_health._NAMESPACE = relay_health._Store(), uuid4().hex
        parties = ask_keygen(vertex)
        run(vertex)
        assert [party.state for party in parties] == ["active"] * 2, number
        if not first.has_struck:
            break
        # A party waits for a day if the relay has lost the other's report that it has settled.
        ProtocolSession.objects.update(state="done", finished_at=timezone.now())
    assert 10 < number < 39


def test_only_relay_can_lose_the_last_messages_of_a_party_that_has_destroyed_its_log(
    vertex: Vertex, first: FaultyRelay
) -> None:
    parties = ask_keygen(vertex, "ecdsa")
    first.fault = "loses its data"
    first.is_due = lambda: ProtocolSession.objects.filter(state="settling", data_key=None, messages=None).exists()
    run(vertex)
    assert (first.has_struck, [party.state for party in parties]) == (True, ["active"] * 2)
    assert_all_done()


def test_relay_that_forges_the_end_of_a_session_withholds_no_receipt(
    vertex: Vertex, first: FaultyRelay, second: MemoryRelay, monkeypatch: pytest.MonkeyPatch
) -> None:
    a, b = ask_keygen(vertex)
    honest = first.exchange

    def exchange(room: str, *, party: str, **asked: Any) -> Exchanged:
        answer = honest(room, party=party, **asked)
        forged = Message(SETTLED, 0, b.identity.hex(), "", b"")
        return Exchanged((*answer.messages, forged), answer.cursor, None) if party == a.identity.hex() else answer

    monkeypatch.setattr(first, "exchange", exchange)
    run(vertex)
    [room] = second.rooms.values()
    assert (SETTLED, a.identity.hex()) in {(name, sender) for name, _, sender, _ in room.slots}


def test_call_that_names_its_relay_keeps_it(vertex: Vertex, first: FaultyRelay, second: MemoryRelay) -> None:
    ask_keygen(vertex, relay_address="relay.test")
    first.fault, first.is_due = "is off", lambda: True
    run(vertex)
    assert set(ProtocolSession.objects.values_list("state", "relay")) == {("running", RELAY)}
    assert second.rooms == {}


def test_relay_that_has_failed_is_not_asked_again_at_each_step(
    vertex: Vertex, first: FaultyRelay, second: MemoryRelay, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in "PAUSE", "MAX_PAUSE":
        monkeypatch.setattr(relay_health, name, 3_600)
    parties = ask_keygen(vertex)
    first.fault, first.is_due = "is off", lambda: True
    run(vertex)
    assert ([party.state for party in parties], first.calls_since) == (["active"] * 2, 1)
