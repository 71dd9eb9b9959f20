"""The real vertices of the tests of benchmarks."""

import pytest

from tests.vertices.conftest import cluster, cluster_servers, listener

__all__ = ["cluster", "cluster_servers", "listener"]


@pytest.fixture(scope="package")
def has_operators() -> bool:
    """Whether the consoles have accounts. The benchmarks also measure pages."""
    return True
