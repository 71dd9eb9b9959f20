"""Tests that the commands a Django developer types out of habit work, or name the command that does."""

import os
import re
import subprocess
import sys
import warnings

import pytest
from django.core import checks
from django.db import ProgrammingError, connection
from whitenoise import WhiteNoise

from tests.vertex.settings.loading import CHECKOUT, REQUIRED, load
from vertex.celery import app
from vertex.command import Commands, main


def test_worker_without_options_serves_every_queue():
    assert set(app.amqp.queues.consume_from) == {"sign", "protocol", "life", "webhooks"}


@pytest.mark.parametrize(
    ("line", "advice"),
    [
        ("test tests.audit", "make test"),
        ("createsuperuser", "manage.py ensure_operators"),
        ("dumpdata audit", "pg_dump"),
        ("loaddata all.json", "pg_restore"),
    ],
)
def test_unused_command_names_its_replacement(monkeypatch, line, advice):
    monkeypatch.setattr(sys, "argv", ["manage.py", *line.split()])
    with pytest.raises(SystemExit, match=advice):
        main()


def test_deployment_check_is_silent_with_production_settings(settings):
    for name, value in load(VERTEX_PUBLIC_URL="https://vertex.example").items():
        if name.startswith(("SECURE_", "SESSION_COOKIE_", "CSRF_")):
            setattr(settings, name, value)
    found = checks.run_checks(tags=[checks.Tags.security], include_deployment_checks=True)
    assert sorted(message.id for message in found) == settings.SILENCED_SYSTEM_CHECKS


def test_help_lists_only_the_commands_that_operators_need():
    commands = Commands(["vertex", "help"])
    assert ("migrate" in commands.main_help_text(), "flush" in commands.main_help_text()) == (True, False)
    assert "flush" in commands.main_help_text(commands_only=True).split()


def test_make_help_describes_every_public_target():
    printed = subprocess.check_output(["make", "--no-print-directory", "help"], cwd=CHECKOUT, text=True)
    targets = set(re.findall(r"(?m)^([a-z-]+):", (CHECKOUT / "Makefile").read_text()))
    assert targets - {line.split()[0] for line in printed.splitlines()} == {"default", "servers", "test-and-check"}


@pytest.mark.long
@pytest.mark.parametrize("command", ["migrate", "ensure_operators"])
def test_unreachable_database_is_reported_in_one_line(command):
    env = REQUIRED | {name: value for name, value in os.environ.items() if name.startswith("PYTHON")}
    env["VERTEX_DOTENV"] = ""
    ended = subprocess.run(
        [sys.executable, "manage.py", command], cwd=CHECKOUT, env=env, capture_output=True, text=True
    )
    line, *more = ended.stderr.splitlines()
    assert not more, ended.stderr
    assert (ended.returncode, "DATABASE_URL" in line, "/nonexistent" in line) == (1, True, True)


@pytest.mark.django_db
@pytest.mark.parametrize(
    ("options", "error", "text"),
    [([], SystemExit, r"\A.*Run `manage.py migrate`.*\Z"), (["--traceback"], ProgrammingError, "does not exist")],
)
def test_database_without_tables_advises_migrate(monkeypatch, options, error, text):
    monkeypatch.setattr("django.setup", lambda: None)
    monkeypatch.setattr("django.db.connections.close_all", lambda: None)
    with connection.cursor() as cursor:
        cursor.execute("SET LOCAL search_path = ''")
    with pytest.raises(error, match=text):
        Commands(["manage.py", "ensure_operators", "--skip-checks", *options]).execute()


@pytest.mark.parametrize("is_configured", [False, True])
def test_missing_static_root_warns_only_if_it_was_configured(tmp_path, is_configured):
    root = str(tmp_path / "staticfiles")
    with warnings.catch_warnings(record=True, action="always") as caught:
        load(**({"VERTEX_STATIC_ROOT": root} if is_configured else {}))
        WhiteNoise(None, root=root)
    assert bool(caught) == is_configured
