"""Fixtures of the tests of `node`."""

from tests.audit.logged import events
from tests.keys.conftest import key, parties, worker

__all__ = ["events", "key", "parties", "worker"]
