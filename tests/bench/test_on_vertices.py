"""Tests that run each benchmark of real vertices with small numbers."""

from contextlib import ExitStack
from types import SimpleNamespace
from unittest.mock import patch

import psycopg
import pytest

from cluster.cluster import Cluster
from cluster.database import Databases
from tests.bench.test_figures import names_of
from tests.tools.bench import (
    burst,
    deadline,
    erasure,
    growth,
    large_move,
    move,
    peers,
    plans,
    reshare,
    rest,
    service,
    statements,
    sustained,
    throttled,
    vault_start,
)
from tests.tools.bench.large_database import Size


def test_cost_of_a_signature_over_rest_is_compared_with_that_in_memory(cluster: Cluster) -> None:
    with patch.object(service, "ROUNDS", 1), patch.object(service, "EACH", 3), patch.object(service, "IDLE", 0.5):
        figures = list(service.measure(cluster))
    keys = ("2-of-3", "2-of-3, three rules")
    assert [figure.name for figure in figures] == [
        f"service {what} {key}" for key in keys for what in ("cpu per signer", "ratio")
    ]
    assert all(figure.value > 0 for figure in figures)


def test_reshare_is_compared_with_the_protocol_in_memory(cluster):
    with patch.multiple(reshare, ROUNDS=1, EACH=1), patch.object(service, "IDLE", 0.2):
        cpu, ratio = reshare.measure(cluster)  # this server doesn't count statements
    assert ratio.value == pytest.approx(cpu.value / ratio.more["in memory ms"])


def test_only_the_statements_of_one_role_and_its_databases_are_counted(monkeypatch):
    monkeypatch.setattr(statements, "IDLE", 0.01)
    with statements.CountingServers() as servers, ExitStack() as stack:
        databases = Databases(servers)
        databases.prepare()
        urls = databases.create("a"), databases.create("b"), databases.owner_url("a")
        counted, elsewhere, owner = (stack.enter_context(psycopg.connect(url, autocommit=True)) for url in urls)
        counter = statements.StatementCounter([owner], databases.role)
        with counter.counting():
            for connection in (counted, counted, elsewhere, owner):
                connection.execute("SELECT 1")
    assert counter.counts == [2]


def test_cost_of_moving_many_keys_is_compared_with_that_in_memory_and_through_one_vertex(cluster: Cluster) -> None:
    with patch.multiple(move, AT_ONCE=2, TAIL=0), patch.object(service, "IDLE", 0.2):
        servers, _, with_rooms, through, ratio = figures = list(move.measure(cluster))
    names = ["move cpu 2-of-3", "move ratio 2-of-3"]
    assert names_of(figures) == [
        *(f"{name}, 2 at once" for name in names),
        "move cpu with the client, 2 with rooms",
        "move cpu with the client, 2 through one vertex",
        "move ratio through one vertex to rooms",
    ]
    assert with_rooms.more.keys() == through.more.keys() >= {"client", "web", "worker", "listen", "relay"}
    assert min(with_rooms.more["client"], through.more["client"]) > 0
    assert servers.value == pytest.approx(with_rooms.value - with_rooms.more["client"])
    assert ratio.more["unscaled"] == pytest.approx(through.value / with_rooms.value)


@pytest.mark.parametrize(
    ("through", "ratio", "unscaled"),
    [
        pytest.param(reshare.Cost({"worker": 0.9, "client": 0.1}, 0.25), 1.0, 1.0, id="work moves to the worker"),
        pytest.param(reshare.Cost({"worker": 0.8, "client": 0.4}, 0.25), 1.2, 1.2, id="the client counts"),
        pytest.param(reshare.Cost({"worker": 1.6, "client": 0.4}, 0.5), 1.0, 2.0, id="the machine is half as fast"),
    ],
)
def test_ratio_of_two_moves_counts_all_processes_at_equal_speed(
    through: reshare.Cost, ratio: float, unscaled: float
) -> None:
    *_, figure = move.compared(through, reshare.Cost({"worker": 0.8, "client": 0.2}, 0.25))
    assert (figure.value, figure.more["unscaled"], figure.bar) == pytest.approx((ratio, unscaled, 1.15))


