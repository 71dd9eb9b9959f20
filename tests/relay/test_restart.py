"""Tests that a relay answers all waiting requests when it is stopped, and that its log consists of JSON lines."""

import json
import threading
import time
from pathlib import Path

import pytest

from cluster.relay import Relay as Server
from relay.client import Inbox, Relay
from tests.relay.conftest import CHECKOUT, LimitedServer, identity


def test_waiting_requests_are_answered_when_the_relay_ends(relay_redis_url: str, tmp_path: Path) -> None:
    server = LimitedServer(relay_redis_url, tmp_path, {})
    server.start()
    client, answers = Relay(server.url, server.api_key), list[Inbox]()
    client.inbox(identity())  # opens the pool of connections before the threads use it

    def poll() -> None:
        answers.append(client.inbox(identity(), wait=10_000))

    polls = [threading.Thread(target=poll) for _ in range(20)]
    for each in polls:
        each.start()
    server.until_waiting(len(polls))
    server.stop()
    for each in polls:
        each.join()
    assert [answer.news for answer in answers] == [()] * len(polls)
    lines = [json.loads(line) for line in (tmp_path / "relay.log").read_text().splitlines()]
    assert {line["level"] for line in lines} == {"info"}


def test_relay_logs_json(tmp_path: Path) -> None:
    """Start a relay without Redis. It logs a warning, so the log contains lines of the relay and of uvicorn."""
    server = Server("redis://127.0.0.1:1/0", tmp_path, CHECKOUT)
    with pytest.MonkeyPatch.context() as changed:
        changed.setattr("cluster.relay.ready", lambda url: True)
        server.start()
    log = tmp_path / "relay.log"
    deadline = time.monotonic() + 60
    while "subscription" not in (log.read_text() if log.exists() else "") and time.monotonic() < deadline:
        time.sleep(0.1)
    server.stop()
    lines = [json.loads(line) for line in log.read_text().splitlines()]
    assert ("relay", "warning") in {(line["logger"], line["level"]) for line in lines}
