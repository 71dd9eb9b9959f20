"""Tests that faults of real vertices fire their alerts in a real Prometheus."""

import shutil
import signal
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from cluster.cluster import Cluster
from cluster.peers import VertexShare, call
from cluster.vertex import WORKER, Vertex
from tests.monitoring.calls import sign_with
from tests.monitoring.prometheus import Prometheus
from tests.vertices.outside import keygen, new_party, reshared, until, vote


@contextmanager
def frozen(vertex: Vertex) -> Iterator[None]:
    vertex.children[WORKER].send(signal.SIGSTOP)
    try:
        yield
    finally:
        vertex.children[WORKER].send(signal.SIGCONT)


def test_stop_fires_one_alert_for_two_webs(cluster: Cluster, prometheus: Prometheus) -> None:
    assert prometheus.firing("VertexStopped") == []
    call(cluster.vertex("a"), "POST /admin/stop", {"reason": "a test"})
    try:
        until(lambda: prometheus.firing("VertexStopped"), ["a"])
    finally:
        call(cluster.vertex("a"), "POST /admin/start", {})
    until(lambda: prometheus.firing("VertexStopped"), [])


def test_frozen_peer_is_named_by_an_alert(cluster: Cluster, shares: list[VertexShare], prometheus: Prometheus) -> None:
    assert prometheus.firing("VertexPeerMissing", vertex="c", peer="b") == []
    with frozen(cluster.vertex("b")):
        assert {"name": "b", "outcome": "silent"} in sign_with(shares[2], "b").body["peers"]
    until(lambda: prometheus.firing("VertexPeerMissing", vertex="c", peer="b"), ["c"])
    until(lambda: prometheus.values('vertex_signatures_total{vertex="c", way="peers", outcome="failed"}'), [1])


def test_old_share_that_outlives_a_reshare_fires_an_alert(cluster: Cluster, prometheus: Prometheus) -> None:
    old = [new_party(vertex.url, vertex.admin_token, "ed25519") for vertex in cluster.vertices]
    keygen(old, 2)
    with frozen(cluster.vertex("c")):
        reshared(old[:2], 2)
        until(lambda: prometheus.values('max(vertex_pending_deletions{vertex="a"})'), [1])
        assert prometheus.firing("VertexDeletionOverdue") == []
        for party in old[:2]:
            vote(party, "confirm-deletion")
        until(lambda: prometheus.firing("VertexDeletionOverdue"), ["a", "b"])


@pytest.mark.usefixtures("backups")
def test_backups_without_a_copy_fire_an_alert(prometheus: Prometheus) -> None:
    until(lambda: prometheus.firing("VertexBackupOld"), ["a", "b", "c"])


@pytest.mark.usefixtures("shares")
def test_failing_keystore_fires_both_alerts(cluster: Cluster, prometheus: Prometheus) -> None:
    """This destroys the keystore of `c`, so it comes after all tests that need that."""
    assert prometheus.firing("VertexKeystoreDown") == prometheus.firing("VertexKeystoreErrors") == []
    shutil.rmtree(cluster.vertex("c").keystore)
    until(lambda: prometheus.firing("VertexKeystoreDown"), ["c"])
    until(lambda: prometheus.firing("VertexKeystoreErrors"), ["c"])
