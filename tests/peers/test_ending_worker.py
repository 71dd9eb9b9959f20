"""A worker that ends while it waits for an entry of a Redis list leaves that entry to the next worker."""

from queue import Queue
from threading import Event
from types import SimpleNamespace

import pytest

from keys.sessions import signature_queue
from peers.letters import arrivals
from vertex import list_reader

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
