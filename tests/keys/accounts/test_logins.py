"""Tests of logins to the console. The event log records them, but attempts to guess passwords can't fill it."""

from collections.abc import Callable
from typing import Any

import pytest
from django.db import OperationalError
from django.test import Client

from audit.models import Event
from audit.services import events as appending
from tests.api import PASSWORD
from tests.audit.logged import refused_calls
from tests.reshare.full_disk import FullDisk
from tests.vertex.test_logs import lines, written
from vertex.metrics import COUNTED

__all__ = ["written"]


@pytest.fixture(autouse=True)
def olga(new_operator: Callable[..., Any]) -> None:
    new_operator("olga", "approver")


def log_in(username: str, password: str = PASSWORD) -> Client:
    browser = Client(raise_request_exception=False)
    browser.post("/console/login/", {"username": username, "password": password, "next": "/console/"})
    return browser


def login_count(result: str) -> float:
    return COUNTED.get_sample_value("vertex_console_logins_total", {"result": result}) or 0.0


def recorded_events(action: str) -> list[tuple[str, dict[str, Any]]]:
    """Return the subject and the data of each event with this action. The request id is left out of the data."""
    events = Event.objects.filter(action=action).order_by("seq").values_list("subject", "data")
    return [(subject, {k: v for k, v in data.items() if k != "request_id"}) for subject, data in events]


def test_login_is_recorded_as_event_log_line_and_metric(written: Any) -> None:
    before = login_count("ok")
    assert log_in("olga").get("/console/").status_code == 200
    assert recorded_events("operator.logged_in") == [("operator:olga", {"address": "127.0.0.1"})]
    assert [line["operator"] for line in lines(written) if line["event"] == "console_login"] == ["olga"]
    assert login_count("ok") == before + 1


def test_failed_login_is_recorded_as_event_log_line_and_metric(written: Any) -> None:
    before = login_count("failed")
    assert log_in("olga", "wrong").get("/console/").status_code == 302
    assert recorded_events("operator.login_failed") == [("operator:olga", {"refused": 1, "address": "127.0.0.1"})]
    [line] = [line for line in lines(written) if line["event"] == "console_login_failed"]
    assert (line["operator"], line["ip"]) == ("olga", "127.0.0.1")
    assert login_count("failed") == before + 1


def test_repeated_failed_logins_are_recorded_as_few_events() -> None:
    for number in range(12):
        log_in("olga", f"guess {number}")
        log_in(f"nobody {number}", "x")
    recorded = [(subject, data["refused"]) for subject, data in recorded_events("operator.login_failed")]
    assert recorded == [("operator:olga", 1), ("unknown", 1)]
    assert refused_calls("operator.login_failed") == 24


def test_login_fails_if_its_event_cannot_be_recorded(monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as failing:
        failing.setattr(appending, "append", FullDisk(lambda fields: True))
        browser = log_in("olga")
        with pytest.raises(OperationalError, match="no space left"):
            Client().login(username="olga", password=PASSWORD)
    assert browser.get("/console/").status_code == 302
