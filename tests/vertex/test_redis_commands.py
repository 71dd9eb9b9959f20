"""Tests of Redis commands on kept connections."""

from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any
from uuid import uuid4

import pytest
import redis

from tests.vertices.outside import until
from vertex import liveness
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


def test_error_does_not_contain_the_arguments():
    with pytest.raises(redis.ResponseError) as raised:
        send(("INCRBY", "name", "confidential"))
    assert "confidential" not in str(raised.value)


def test_more_callers_can_wait_than_the_default_pool_allows():
    name, callers = uuid4().hex, 110
    with ThreadPoolExecutor(callers) as threads:
        waits = [threads.submit(send, ("BLPOP", name, 30), timeout=40) for _ in range(callers)]
        until(lambda: liveness.connection().info()["blocked_clients"] >= callers or any(map(Future.done, waits)), True)
        send(("RPUSH", name, *[1] * callers))
    assert [wait.result() for wait in waits] == [[[name.encode(), b"1"]]] * callers


@pytest.mark.parametrize("query", ["", "?protocol=2", "?client_name=a&protocol=3"])
def test_replies_have_the_same_form_with_each_protocol(settings: Any, query: str) -> None:
    settings.REDIS_URL += query
    name = uuid4().hex
    assert send(("HSET", name, "a", 1), ("HGETALL", name), ("DEL", name)) == [1, [b"a", b"1"], 1]
    assert send(("HGETALL", name)) == [[]]
