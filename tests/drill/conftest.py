"""Fixtures of the drill: three companies and a relay that run from the image. They are defined in tests/image."""

import pytest

from tests.image.conftest import COMPANIES, companies, directory, image, relay

__all__ = ["companies", "directory", "image", "relay"]


@pytest.fixture(scope="package")
def names() -> tuple[str, ...]:
    """The names of all companies that are installed."""
    return COMPANIES


@pytest.fixture(scope="package")
def added_settings() -> str:
    """A shorter timeout for calls that wait for a failed party, so that the drill's clients can continue."""
    return "VERTEX_SYNC_TIMEOUT=25\n"
