"""Tests of the routes for health probes, for the version and for metrics."""

import re
from collections.abc import Callable
from threading import Event, Thread
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest
import redis

from mpc import params
from node import doctor, health
from tests.api import Api, error_of
from vertex import liveness
from vertex.background_check import BackgroundCheck
from vertex.version import VERSION


@pytest.fixture(autouse=True)
def fresh(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(health, "readiness", health.Readiness())


def passing(monkeypatch: pytest.MonkeyPatch, **changed: Callable[[], bool]) -> None:
    monkeypatch.setattr(health, "CHECKS", dict.fromkeys(health.CHECKS, lambda: True) | changed)


def test_live_probe_needs_no_other_service(anonymous: Api) -> None:
    assert anonymous.call("GET /health/live").json() == {"status": "live"}


def test_vertex_is_ready_if_all_checks_pass(anonymous: Api, monkeypatch: pytest.MonkeyPatch) -> None:
    passing(monkeypatch)
    assert anonymous.call("GET /health/ready/").json() == {"status": "ready"}


@pytest.mark.parametrize("part", ["database", "redis", "relay", "reconciled", "worker", "listen", "keystore"])
def test_failed_check_is_named(anonymous: Api, monkeypatch: pytest.MonkeyPatch, part: str) -> None:
    passing(monkeypatch, **{part: Mock(side_effect=redis.ConnectionError("password=hunter2"))})
    response = anonymous.call("GET /health/ready")
    assert error_of(response) == (503, "not_ready")
    assert response.json()["err_msg"] == f"not ready: {part}"
    assert "Retry-After" in response.headers


def test_checks_that_need_redis_neither_wait_for_it_nor_hide_it(monkeypatch: pytest.MonkeyPatch) -> None:
    worker = Mock(side_effect=redis.TimeoutError())
    passing(monkeypatch, redis=Mock(side_effect=redis.TimeoutError()), worker=worker)
    assert (health.readiness.failing(), health.readiness.passing()["worker"], worker.called) == (
        ["redis"],
        None,
        False,
    )


def test_checks_run_at_most_once_per_second(anonymous: Api, monkeypatch: pytest.MonkeyPatch) -> None:
    runs: list[int] = []
    passing(monkeypatch, relay=lambda: bool(runs.append(1)) or True)
    for _ in range(3):
        anonymous.call("GET /health/ready")
    assert len(runs) == 1


def test_results_of_slow_checks_are_cached_too(monkeypatch: pytest.MonkeyPatch) -> None:
    times: list[float] = [0.0]

    def answer_slowly() -> bool:
        times.append(times[-1] + 2)
        return True

    monkeypatch.setattr(health, "time", SimpleNamespace(monotonic=lambda: times[-1]))
    passing(monkeypatch, relay=answer_slowly)
    readiness = health.Readiness()
    for _ in range(3):
        readiness.failing()
    assert times == [0.0, 2.0]


def test_hanging_check_blocks_only_one_probe(monkeypatch: pytest.MonkeyPatch) -> None:
    hangs, begun = Event(), Event()
    passing(monkeypatch)
    readiness = health.Readiness()
    assert readiness.failing() == []

    def hang() -> bool:
        begun.set()
        return hangs.wait(10)

    passing(monkeypatch, relay=hang)
    monkeypatch.setattr(health, "_CACHED_FOR", 0.0)
    blocked = Thread(target=readiness.failing)
    blocked.start()
    assert begun.wait(10)
    assert readiness.failing() == []
    assert blocked.is_alive()
    hangs.set()
    blocked.join()


def test_silent_database_fails_the_probe_instead_of_holding_it(monkeypatch: pytest.MonkeyPatch) -> None:
    answers = Event()
    passing(monkeypatch, database=health.CHECKS["database"])
    monkeypatch.setattr(health.queries, "check_database", lambda: answers.wait(10))
    monkeypatch.setattr(health, "_database_check", BackgroundCheck(health._ask_database, 0.01))
    assert health.Readiness().failing() == ["database"]
    answers.set()


def test_real_checks_find_missing_services(db: None, settings: Any) -> None:
    for name in ("reconciled", "heartbeat:worker", "heartbeat:listen"):
        liveness.connection().delete(f"{settings.VERTEX_NAME}:{name}")
    assert health.Readiness().failing() == ["relay", "reconciled", "worker", "listen"]
    liveness.set_reconciled(True)
    liveness.send_heartbeat("worker", liveness.REQUIRED_QUEUES)
    liveness.send_heartbeat("listen")
    assert health.Readiness().failing() == ["relay"]


@pytest.mark.parametrize(
    ("workers", "unserved"),
    [(["life"], ["sign", "protocol"]), (["sign,protocol,webhooks"], ["life"]), (["sign", "protocol,life"], [])],
)
def test_readiness_and_doctor_name_each_queue_without_a_worker(db, workers, unserved):
    liveness.connection().flushdb()
    liveness.set_reconciled(True)
    liveness.send_heartbeat("listen")
    for queues in workers:
        liveness.send_heartbeat("worker", queues.split(","))
    readiness = health.Readiness()
    assert readiness.passing()["worker"] == (not unserved)
    summaries = [failure.summary for failure in readiness.failures().values()]
    for report in (summaries, [fault.what for fault in doctor.CHECKS["processes"]()]):
        assert re.findall("sign|protocol|life|webhooks", " ".join(report)) == unserved


def test_doctor_reports_a_missing_public_url_once(settings):
    settings.VERTEX_PUBLIC_URL, settings.VERTEX_TWO_PERSON = "", True
    faults = [fault.what for name in ("settings", "address") for fault in doctor.CHECKS[name]()]
    assert faults == ["VERTEX_PUBLIC_URL is not set"]


@pytest.mark.parametrize(("path", "count"), [("", 0), ("/", 0), ("/mpc", 1)])
def test_doctor_reports_a_path_prefix(settings, path, count):
    settings.VERTEX_PUBLIC_URL = f"https://alpha.test{path}"
    assert len([fault for fault in doctor.CHECKS["settings"]() if "path prefix" in fault.what]) == count


@pytest.mark.parametrize("parameter", ["fsync", "synchronous_commit", "full_page_writes"])
def test_doctor_sends_users_of_a_hosted_database_to_their_provider(db, monkeypatch, parameter):
    monkeypatch.setattr("reshare.services.queries.database_setting", lambda name: "off" if name == parameter else "on")
    [fault] = [fault for fault in doctor.CHECKS["database"]() if parameter in fault.what]
    assert "provider" in fault.mend


def test_version_is_returned(anonymous: Api) -> None:
    assert anonymous.call("GET /version").json() == {
        "version": VERSION,
        "protocol_version": params.VERSION,
        "relay_api_version": 2,
    }


def test_metrics_need_an_admin_or_the_metrics_token(
    anonymous: Api, alice: Api, admin: Api, new_operator: Callable[..., Any], settings: Any
) -> None:
    assert error_of(anonymous.call("GET /metrics")) == (401, "access_denied")
    assert error_of(alice.call("GET /metrics")) == (400, "you_have_to_be_admin")
    assert b"vertex_access_denied_total" in admin.call("GET /metrics").content
    assert new_operator("val", "viewer")[1].call("GET /metrics").status_code == 200
    assert error_of(Api("").call("GET /metrics")) == (401, "access_denied")
    settings.VERTEX_METRICS_TOKEN = "scraper"
    assert Api("Bearer scraper").call("GET /metrics").status_code == 200
    for route in ("GET /keys", "GET /admin/list-all-system-keys", "GET /audit/events"):
        assert error_of(Api("Bearer scraper").call(route)) == (401, "access_denied")
