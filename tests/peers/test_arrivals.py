"""Tests of the queue between `listen` and the workers: its limits, and that one peer's letters delay no other's."""

from collections.abc import Callable, Iterator
from queue import Queue
from threading import Event
from types import SimpleNamespace
from uuid import uuid4

import pytest
from django.conf import settings
from django.utils import timezone

from keys.sessions.inboxes import address_at
from peers import delivery
from peers.letters import arrivals
from peers.letters.arrivals import MAX_WAITING, THREADS_EACH, Arrivals, LetterReader
from peers.letters.envelope import MAX_LETTER
from peers.letters.kinds import Content, Decided, LedgerEvidence, WhichParties
from peers.letters.opening import ReceivedLetter
from peers.models import Peer
from tests.peers.letterbox import RELAY, Sender, beta
from vertex import redis_commands

__all__ = ["beta"]
PATIENCE = 30  # seconds after which a wait for a thread counts as hung
Start = Callable[[Callable[[str, str, bytes], None]], None]


def numbered(sender: Sender, count: int) -> list[tuple[str, bytes]]:
    return [(sender.letterbox, b"%d" % number) for number in range(count)]


def waiting(sender: Sender) -> int:
    return int(redis_commands.send(("LLEN", arrivals._list(sender.letterbox)))[0])


def taken(read: Queue[bytes], count: int) -> list[bytes]:
    return [read.get(timeout=PATIENCE) for _ in range(count)]


@pytest.fixture
def start(beta: Sender) -> Iterator[Start]:
    """A function that starts a worker's threads for letters. They end with the test."""
    started: list[LetterReader] = []
    yield lambda read: started.append(LetterReader(read))
    for readers in started:
        readers.end()
        readers._threads.shutdown()


def test_full_queue_keeps_its_oldest_letters_and_counts_the_others(beta: Sender, start: Start) -> None:
    gamma, read = Sender.accepted("gamma"), Queue[bytes]()
    Arrivals(RELAY).pass_on([*numbered(beta, MAX_WAITING + 7), (gamma.letterbox, b"gamma")])
    assert (waiting(beta), beta.refused(), gamma.refused()) == (MAX_WAITING, {"flood": 7}, {})
    start(lambda relay, letterbox, letter: read.put(letter))
    assert set(taken(read, MAX_WAITING + 1)) == {b"gamma", *(letter for _, letter in numbered(beta, MAX_WAITING))}


def test_letters_beyond_the_limit_of_a_minute_are_counted(beta: Sender, monkeypatch: pytest.MonkeyPatch) -> None:
    gamma, queue, now = Sender.accepted("gamma"), Arrivals(RELAY), [0.0]
    monkeypatch.setattr(arrivals, "MAX_A_MINUTE", 5)
    monkeypatch.setattr(arrivals, "time", SimpleNamespace(monotonic=lambda: now[0]))
    queue.pass_on(numbered(beta, 4))
    queue.pass_on([*numbered(beta, 4), *numbered(gamma, 5)])
    assert (waiting(beta), beta.refused(), waiting(gamma)) == (5, {"flood": 3}, 5)
    now[0] += 60
    queue.pass_on(numbered(beta, 5))
    assert (waiting(beta), beta.refused()) == (10, {"flood": 3})


def test_letter_that_is_too_large_is_counted_and_not_queued(beta: Sender) -> None:
    Arrivals(RELAY).pass_on([(beta.letterbox, bytes(size)) for size in (MAX_LETTER, MAX_LETTER + 1)])
    assert (waiting(beta), beta.refused()) == (1, {"too_large": 1})


def test_floods_from_other_addresses_displace_no_letter_to_a_relays_own_address(beta: Sender, start: Start) -> None:
    other, read = "https://other.example", Queue[bytes]()
    Arrivals(other).pass_on([(address_at(other, beta.way.outbound_secret), b"x")] * (2 * MAX_WAITING + 1))
    Arrivals(RELAY).pass_on([*numbered(beta, 1), (address_at(RELAY, beta.way.outbound_secret), b"real")])
    start(lambda relay, letterbox, letter: read.put(letterbox.encode() + letter))
    assert beta.letterbox.encode() + b"real" in taken(read, 2 * MAX_WAITING + 1)
    assert beta.refused() == {"flood": 2}


