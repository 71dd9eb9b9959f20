"""Test of a worker's connection to its message broker, which is Redis."""

import pytest
from kombu.exceptions import OperationalError

from cluster.ports import reserve_port
from vertex.celery import app


def test_worker_tries_every_two_seconds_to_reach_an_unavailable_broker(monkeypatch: pytest.MonkeyPatch) -> None:
    slept: list[float] = []
    monkeypatch.setattr("kombu.utils.functional.sleep", slept.append)
    pauses: list[float] = []
    with pytest.raises(OperationalError, match="refused"):
        app.connection(f"redis://127.0.0.1:{reserve_port()}/0").ensure_connection(
            lambda error, pause: pauses.append(pause), 8
        )
    assert pauses == [2] * 8
