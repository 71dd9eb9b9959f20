"""Fixtures of the tests of the making of kits."""

from tests.peers.plans.scene import scene

__all__ = ["scene"]
