"""Fixtures of the tests of the console."""

from tests.keys.conftest import key, receiver, share, wallet, worker

__all__ = ["key", "receiver", "share", "wallet", "worker"]
