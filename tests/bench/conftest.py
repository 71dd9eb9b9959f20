"""The real vertices of the tests of benchmarks."""

from tests.cluster.conftest import cluster, cluster_servers, listener

__all__ = ["cluster", "cluster_servers", "listener"]
