"""Tests that run each benchmark of real vertices with small numbers."""

from types import SimpleNamespace
from unittest.mock import patch

import pytest

from cluster.bench import company, delay, growth, move, rest, service, sustained
from cluster.bench.queries import Size
from cluster.cluster import Cluster
from tests.bench.test_figures import names_of


def test_cost_of_a_signature_over_rest_is_compared_with_that_in_memory(cluster: Cluster) -> None:
    with patch.object(service, "ROUNDS", 1), patch.object(service, "EACH", 3), patch.object(service, "IDLE", 0.5):
        figures = list(service.measure(cluster))
    keys = ("2-of-3", "2-of-3, three rules")
    assert [figure.name for figure in figures] == [
        f"service {what} {key}" for key in keys for what in ("cpu per signer", "ratio")
    ]
    assert all(figure.value > 0 for figure in figures)


def test_cost_of_moving_a_key_is_compared_with_that_in_memory(cluster: Cluster) -> None:
    with patch.multiple(move, ROUNDS=1, EACH=1, AT_ONCE=2), patch.object(service, "IDLE", 0.5):
        figures = list(move.measure(cluster))
    names = ["move cpu 2-of-3", "move ratio 2-of-3"]
    assert names_of(figures) == [*names, *(f"{name}, 2 at once" for name in names)]


def test_signatures_a_second_of_two_clusters_are_compared(cluster: Cluster) -> None:
    folders = [cluster.write_description().parent] * 2
    first, second = sustained.measure(folders, clients=[3], rounds=1, seconds=0.5)
    assert (first.more["failed"], second.more["failed"]) == (0, 0)
    assert second.more["ratio"] == pytest.approx(second.value / first.value)


def test_many_keys_move_while_another_key_signs(cluster: Cluster) -> None:
    with patch.object(company, "KEYS", 3):
        _, minutes, signature, pause, _ = company.measure(cluster)  # the yardstick comes first and last
    assert names_of([minutes, signature, pause]) == [
        "move 3 keys",
        "sign rest p50 beside a move",
        "pause p95 of a moved key",
    ]
    assert minutes.more["signed meanwhile"] > 0
    assert pause.more["n"] >= 3


def test_signatures_are_measured_with_each_delay_to_the_relay(cluster: Cluster) -> None:
    before = cluster.vertices[:]
    with patch.multiple(delay, ROUNDS=1, EACH=2, DELAYS=(0, 50)):
        figures = list(delay.measure(cluster))
    for vertex in [each for each in cluster.vertices if each not in before]:
        cluster.destroy_vertex(vertex.name)
    assert names_of(figures) == [
        f"sign rest {share} 2-of-3, {ms} ms to the relay" for ms in (0, 50) for share in ("p50", "p95", "p99")
    ]


def test_vertex_with_more_rows_is_compared_with_one_with_fewer(cluster: Cluster) -> None:
    measured = [cluster.add_vertex() for _ in range(2)]  # the copied rows break a vertex's event log
    three = SimpleNamespace(vertices=[*measured, cluster.vertices[0]], owner_url=cluster.owner_url)
    shorter = {"SMALL": Size(10, 10, 30), "LARGE": Size(20, 20, 60), "RUNS": 1, "SIGNATURES": 1, "SWEEPS": 1}
    requests = {caller: paths[-1:] for caller, paths in growth.REQUESTS.items()}
    with patch.multiple(growth, **shorter, RECONCILES=1, REQUESTS=requests):
        names = names_of(list(growth.measure(three)))  # type: ignore[arg-type]
    assert names[:2] == ["growth sweep", "growth sign"]
    assert names[-1] == "growth reconcile"
    assert len(names) == 3 + len(requests)
    for vertex in measured:
        cluster.destroy_vertex(vertex.name)


def test_all_figures_of_a_cluster_are_measured(cluster: Cluster) -> None:
    with patch.object(rest, "BATCH", 5), patch.object(rest, "BATCHES", 1), patch.object(rest, "LISTED", 20):
        figures = list(rest.measure(cluster, runs=1, warm_ups=0))
    assert names_of(figures) == [
        "relay exchange p50 2x40kB",
        "keygen rest p50 2-of-3",
        "sign rest p50 2-of-3",
        "sign rest p95 2-of-3",
        "batch rest 5 2-of-3",
        "reshare rest p50 2-of-3 to 3-of-5",
        "reshare pause 2-of-3",
        "keys rest per request",
    ]
    compared = figures[4]
    assert compared.bar == pytest.approx(compared.more["single"] / rest.GAIN)
    assert compared.more["ratio"] == pytest.approx(compared.more["single"] / compared.value)
    assert [figure.bar for figure in figures] == [8.0, 2000.0, 120.0, None, compared.bar, 4000.0, 3000.0, rest.LIST_BAR]
