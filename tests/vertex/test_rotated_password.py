"""Tests that a running process follows a password rotation in `DATABASE_URL_FILE`."""

from contextlib import closing
from unittest.mock import Mock

import pytest
from django.conf import settings
from django.db import OperationalError, connections

from keys.sessions import workload
from tests.vertex.servers import application_role, using_database, with_password
from vertex import queries
from vertex.locks import ProcessLock
from vertex.outages import cause_of_outage
from vertex.postgres import watch

__all__ = ["application_role"]


@pytest.fixture
def file(tmp_path, monkeypatch):
    monkeypatch.setenv("DATABASE_URL_FILE", str(tmp_path / "url"))
    return tmp_path / "url"


@pytest.fixture
def rotate(application_role, file):
    """A function that changes the password of the role with which this thread connects."""
    (role, url), owner = application_role, connections["default"]
    file.write_text(url)
    with using_database(url) as database, pytest.MonkeyPatch.context() as patch:
        patch.setitem(settings.DATABASES, "default", database.settings_dict)
        yield lambda password: owner.cursor().execute(f"ALTER ROLE {role} PASSWORD '{password}'")


@pytest.mark.parametrize("connect", [queries.ping, lambda: ProcessLock(1).close()], ids=["pool", "lock"])
def test_new_password_is_used_after_a_refusal_and_then_kept(rotate, file, connect):
    rotate("new")
    file.write_text(with_password(file.read_text(), "new"))
    connect()
    file.unlink()
    with closing(ProcessLock(1)) as lock:
        assert lock.try_take()


def test_watch_for_silent_connections_logs_in_with_the_new_password(rotate, file):
    with closing(ProcessLock(1)) as lock:
        server = lock._connection._watch.server
        rotate("new")
        file.write_text(with_password(file.read_text(), "new"))
        with closing(watch.connect_briefly(server)) as connection:
            assert connection.info.password == "new"


def test_heartbeat_keeps_the_new_password(rotate, file, monkeypatch):
    rotate("new")
    file.write_text(with_password(file.read_text(), "new"))
    renewals = []

    def renew():
        queries.ping()
        file.unlink(missing_ok=True)
        renewals.append("done")

    monkeypatch.setattr(workload, "time", Mock(sleep=Mock(side_effect=[None, None, SystemExit])))
    monkeypatch.setattr(workload, "renew_leases", renew)
    with pytest.raises(SystemExit):
        workload._beat()
    assert renewals == ["done", "done"]


def test_wrong_password_in_the_file_does_not_replace_one_that_works(rotate, file):
    file.write_text(with_password(file.read_text(), "wrong"))
    queries.ping()


CONTENTS = {
    "unchanged": lambda url: url,
    "also wrong": lambda url: with_password(url, "wrong"),
    "another database": lambda url: with_password(url, "new") + "_other",
    "no URL": lambda url: "new",
    "empty": lambda url: "",
}


@pytest.mark.parametrize("content", CONTENTS.values(), ids=CONTENTS)
def test_refused_password_is_named_if_the_file_does_not_help(rotate, file, content):
    known = settings.DATABASES["default"]["PASSWORD"]
    rotate("new")
    file.write_text(content(file.read_text()))
    with pytest.raises(OperationalError) as raised:
        queries.ping()
    assert cause_of_outage(raised.value) == "this vertex's database has refused its password"
    assert settings.DATABASES["default"]["PASSWORD"] == known
