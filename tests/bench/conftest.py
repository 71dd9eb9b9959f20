"""The real vertices of the tests of benchmarks."""

from tests.vertices.conftest import cluster, cluster_servers, listener

__all__ = ["cluster", "cluster_servers", "listener"]
