"""Fixtures of the tests of `reshare`."""

from tests.keystore.conftest import provider, tokens, vault

__all__ = ["provider", "tokens", "vault"]
