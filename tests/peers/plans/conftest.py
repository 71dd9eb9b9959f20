"""Fixtures of the tests of plans."""

from tests.api import admin, alice, bob, new_operator, new_user
from tests.peers.plans.scene import scene

__all__ = ["admin", "alice", "bob", "new_operator", "new_user", "scene"]