def test_signatures_a_second_of_two_clusters_are_compared(cluster: Cluster) -> None:
    folders = [cluster.write_description().parent] * 2
    first, second = sustained.measure(folders, clients=[3], rounds=1, seconds=0.5)
    assert (first.more["failed"], second.more["failed"]) == (0, 0)
    assert second.more["ratio"] == pytest.approx(second.value / first.value)


def test_burst_is_refused_in_part_while_another_user_signs(cluster: Cluster) -> None:
    with patch.multiple(burst, ROUNDS=1, LONE_TURN=0.2, TURN=0.5):
        refusal, other, rate = burst.measure(cluster)
    assert refusal.value == pytest.approx(refusal.more["refusal ms"] / refusal.more["lone ms"])
    assert other.value == pytest.approx(other.more["ms"] / refusal.more["lone ms"])
    assert rate.value == pytest.approx(rate.more["300 callers /s"] / rate.more["32 callers /s"])


def test_signatures_through_one_vertex_are_compared_with_those_in_a_room(cluster: Cluster) -> None:
    shorter = {"ROUNDS": 1, "TURN": 0.2, "BUSY_ROUNDS": 1, "BUSY_TURN": 0.3, "CLIENTS": 4}
    with patch.multiple(peers, **shorter):
        lone, busy = figures = list(peers.measure(cluster))
    assert [(figure.name, figure.bar, figure.at_least) for figure in figures] == [
        ("peers sign p50 ratio 2-of-3", 1.6, False),
        ("peers rate ratio, 4 clients", 1.5, True),
    ]
    assert lone.value == pytest.approx(lone.more["through p50"] / lone.more["room p50"])
    assert busy.value == pytest.approx(busy.more["through /s"] / busy.more["room /s"])


def test_vertex_with_more_rows_is_compared_with_one_with_fewer(cluster: Cluster, request) -> None:
    measured = [cluster.add_vertex() for _ in range(2)]  # the copied rows break a vertex's event log
    request.addfinalizer(lambda: [cluster.destroy_vertex(vertex.name) for vertex in measured])
    three = SimpleNamespace(vertices=[*measured, cluster.vertices[0]], owner_url=cluster.owner_url)
    shorter = {"SMALL": Size(10, 10, 30), "LARGE": Size(20, 20, 60), "RUNS": 1, "SIGNATURES": 1, "SWEEPS": 1}
    requests = {caller: paths[-1:] for caller, paths in growth.REQUESTS.items()}
    with patch.multiple(growth, **shorter, RECONCILES=1, REQUESTS=requests):
        names = names_of(list(growth.measure(three)))  # type: ignore[arg-type]
    assert names[:2] == ["growth sweep", "growth sign"]
    assert names[-1] == "growth reconcile"
    assert len(names[2:-1]) == len(requests)


def test_all_figures_of_a_cluster_are_measured(cluster: Cluster) -> None:
    with patch.object(rest, "BATCH", 5), patch.object(rest, "BATCHES", 1), patch.object(rest, "LISTED", 20):
        figures = list(rest.measure(cluster, runs=1, warm_ups=0))
    assert names_of(figures) == [
        "keygen rest p50 2-of-3",
        "sign rest p50 2-of-3",
        "sign rest p95 2-of-3",
        "batch rest 5 2-of-3",
        "reshare rest p50 2-of-3 to 3-of-5",
        "reshare pause 2-of-3",
        *(f"{name} in lone signatures" for name in ("keygen", "reshare", "pause")),
        "keys rest per request",
    ]
    compared = figures[3]
    assert compared.value == pytest.approx(compared.more["single s"] / compared.more["batch s"])
    assert figures[6].value == pytest.approx(figures[0].value / figures[1].value)
    assert [(figure.bar, figure.unit) for figure in figures if figure.bar] == [(5, ""), (16, ""), (33, ""), (25, "")]


