"""Tests that each `web` of a vertex reports the exact totals of all its processes."""

from cluster.cluster import Cluster
from cluster.peers import VertexShare
from cluster.vertex import WEB, WORKER, Vertex
from tests.monitoring.calls import sign_with
from tests.monitoring.prometheus import Prometheus
from tests.vertices.outside import Caller, until

# One round of `call_both` adds this much to each total.
TOTALS = {
    'vertex_signatures_total{vertex="a", way="peers", outcome="done"}': 6,
    'vertex_peer_signatures_total{vertex="a", peer="b", role="signer", outcome="done"}': 6,
    'vertex_request_seconds_count{vertex="a", route=~".*/sign", status="200"}': 6,
    'vertex_access_denied_total{vertex="a"}': 2,
}


def call_both(share: VertexShare, webs: list[Vertex]) -> None:
    for web in webs:
        assert [sign_with(share, "b", through=web).status for _ in range(3)] == [200] * 3
        assert Caller(web.url, "an unknown token").call("GET /keys").status != 200


def test_two_webs_and_two_workers_count_exactly_also_after_a_kill(
    cluster: Cluster, twin: Vertex, shares: list[VertexShare], prometheus: Prometheus
) -> None:
    """No other test signs through `a` or sends it an unknown token."""
    first = cluster.vertex("a")

    def expect(rounds: int) -> None:
        wanted = {query: [rounds * each] * 2 for query, each in TOTALS.items()}
        until(lambda: {query: prometheus.values(query) for query in TOTALS}, wanted)

    call_both(shares[0], [first, twin])
    expect(1)

    for process in (WEB, WORKER):
        twin.kill(process)
    until(lambda: prometheus.firing("VertexWebDown", instance=f"127.0.0.1:{twin.port}"), ["a"])
    for process in (WEB, WORKER):
        twin.restart(process)
    until(lambda: twin.ready, True)
    expect(1)

    call_both(shares[0], [first, twin])
    expect(2)
    until(lambda: prometheus.values('vertex_processes{vertex="a", process=~"web|worker"}'), [2] * 4)
    expect(2)
