"""Tests of the exchange of messages for a signature. One process of the relay keeps these messages in its memory."""

import asyncio
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis

from relay import signatures
from relay.client import Message, Relay, RelayRefused, RelayUnavailable
from relay.settings import Settings
from relay.signatures import Signatures
from relay.wakes import Wakes
from relay.wire import ExchangeQuery
from tests.relay.conftest import LimitedServer, Party, identity, room_of
from tests.relay.messages import LONG, SOON, bodies, message_from
from tests.relay.test_rooms import refused

pytestmark = pytest.mark.check

LIMITS = {"RELAY_MAX_BYTES": "10000", "RELAY_MAX_MEMORY": "15000"}


@pytest.fixture(scope="module")
def processes(relay_redis_url: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[LimitedServer]]:
    """Two processes of one relay. No proxy is in front of them, so a test chooses the process for each request."""
    made = [LimitedServer(relay_redis_url, tmp_path_factory.mktemp("process"), LIMITS) for _ in range(2)]
    for process in made:
        process.api_key, process.other_api_key = made[0].api_key, made[0].other_api_key
        process._env["RELAY_API_KEYS"] = made[0]._env["RELAY_API_KEYS"]
        process.start()
    yield made
    for process in made:
        process.stop()


@pytest.fixture
def relay(processes: list[LimitedServer], memory: redis.Redis) -> Relay:
    return Relay(processes[0].url, processes[0].api_key)


@pytest.fixture
def elsewhere(processes: list[LimitedServer], memory: redis.Redis) -> Relay:
    """The same relay as `relay`, reached through its other process."""
    return Relay(processes[1].url, processes[1].api_key)


def test_signature_ends_at_once_if_a_request_reaches_another_process(
    processes: list[LimitedServer], relay: Relay, elsewhere: Relay, alice: Party, bob: Party, pool: ThreadPoolExecutor
) -> None:
    room = room_of(alice, bob)
    relay.exchange(room, party=alice.id)
    waiting = pool.submit(relay.exchange, room, party=alice.id, wait=LONG)
    processes[0].until_waiting(1)
    with refused("messages_lost") as error:
        elsewhere.exchange(room, party=bob.id, wait=LONG, messages=[message_from(bob, alice, b"x")])
    assert "proxy" in error.value.message
    answer = waiting.result(timeout=SOON)
    assert (answer.messages, answer.refused) == ((), "messages_lost")


def test_cursor_of_another_process_is_refused(
    relay: Relay, elsewhere: Relay, memory: redis.Redis, alice: Party, bob: Party
) -> None:
    room = room_of(alice, bob)
    cursor = relay.exchange(room, party=alice.id).cursor
    memory.flushdb()
    relay.put_room(room, room_size=2)
    alice.join(room)
    with refused("messages_lost"):
        elsewhere.exchange(room, party=alice.id, after=cursor)


def test_killed_process_costs_only_the_signatures_whose_messages_it_had(
    processes: list[LimitedServer],
    relay: Relay,
    elsewhere: Relay,
    alice: Party,
    bob: Party,
    pool: ThreadPoolExecutor,
) -> None:
    carol, dave = Party(elsewhere), Party(elsewhere)
    lost, kept = room_of(alice, bob), room_of(carol, dave)
    cursors = {party.id: elsewhere.exchange(kept, party=party.id).cursor for party in (carol, dave)}
    relay.exchange(lost, party=alice.id)
    waiting = pool.submit(relay.exchange, lost, party=alice.id, wait=LONG)
    processes[0].until_waiting(1)
    processes[0].child.kill()
    with refused("messages_lost"):
        elsewhere.exchange(lost, party=bob.id)
    processes[0].start()
    with pytest.raises((RelayRefused, RelayUnavailable), match=r"messages_lost|not responding"):
        waiting.result(timeout=SOON)
    elsewhere.exchange(kept, party=carol.id, after=cursors[carol.id], messages=[message_from(carol, dave, b"x")])
    assert bodies(elsewhere.exchange(kept, party=dave.id, after=cursors[dave.id])) == [b"x"]
    new = room_of(alice, bob)
    relay.exchange(new, party=alice.id, messages=[message_from(alice, bob, b"y")])
    assert bodies(relay.exchange(new, party=bob.id)) == [b"y"]


