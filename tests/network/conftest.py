"""The requirements of a test network."""

import os

import pytest

from tests import packages


@pytest.fixture(scope="module", autouse=True)
def _programs():
    packages.need("nftables", "vde-wirefilter", "vdeplug", "iproute2", "haproxy")
    if os.geteuid():
        pytest.skip("only root can create network namespaces")


@pytest.fixture(autouse=True)
def fresh_rate_limits():
    """Override the usual fixture, because the tests' own Redis can't be reached from a test network."""
