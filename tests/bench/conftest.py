"""The real vertices of the tests of benchmarks."""

from tests.vertices.conftest import cluster, listener

__all__ = ["cluster", "listener"]