def test_letters_for_unknown_and_closed_letterboxes_leave_nothing_in_redis(beta: Sender) -> None:
    Peer.objects.update(suspended_at=timezone.now())
    Arrivals(RELAY).pass_on([*numbered(beta, 1), ("0" * 64, b"x"), ("1" * 64, bytes(MAX_LETTER + 1))])
    assert redis_commands.send(("KEYS", f"{settings.VERTEX_NAME}:*")) == [[]]


def test_first_letter_of_a_new_peer_is_queued_and_expires_without_a_worker(beta: Sender) -> None:
    queue = Arrivals(RELAY)
    queue.pass_on(numbered(beta, 1))
    gamma = Sender.accepted("gamma")
    queue.pass_on(numbered(gamma, 1))
    assert redis_commands.send(("TTL", arrivals._list(gamma.letterbox)))[0] > 0


def test_peer_whose_letters_are_slow_gets_few_threads_and_delays_no_other(beta: Sender, start: Start) -> None:
    gamma, queue, read, go_on = Sender.accepted("gamma"), Arrivals(RELAY), Queue[bytes](), Event()

    def slow_for_beta(relay: str, letterbox: str, letter: bytes) -> None:
        read.put(letter)
        if letterbox == beta.letterbox:
            go_on.wait(PATIENCE)

    queue.pass_on(numbered(beta, MAX_WAITING))
    start(slow_for_beta)
    try:
        taken(read, THREADS_EACH)
        queue.pass_on([(gamma.letterbox, b"gamma")])
        assert (taken(read, 1), waiting(beta)) == ([b"gamma"], MAX_WAITING - THREADS_EACH)
    finally:
        go_on.set()
    assert len(set(taken(read, MAX_WAITING - THREADS_EACH))) == MAX_WAITING - THREADS_EACH


def test_flood_puts_only_few_signals_before_that_of_another_peer(beta):
    gamma, queue = Sender.accepted("gamma"), Arrivals(RELAY)
    for letter in [*numbered(beta, 2 * MAX_WAITING), (gamma.letterbox, b"gamma")]:
        queue.pass_on([letter])
    [signals] = redis_commands.send(("LRANGE", arrivals._signals(), 0, -1))
    assert signals == [*[beta.letterbox.encode()] * 16, gamma.letterbox.encode()]


def test_letter_that_raises_an_error_costs_no_thread(beta: Sender, start: Start) -> None:
    read, letters = Queue[bytes](), numbered(beta, 2 * THREADS_EACH)

    def failing(relay: str, letterbox: str, letter: bytes) -> None:
        read.put(f"{relay} {letterbox} ".encode() + letter)
        raise RuntimeError("a bug")

    Arrivals(RELAY).pass_on(letters)
    start(failing)
    assert set(taken(read, len(letters))) == {f"{RELAY} {box} ".encode() + letter for box, letter in letters}


@pytest.mark.parametrize(
    ("content", "waits"),
    [
        (WhichParties(uuid4(), {}, ledger={"00" * 32: ""}), True),
        (WhichParties(uuid4(), {}, cursor="erasures"), True),
        (LedgerEvidence(1), True),
        (WhichParties(uuid4(), {}), False),
        (WhichParties(uuid4(), {}, ledger={"00" * 32: ""}, possession=[b""]), False),
        (Decided([]), False),
    ],
    ids=["digests", "claims", "evidence", "question for a signature", "challenge", "decision"],
)
def test_periodic_letters_of_a_peer_take_turns_and_delay_no_request(
    beta: Sender, monkeypatch: pytest.MonkeyPatch, content: Content, waits: bool
) -> None:
    slow, handled = LedgerEvidence(2), []

    def deliver(letter: Content) -> None:
        delivery.deliver(RELAY, beta.letterbox, beta.way.write(letter, now=int(timezone.now().timestamp())))

    def handle(received: ReceivedLetter) -> None:
        if received.content == slow:
            deliver(content)
        handled.append(received.content)

    monkeypatch.setattr(delivery, "_handle", handle)
    deliver(slow)
    assert handled == ([slow, content] if waits else [content, slow])
