"""Fixtures of the tests of plans."""

from tests.peers.plans.scene import scene

__all__ = ["scene"]
