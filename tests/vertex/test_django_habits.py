"""Tests that the commands a Django developer types out of habit work, or name the command that does."""

import re
import subprocess
import sys

import pytest
from django.core import checks

from tests.vertex.settings.loading import CHECKOUT, load
from vertex.celery import app
from vertex.command import main


def test_worker_without_options_serves_every_queue():
    assert set(app.amqp.queues.consume_from) == {"sign", "protocol", "life", "webhooks"}


@pytest.mark.parametrize(
    ("line", "advice"), [("test tests.audit", "make test"), ("createsuperuser", "ensure_operators")]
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


def test_make_help_describes_every_public_target():
    printed = subprocess.check_output(["make", "--no-print-directory", "help"], cwd=CHECKOUT, text=True)
    targets = set(re.findall(r"(?m)^([a-z-]+):", (CHECKOUT / "Makefile").read_text()))
    assert targets - {line.split()[0] for line in printed.splitlines()} == {"default", "servers", "test-and-check"}
