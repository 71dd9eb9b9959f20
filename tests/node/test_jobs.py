"""Tests of how `listen` schedules its periodic jobs, isolates their failures and reports their successes."""

import math
import time
from unittest.mock import Mock
from uuid import uuid4

import psycopg
import pytest
import redis
from django.db import OperationalError
from structlog.testing import capture_logs

from node import jobs, listen, queries
from node.gauges import SOURCES, work
from node.jobs import Job, Reconciled
from vertex import liveness


@pytest.fixture(autouse=True)
def reconciled_vertex(settings):
    settings.VERTEX_NAME, settings.VERTEX_SWEEP = uuid4().hex, 0
    liveness.set_reconciled(True)


@pytest.fixture
def sweep(monkeypatch):
    """A function that runs the loop of `listen` with these jobs, for a number of sweeps."""
    monkeypatch.setattr(listen, "Thread", Mock())
    monkeypatch.setattr("node.safely.connections", Mock())
    monkeypatch.setattr(jobs, "idle_jobs", set)

    def run(*table, times=1):
        monkeypatch.setattr(jobs, "JOBS", table)
        listen.listen({}, Mock(check_held=Mock(side_effect=[*[None] * (times - 1), psycopg.OperationalError])))

    return run


def database_error(cause):
    error = OperationalError()
    error.__cause__ = cause
    return error


def ages():
    [family] = work.periodic_jobs()
    return {sample.labels["name"]: sample.value for sample in family.samples}


def test_job_names_are_unique():
    assert len({job.name for job in jobs.JOBS}) == len(jobs.JOBS)


@pytest.mark.parametrize(
    "error",
    [ValueError(), database_error(psycopg.errors.DeadlockDetected()), database_error(psycopg.errors.QueryCanceled())],
    ids=["bug", "deadlock", "statement timeout"],
)
def test_failing_job_is_reported_and_stops_no_other(sweep, error):
    broken, later = Job("broken", Mock(side_effect=error)), Job("later", Mock())
    with capture_logs() as logs:
        sweep(broken, later, times=2)
    assert later.run.call_count == 2
    assert [entry["job"] for entry in logs if entry["event"] == "job_failed"] == ["broken"] * 2
    assert ages() == {"broken": math.inf, "later": pytest.approx(0, abs=30)}


@pytest.mark.parametrize(
    "error", [database_error(psycopg.errors.AdminShutdown()), redis.TimeoutError()], ids=["database", "Redis"]
)
def test_outage_ends_only_the_current_sweep(sweep, error):
    first, later = Job("first", Mock(side_effect=[error, None])), Job("later", Mock())
    sweep(first, later, times=2)
    assert (first.run.call_count, later.run.call_count) == (2, 1)


def test_age_grows_from_the_last_success(sweep, monkeypatch):
    sweep(Job("job", Mock()))
    monkeypatch.setattr(jobs, "time", Mock(time=Mock(return_value=time.time() + 1000)))
    sweep(Job("job", Mock(side_effect=ValueError)))
    assert ages() == {"job": pytest.approx(1000, abs=30)}
    assert ("redis", work.periodic_jobs) in SOURCES


def test_jobs_with_nothing_to_do_share_one_check_and_count_as_successful(sweep, monkeypatch):
    run, check = Mock(), Mock(return_value={"a", "b"})
    monkeypatch.setattr(jobs, "idle_jobs", check)
    sweep(Job("a", run), Job("b", run), times=2)
    assert (run.call_count, check.call_count) == (0, 2)
    assert max(ages().values()) < 30


def test_jobs_run_if_their_check_fails(sweep, monkeypatch):
    monkeypatch.setattr(jobs, "idle_jobs", Mock(side_effect=database_error(psycopg.errors.QueryCanceled())))
    sweep(job := Job("job", Mock()))
    assert job.run.call_count == 1


def test_idle_vertex_runs_no_frequent_job_that_needs_the_database(db):
    assert {job.name for job in jobs.JOBS if job.every == 1} - {"reconciliation"} == queries.idle_jobs()


@pytest.mark.parametrize(("in_batches", "runs"), [(False, 2), (True, 4)])
def test_infrequent_job_runs_early_only_for_its_next_batch(sweep, in_batches, runs):
    job = Job("job", Mock(side_effect=[True, True, False, False]), every=15, in_batches=in_batches)
    sweep(job, times=16)
    assert job.run.call_count == runs


def test_job_runs_as_soon_as_reconciliation_allows(sweep):
    liveness.set_reconciled(False)
    steps = iter([lambda: liveness.set_uncompared([b"party"]), lambda: liveness.set_reconciled(True), lambda: None])
    worker = Job("worker", lambda: next(steps)(), needs=Reconciled.NOT_YET)
    partly, fully = Job("partly", Mock()), Job("fully", Mock(), needs=Reconciled.FULLY)
    infrequent = Job("infrequent", Mock(), needs=Reconciled.FULLY, every=15)
    sweep(worker, partly, fully, infrequent, times=3)
    assert [job.run.call_count for job in (partly, fully, infrequent)] == [2, 1, 1]
