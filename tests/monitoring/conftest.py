"""One cluster and one Prometheus for all tests. The vertex `a` has two `web` processes and two workers."""

from collections.abc import Iterator
from dataclasses import replace

import psycopg
import pytest
import redis

from cluster import peers
from cluster.cluster import Cluster
from cluster.embedded import EmbeddedServers
from cluster.vertex import WEB, WORKER, Vertex
from deploy.credentials import self_signed
from tests import packages
from tests.monitoring.prometheus import Prometheus
from tests.vertices.conftest import listener, pytest_runtest_makereport  # noqa: F401
from tests.vertices.listener import Listener
from tests.vertices.outside import until


class PatientCluster(Cluster):
    """A cluster in which only `c` gives up on a peer soon, so that a slow machine can't fail the others' signatures."""

    def settings_of(self, name: str) -> dict[str, str]:
        return {} if name == "c" else {"VERTEX_PEER_TIMEOUT": "10"}


@pytest.fixture(scope="package")
def cluster(listener: Listener, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:  # noqa: F811
    """Three peers with a SIEM, a chain and a certificate, so that they report those metrics too."""
    packages.need("prometheus")
    run_dir = tmp_path_factory.mktemp("cluster")
    certificate = run_dir / "certificate.pem"
    certificate.write_text(self_signed("vertex.example", days=90)[0])
    settings = {
        "VERTEX_SIEM_URL": f"http://{listener.host}",
        "VERTEX_CERTIFICATE": str(certificate),
        "VERTEX_CLEAN_BY": "1",
        "VERTEX_ETHEREUM_NODES": f"1=http://{listener.host}",  # no test pays, so it gets no call
    }
    servers = EmbeddedServers(tmpfs=True)  # never those of the environment, because the tests change them
    try:
        with redis.Redis.from_url(servers.redis_url(0)) as client:
            client.config_set("maxmemory", "1gb")  # the relay reports a limit only if there is one
        with PatientCluster(3, run_dir, servers=servers, settings=settings, operators=False) as started:
            peers.introduce(started)
            yield started
    finally:
        servers.close()


@pytest.fixture(scope="package")
def backups(cluster: Cluster) -> Iterator[None]:
    """The role and the slot of deploy/backup.sh, before its first copy."""
    with psycopg.connect(cluster.owner_url("a"), autocommit=True) as connection:
        connection.execute("CREATE ROLE vertex_backup")
        connection.execute("SELECT pg_create_physical_replication_slot('backup', temporary => true)")
        yield


@pytest.fixture(scope="package")
def twin(cluster: Cluster) -> Iterator[Vertex]:
    """The second `web` and the second worker of `a`."""
    second = replace(cluster.vertex("a"), port=0, children={})
    try:
        second.restart(WEB)
        second.restart(WORKER)
        until(lambda: second.ready, True)
        yield second
    finally:
        second.stop()


@pytest.fixture(scope="package")
def prometheus(cluster: Cluster, twin: Vertex, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Prometheus]:
    started = Prometheus(tmp_path_factory.mktemp("prometheus"), [*cluster.vertices, twin], cluster.relay)
    try:
        until(lambda: started.values("up"), [1] * 5)
        until(lambda: started.values('vertex_processes{vertex="a", process="worker"}'), [2, 2])
        yield started
    finally:
        started.close()


@pytest.fixture(scope="package")
def shares(cluster: Cluster) -> list[peers.VertexShare]:
    """The shares of a 2-of-3 key with which each vertex may ask the others to sign anything."""
    made = peers.make_key(cluster.vertices, "ed25519")
    for share in made:
        peers.allow(share, ["a", "b", "c"], {}, sign_anything=True)
    for share in made:
        peers.wait_for_names(share)
    return made