def test_supervised_workers_are_compared_with_plain_ones(cluster: Cluster, request) -> None:
    before = len(cluster.vertices)
    request.addfinalizer(lambda: [cluster.destroy_vertex(vertex.name) for vertex in cluster.vertices[before:]])
    # On a slow host, one replacement can overlap all of these few moves. The next test covers overlaps.
    short_run = patch.multiple(erasure, ROUNDS=2, EACH=5, MOVES=2, _IDLE_AFTER=0, _workers=set)
    with short_run, patch.object(service, "idle_load", dict):
        *ratios, failed = erasure.measure(cluster)
    assert [ratio.bar for ratio in ratios] == [None, 1.05, None, None, None, 1.1]
    assert [ratio.more["n"] for ratio in ratios] == [2] * 6
    assert all(0 < ratio.more["p25"] <= ratio.value <= ratio.more["p75"] for ratio in ratios)
    assert failed.value == 0


def test_moves_that_overlap_the_start_of_a_worker_are_reported_separately():
    def moves(*seconds):  # a negative number marks an overlap, and the first round only warms up
        return [erasure.Move(abs(each), overlaps_start=each < 0) for each in (99, *seconds)]

    figures = erasure.pause_figures(moves(1, 1, -5, 1), moves(2, 2, 2, 2), moves(3, -9, 3, 3))
    assert [(figure.value, figure.more["n"]) for figure in figures] == [(2, 3), (3, 2), (7, 2)]


def test_vertex_with_a_filled_vault_signs_after_each_start(cluster: Cluster) -> None:
    figures = list(vault_start.measure(cluster, Size(20, 20, 21)))
    cluster.destroy_vertex(cluster.vertices[-1].name)
    assert [(figure.bar, figure.more["keys"]) for figure in figures] == [(10, 20)] * 2
    assert all(figure.value > 0 for figure in figures)


def test_several_plans_are_compared_with_one(cluster):
    with patch.multiple(plans, ROUNDS=2, ONE_PLAN=1, PLANS=2, EACH_PLAN=1), patch.object(service, "idle_load", dict):
        steps, cpu = plans.measure(cluster)
    assert all(0 < figure.more["min"] <= figure.value <= figure.more["max"] for figure in (steps, cpu))


def test_move_on_throttled_workers_is_compared_with_moves_at_full_speed(cluster):
    with patch.multiple(throttled, KEYS=1, CORES=0.25), patch.object(service, "idle_load", dict):
        runs, cpu = throttled.measure(cluster)
    assert runs.value >= 1
    assert 0 < cpu.more["min"] <= cpu.value <= cpu.more["max"]


def test_move_cleans_up_after_its_deadline(cluster):
    with patch.multiple(deadline, KEYS=2, POLL=0.5), patch.multiple(throttled, CORES=0.25):
        [figure] = deadline.measure(cluster)
    assert (figure.more["keys"], figure.more["cpu seconds per key"] > 0) == (2, True)


def test_large_move_is_compared_with_a_small_one_while_another_key_signs(cluster):
    with patch.multiple(large_move, SMALL=1, LARGE=3, IDLE=1, SIGN_EVERY=0.3, SAMPLE_EVERY=0.3):
        small, large, cpu, memory, signature, failed = large_move.measure(cluster)
    assert cpu.value == pytest.approx(large.value / small.value)
    assert memory.value == pytest.approx(large.more["peak worker MB"] / small.more["peak worker MB"])
    assert signature.value == pytest.approx(large.more["signature p50 ms"] / signature.more["idle ms"])
    assert (large.more["replacements"], failed.value) == (0, 0)
