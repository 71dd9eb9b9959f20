"""Fixtures of the audit tests. They disconnect all receivers of the audit app's signals, to test this app alone."""

import pytest

from audit import signals
from tests.audit.logged import events

__all__ = ["events"]


@pytest.fixture(autouse=True)
def no_signal_receivers(monkeypatch: pytest.MonkeyPatch) -> None:
    for signal in (signals.deletion_confirmed, signals.deletion_rejected):
        monkeypatch.setattr(signal, "receivers", [])
        signal.sender_receivers_cache.clear()
