"""Tests of a worker that gets a signal to stop. tests/erasure/test_shutdown.py has those with a real Celery."""

import signal
from unittest.mock import Mock

import pytest
import redis

from node import worker


@pytest.mark.parametrize("error", [None, redis.ConnectionError()], ids=["ready", "Redis is down"])
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_signal_ends_a_starting_worker_only_after_its_login(monkeypatch, number, error):
    finish, usual = Mock(side_effect=error), signal.getsignal(number)
    monkeypatch.setattr(worker, "tune_process", Mock())
    monkeypatch.setattr(worker, "arithmetic_check", Mock())
    monkeypatch.setattr(worker, "_prepare", lambda: (signal.raise_signal(number), finish()))
    with pytest.raises((SystemExit, KeyboardInterrupt)) as ended:
        worker._worker_init()
    assert (finish.call_count, ended.value.args, signal.getsignal(number)) == (1, (), usual)
