"""Tests that a process counts as started only after it has reached its servers, and stays so during outages."""

from threading import Event
from unittest.mock import Mock

import pytest
from django.core.management import CommandError, call_command
from django.db import OperationalError, ProgrammingError

from audit.grants import grant
from node import contact_checks, startup, worker
from tests.api import error_of
from tests.vertex.servers import application_role, own_redis, using_database, with_password
from vertex import outages, probe

__all__ = ["application_role", "own_redis"]
pytestmark = pytest.mark.django_db(transaction=True)


@pytest.fixture(autouse=True)
def new_process(monkeypatch, tmp_path):
    monkeypatch.setattr(startup, "_has_started", Event())
    monkeypatch.setattr(probe, "FILE", tmp_path / "alive")
    monkeypatch.setattr(probe, "STARTED", tmp_path / "started")


def test_web_starts_only_with_the_right_password_and_rights_and_then_stays_started(anonymous, application_role):
    def response(url):
        with using_database(url):
            return anonymous.call("GET /health/started")

    role, url = application_role
    assert error_of(response(url)) == (503, "not_ready")
    grant(role)
    assert error_of(response(with_password(url, "wrong"))) == (503, "not_ready")
    assert response(url).json() == {"status": "started"}
    assert response(with_password(url, "wrong")).json() == {"status": "started"}


def test_web_does_not_start_with_a_wrong_redis_password(anonymous, own_redis):
    own_redis.REDIS_URL = with_password(own_redis.REDIS_URL, "wrong")
    assert anonymous.call("GET /health/started").status_code == 503


def test_web_does_not_wait_for_another_threads_check(anonymous):
    with startup._checking:
        assert anonymous.call("GET /health/started").status_code == 503


def test_listen_starts_when_its_servers_accept_it(monkeypatch, own_redis):
    right, seen = own_redis.REDIS_URL, []
    own_redis.REDIS_URL = with_password(right, "wrong")

    def repair(_):
        seen.append(probe.has_started("listen"))
        own_redis.REDIS_URL = right
        startup.liveness.connection.cache_clear()

    monkeypatch.setattr(outages, "time", Mock(monotonic=lambda: 0, sleep=repair))
    probe.touch()
    startup.mark_when_started().join()
    assert (seen, probe.has_started("listen")) == ([False], True)


def test_worker_that_waits_for_its_database_is_alive_but_has_not_started(application_role, settings, tmp_path):
    settings.VERTEX_KEYSTORE = str(tmp_path / "keystore")
    with using_database(with_password(application_role[1], "wrong")), pytest.raises(OperationalError, match="password"):
        worker._prepare()
    assert (probe.works("worker"), probe.has_started("worker")) == (True, False)


def test_command_names_the_setting_that_does_not_work(application_role, own_redis):
    role, url = application_role
    with using_database(url), pytest.raises(CommandError, match="VERTEX_APP_ROLE: permission denied"):
        call_command("check_servers")
    grant(role)
    with using_database(url):
        call_command("check_servers")
    own_redis.REDIS_URL = with_password(own_redis.REDIS_URL, "wrong")
    startup.liveness.connection.cache_clear()
    with pytest.raises(CommandError, match="check REDIS_URL"):
        call_command("check_servers")


def test_process_reaches_its_database_only_if_it_may_use_the_tables(application_role):
    role, url = application_role
    with using_database(url), pytest.raises(ProgrammingError, match="permission denied"):
        contact_checks._ping_database()
    grant(role)
    with using_database(url):
        contact_checks._ping_database()


@pytest.mark.parametrize("part", ["database", "redis"])
def test_anonymous_caller_learns_only_the_failing_part(anonymous, application_role, own_redis, monkeypatch, part):
    monkeypatch.setattr(startup, "log", log := Mock())
    role, url = application_role
    grant(role)
    own_redis.REDIS_URL = with_password(own_redis.REDIS_URL, "wrong")
    with using_database(with_password(url, "wrong") if part == "database" else url):
        response = anonymous.call("GET /health/started")
    assert (error_of(response), response.json()["err_msg"]) == ((503, "not_ready"), f"not started: {part}")
    assert "password" in log.warning.call_args.kwargs["error"]
