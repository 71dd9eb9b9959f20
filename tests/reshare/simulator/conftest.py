"""Fixtures of the simulator."""

import pytest

from tests.reshare.ledger.sites import databases, sites
from tests.reshare.simulator.runner import Simulator
from tests.reshare.simulator.world import World

__all__ = ["databases", "sites"]


@pytest.fixture
def simulator(sites, monkeypatch):
    monkeypatch.setattr("os.fsync", lambda descriptor: None)  # no history has a power failure
    monkeypatch.setattr("os.posix_fadvise", lambda *arguments: None, raising=False)
    return Simulator(World(sites, monkeypatch))
