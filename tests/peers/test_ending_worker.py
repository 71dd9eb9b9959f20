"""A worker that ends while it waits for an entry of a Redis list leaves that entry to the next worker."""

from queue import Queue
from threading import Event
from types import SimpleNamespace
from uuid import uuid4

import msgspec
import pytest

from keys.sessions import signature_queue
from peers.letters import arrivals
from vertex import list_reader, redis_commands

ENTRY = b"0123456789abcdef"
TAKERS = {
    "signatures": lambda run: signature_queue.SignatureReader(run, threads=1),
    "letters": arrivals.LetterReader,
}


@pytest.mark.parametrize("name", TAKERS)
def test_entry_that_arrives_after_the_end_is_put_back(monkeypatch, name):
    start, steps, arrives = TAKERS[name], Queue(), Event()

    def send(command, *more):
        steps.put(command)
        arrives.wait()
        return [(command[1], ENTRY) if command[0] == "BLPOP" else None, 0]

    monkeypatch.setattr(list_reader, "redis_commands", SimpleNamespace(send=send))
    taker = start(lambda *arguments: steps.put("run"))
    _, listed, _ = steps.get(timeout=60)
    taker.end()
    arrives.set()
    assert steps.get(timeout=60) == ("LPUSH", listed, ENTRY)


def test_letters_that_an_ending_worker_leaves_are_signalled_to_the_next(settings):
    settings.VERTEX_NAME = uuid4().hex
    read = Queue()
    letters = [msgspec.msgpack.encode(("relay", letter)) for letter in (b"first", b"second")]
    old = arrivals.LetterReader(lambda *letter: (old.end(), read.put(("old", letter[-1]))))
    redis_commands.send(("RPUSH", arrivals._list("box"), *letters), ("RPUSH", arrivals._signals(), "box"))
    assert read.get(timeout=10) == ("old", b"first")
    new = arrivals.LetterReader(lambda *letter: read.put(("new", letter[-1])))
    try:
        assert read.get(timeout=10) == ("new", b"second")
    finally:
        new.end()
