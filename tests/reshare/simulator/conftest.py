"""Fixtures of the simulator."""

import pytest

from tests.reshare.ledger.sites import databases, sites
from tests.reshare.simulator.runner import Simulator
from tests.reshare.simulator.world import World

__all__ = ["databases", "sites"]


@pytest.fixture(scope="session")
def shared_state(tmp_path_factory):
    """The folder of the keystores, and the checkpoints that all tests of a process share."""
    return tmp_path_factory.mktemp("simulator"), {}


@pytest.fixture
def simulator(sites, monkeypatch, shared_state):
    monkeypatch.setattr("os.fsync", lambda descriptor: None)  # no history has a power failure
    monkeypatch.setattr("os.posix_fadvise", lambda *arguments: None, raising=False)
    folder, checkpoints = shared_state
    return Simulator(World(sites, monkeypatch, folder), checkpoints)


@pytest.fixture
def private_simulator(simulator, shared_state):
    """A simulator that shares only the empty vertices, for a test that changes the product's code."""
    _, checkpoints = shared_state
    return Simulator(simulator.world, {(): checkpoints[()]})
