"""Fixtures of the tests of a reshare's account."""

from tests.api import worker
from tests.reshare.ledger.sites import databases, sites

__all__ = ["databases", "sites", "worker"]
