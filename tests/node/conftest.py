"""Fixtures of the tests of `node`."""

import pytest

from cluster.ports import reserve_port
from tests.audit.logged import events
from tests.keys.conftest import key, parties, worker

__all__ = ["events", "key", "parties", "worker"]


@pytest.fixture(autouse=True)
def absent_relay(settings):
    """Let probes of the default relay reach no server."""
    settings.VERTEX_RELAY_URL = f"http://127.0.0.1:{reserve_port()}"
