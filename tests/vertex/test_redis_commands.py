"""Tests of Redis commands on kept connections."""

from typing import Any

import pytest
import redis

from vertex import liveness, redis_commands
from vertex.redis_commands import send


def test_commands_are_sent_again_if_redis_has_closed_the_connection() -> None:
    [first] = send(("CLIENT", "ID"))
    assert send(("CLIENT", "ID"), ("ECHO", b"\0")) == [first, b"\0"]
    liveness.connection().client_kill_filter(_id=first)
    assert send(("CLIENT", "ID")) != [first]


def test_answers_after_an_error_are_not_given_to_the_next_caller() -> None:
    with pytest.raises(redis.ResponseError):
        send(("NONSENSE",), ("ECHO", "old"))
    assert send(("ECHO", "new")) == [b"new"]


def test_redis_is_asked_whether_it_runs_unless_it_has_just_answered(
    settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    send(("PING",))
    settings.REDIS_URL = "redis://127.0.0.1:1"
    monkeypatch.setattr(redis_commands, "RECENT", 60)
    redis_commands.check_running()
    monkeypatch.setattr(redis_commands, "RECENT", 0)
    with pytest.raises(redis.ConnectionError):
        redis_commands.check_running()
