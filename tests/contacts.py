"""Processes that report when they last reached their parts."""

import time
from uuid import uuid4

import pytest

from vertex import contacts

RELAY = contacts.relay_part("relay.test")


def reporter(ages):
    """Return a process that has reached each part so many seconds ago. None means that it has only just started."""
    made, now = contacts.Reporter(), time.monotonic()
    for part, age in ages.items():
        made.contacts[part] = contacts.Contact(now - (age or 0), contacts.CHECK_EVERY, is_first=age is None)
    return made


@pytest.fixture
def cut_off(monkeypatch):
    """A function after whose call this vertex's `listen` has reached no relay for a minute."""
    key = uuid4().hex
    monkeypatch.setattr(contacts, "_key", lambda: key)
    monkeypatch.setattr(contacts, "REPORT_LIFE", 600)
    return lambda: reporter({RELAY: 60}).report("listen", ["listen"])
