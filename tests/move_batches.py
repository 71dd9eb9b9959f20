"""Batches for tests, in which all members are there before the first one begins."""

import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any
from uuid import UUID

from django.db import connections

from keys.sessions import move_batches


def in_batch(*calls: Callable[[], Any]) -> list[Any]:
    """Make each call as a session of one batch, in this order. Return their results or errors."""

    def run(number: int) -> Any:
        try:
            with move_batches.member_of("test", UUID(int=number)):
                return calls[number]()
        finally:
            connections.close_all()

    made: list[Future[Any]] = []
    with ThreadPoolExecutor(len(calls)) as pool, move_batches.member_of("test", UUID(int=len(calls))):
        for number in range(len(calls)):
            made.append(pool.submit(run, number))
            deadline = time.monotonic() + 1
            while len(move_batches._batches["test"]._queue) <= number and time.monotonic() < deadline:
                time.sleep(0.001)
    return [each.exception() or each.result() for each in made]