def test_refusal_at_another_process_ends_a_waiting_exchange_and_is_returned_by_the_next_one(
    processes: list[LimitedServer],
    relay: Relay,
    elsewhere: Relay,
    alice: Party,
    bob: Party,
    carol: Party,
    pool: ThreadPoolExecutor,
) -> None:
    room = room_of(alice, bob, carol)
    for party in (alice, bob):
        relay.exchange(room, party=party.id)
    waiting = pool.submit(relay.exchange, room, party=alice.id, wait=LONG)
    processes[0].until_waiting(1)
    elsewhere.refuse(room, party=carol.id, err_type="policy_validation_failed")
    assert waiting.result(timeout=SOON).refused == "policy_validation_failed"
    assert relay.exchange(room, party=bob.id, wait=LONG).refused == "policy_validation_failed"


def test_party_that_waits_for_a_full_room_learns_that_another_process_has_filled_it(
    processes: list[LimitedServer], relay: Relay, elsewhere: Relay, alice: Party, pool: ThreadPoolExecutor
) -> None:
    room = relay.create_room(2)
    waiting = pool.submit(alice.join, room, wait=LONG)
    processes[0].until_waiting(1)
    Party(elsewhere).join(room)
    assert waiting.result(timeout=SOON).full


def test_former_api_key_of_a_party_is_refused(
    processes: list[LimitedServer], relay: Relay, alice: Party, bob: Party
) -> None:
    room = room_of(alice, bob)
    relay.exchange(room, party=alice.id)
    Party(Relay(processes[1].url, processes[1].other_api_key), alice.id, alice.inbox).join(room)
    deadline = time.monotonic() + SOON  # the other process learns this a moment later
    with refused("not_joined"):
        while time.monotonic() < deadline:
            relay.exchange(room, party=alice.id)


@pytest.mark.parametrize("private", [True, False])
def test_memory_of_messages_is_free_after_all_receivers_have_acknowledged_them(
    relay: Relay, alice: Party, bob: Party, carol: Party, private: bool
) -> None:
    room = room_of(alice, bob, carol)

    def post(number: int) -> None:
        message = message_from(alice, bob if private else None, bytes([number]) * 4000, round=number)
        relay.exchange(room, party=alice.id, messages=[message])

    receivers = {party.id: "" for party in ((bob,) if private else (bob, carol))}
    for number in range(8):  # together, the messages are three times as large as RELAY_MAX_BYTES
        post(number)
        for party, cursor in receivers.items():
            answer = relay.exchange(room, party=party, after=cursor)
            assert bodies(answer) == [bytes([number]) * 4000]
            receivers[party] = answer.cursor
        for party, cursor in list(receivers.items())[1:]:
            relay.exchange(room, party=party, after=cursor)
        relay.exchange(room, party=bob.id, after=receivers[bob.id])
    post(0)
    with refused("slot_taken"):
        relay.exchange(room, party=alice.id, messages=[message_from(alice, bob if private else None, b"x", round=0)])
    post(8)
    with pytest.raises(RelayUnavailable, match="RELAY_MAX_BYTES"):
        post(9)


def test_memory_of_a_process_is_limited(processes: list[LimitedServer], relay: Relay) -> None:
    other = Relay(processes[0].url, processes[0].other_api_key)
    parties = [Party(relay), Party(other)]
    room = room_of(*parties)
    relay.exchange(room, party=parties[0].id, messages=[message_from(parties[0], None, bytes(9000))])
    with pytest.raises(RelayUnavailable, match="memory is full"):
        other.exchange(room, party=parties[1].id, messages=[message_from(parties[1], None, bytes(9000))])


def test_room_is_deleted_from_memory_when_it_has_expired(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(signatures, "SWEEP", 0.01)
    settings = Settings(redis_url="", api_keys=(), max_bytes=1000)

    async def run() -> None:
        made = Signatures(settings, Wakes(redis.asyncio.Redis(), 1))
        sweeping = asyncio.create_task(made.sweep())
        alice = identity()
        message = Message("s", 1, alice, "", bytes(400))
        for uuid, life in (("expired", 0), ("kept", 60)):  # the limit allows only one message
            room = made.update(uuid, 0, b"", b"2", life, alice.encode(), b"key")
            made.exchange(uuid, room, "key", ExchangeQuery(alice), 0, [message])
            await asyncio.sleep(0.3)
        assert made.find("expired", "key", alice) is None
        assert made.find("kept", "key", alice)
        sweeping.cancel()

    asyncio.run(run())
