"""Tests of the events' way to a SIEM. `tests/vertices/test_siem.py` kills a real `listen`."""

import json
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from django.core.management import CommandError, call_command
from django.db import OperationalError, connection, transaction
from prometheus_client import REGISTRY

from audit import log, queries, siem
from audit.models import Event, SiemCursor
from audit.services import NotSent, adopt_siem, head_sign, record, segments
from keys import vertex_identity
from node import doctor
from node import siem as sending
from node.siem import Sender
from tests.audit.logged import PEM, append, as_owner, sign
from tests.audit.test_segments import seal_all
from tests.keys.authority import Authority
from tests.keys.notifications.webhooks.receiver import Receiver
from tests.vertices.outside import until
from vertex.postgres.rows import fetch

pytestmark = [pytest.mark.check, pytest.mark.django_db(transaction=True), pytest.mark.usefixtures("events")]
SECRET = "s3cr3t"
ALL = [1, 2, 3, 4, 5]


@pytest.fixture
def receiver(settings: Any) -> Iterator[Receiver]:
    made = Receiver()
    settings.VERTEX_SIEM_URL = f"{made.url}?key={SECRET}"
    settings.VERTEX_SIEM_HEADER = {"authorization": f"Splunk {SECRET}"}
    yield made
    made.close()


def batches(receiver: Receiver) -> list[list[int]]:
    """Return the events' numbers in each post since the last call."""
    requests, receiver.requests = receiver.requests, []
    return [[json.loads(line)["seq"] for line in request.body.splitlines()] for request in requests]


def send_all() -> None:
    sender = Sender()
    for _ in range(10):
        if sender.step() != sending.CATCH_UP:
            return
    pytest.fail("the sender does not come to an end")


def gauges() -> tuple[float | None, float | None]:
    return REGISTRY.get_sample_value("vertex_siem_backlog_events"), REGISTRY.get_sample_value("vertex_siem_lag_seconds")


def faults() -> list[str]:
    return [fault.what for fault in doctor.CHECKS["siem"]()]


def test_post_has_the_exported_lines_with_the_name_of_the_vertex(receiver: Receiver, settings: Any) -> None:
    settings.VERTEX_NAME = "Société A"
    send_all()
    [request] = receiver.requests
    assert request.path == f"/hooks?key={SECRET}"
    assert request.headers["authorization"] == f"Splunk {SECRET}"
    assert request.headers["content-type"] == "application/x-ndjson"
    assert request.body.decode() == "".join(
        f'{line[:-1]},"vertex":"Soci\\u00e9t\\u00e9 A"}}\n' for line in log.export()
    )


def test_header_replaces_the_content_type(receiver: Receiver, settings: Any) -> None:
    settings.VERTEX_SIEM_HEADER = {"content-type": "application/json"}
    send_all()
    assert receiver.requests[0].headers["content-type"] == "application/json"


@pytest.mark.parametrize("status", [200, 201, 202, 204])
def test_new_sender_sends_only_new_events(receiver: Receiver, status: int) -> None:
    receiver.answers = [status]
    send_all()
    send_all()
    append(6)
    send_all()
    assert batches(receiver) == [ALL, [6]]


@pytest.mark.parametrize(
    ("limit", "value", "expected"),
    [("BATCH_EVENTS", 2, [[1, 2], [3, 4], [5]]), ("BATCH_BYTES", 1, [[1], [2], [3], [4], [5]])],
)
def test_backlog_is_sent_in_batches(
    receiver: Receiver, monkeypatch: pytest.MonkeyPatch, limit: str, value: int, expected: list[list[int]]
) -> None:
    monkeypatch.setattr(sending, limit, value)
    send_all()
    assert batches(receiver) == expected


def test_batch_that_is_too_large_is_halved_but_no_event_is_skipped(receiver: Receiver) -> None:
    receiver.answers = [413, 200, 413, 413]
    send_all()
    assert batches(receiver) == [ALL, [1, 2], [3, 4], [3]]
    assert "status 413 (unsent events: 3," in faults()[0]


def _breaks_connection(receiver: Receiver) -> None:
    receiver.server.verify_request = lambda *_: False


FAILURES: dict[str, tuple[int | Callable[[Receiver], None], str]] = {
    "redirect": (307, "status 307"),
    "bad request": (400, "status 400"),
    "wrong token": (401, "status 401"),
    "gone": (410, "status 410"),
    "too many requests": (429, "status 429"),
    "busy": (503, "status 503"),
    "silent": (0, "did not respond"),
    "closed connection": (_breaks_connection, "the connection failed"),
}


@pytest.mark.parametrize(("failure", "reason"), FAILURES.values(), ids=FAILURES)
def test_failure_is_reported_without_secrets_and_loses_no_event(
    receiver: Receiver, caplog: pytest.LogCaptureFixture, failure: int | Callable[[Receiver], None], reason: str
) -> None:
    sender, receiver.redirect_to = Sender(), f"{receiver.url}/elsewhere"
    with pytest.MonkeyPatch.context() as patch:
        if callable(failure):
            failure(receiver)
        else:
            receiver.answers = [failure]
            patch.setattr(sending, "TIMEOUT", sending.TIMEOUT if failure else 0.2)
        sender.step()
    [fault] = faults()
    assert "not accepting events" in fault
    assert reason in fault
    assert gauges()[0] == 5
    assert "siem_failed" in caplog.text
    assert SECRET not in f"{fault} {caplog.text} {list(SiemCursor.objects.values())}"
    assert not any("elsewhere" in request.path for request in receiver.requests)

    working = Receiver()  # a request that has timed out may still reach the first one
    try:
        receiver.server.verify_request = lambda *_: True
        receiver.server.RequestHandlerClass = working.server.RequestHandlerClass
        sender.step()
    finally:
        working.close()
    assert ALL in batches(working)
    assert (faults(), gauges()) == ([], (0, 0))


def test_pause_doubles_up_to_a_limit_and_ends_with_a_success(receiver: Receiver) -> None:
    receiver.answers = [*[503] * 7, 200, 503]
    sender = Sender()
    assert [sender.step() for _ in range(8)] == [1, 2, 4, 8, 16, 30, 30, sending.POLL]
    append(6)
    assert sender.step() == 1


def test_private_authority_must_be_named(receiver: Receiver, settings: Any, tmp_path: Path) -> None:
    company = Authority(tmp_path)
    company.secure(receiver.server)
    settings.VERTEX_SIEM_URL = f"https://{receiver.host}"
    send_all()
    assert "certificate to VERTEX_PRIVATE_CA" in faults()[0]
    settings.VERTEX_PRIVATE_CA = str(company.file)
    send_all()
    assert (batches(receiver), faults()) == ([ALL], [])


def test_batch_is_sent_again_if_the_database_fails_after_the_post(receiver: Receiver) -> None:
    def fail(*_: object) -> None:
        raise OperationalError("the connection is closed")

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(siem, "record_accepted", fail)
        send_all()
    send_all()
    assert batches(receiver) == [ALL, ALL]


def test_event_of_a_slow_transaction_is_not_skipped(receiver: Receiver) -> None:
    recorded, may_commit = threading.Event(), threading.Event()

    def write(subject: str) -> None:
        with transaction.atomic():
            record(action="test.happened", actor="system", subject=subject, data={})
            fetch("SELECT 1")  # the event travels with the next statement
            recorded.set()
            assert subject == "fast" or may_commit.wait(60)
        connection.close()

    with ThreadPoolExecutor() as pool:
        slow = pool.submit(write, "slow")
        assert recorded.wait(60)
        fast = pool.submit(write, "fast")
        waiting = """SELECT FROM pg_stat_activity WHERE wait_event = 'advisory' AND datname = current_database()"""
        until(lambda: fast.done() or bool(fetch(waiting)), True)
        send_all()
        may_commit.set()
        slow.result(), fast.result()
    send_all()
    assert batches(receiver) == [ALL, [6, 7]]


def test_sender_that_was_replaced_does_not_move_the_cursor_back(receiver: Receiver, events: list[Event]) -> None:
    stale = adopt_siem()
    send_all()
    siem.record_accepted(stale, events[1].entry)
    siem.record_failure(stale, "status 503")
    assert (siem.sent_until(), faults()) == (5, [])


def test_restored_database_sends_its_new_events_under_used_numbers(receiver: Receiver) -> None:
    send_all()
    saved = SiemCursor.objects.get()
    append(6)
    send_all()
    as_owner("DELETE FROM audit_event WHERE seq > 5")
    saved.save()
    append(60)
    send_all()
    lost, new = (json.loads(request.body) for request in receiver.requests[1:])
    assert (lost["seq"], new["seq"], new["subject"]) == (6, 6, "thing 60")
    assert lost["hash"] != new["hash"]


@pytest.mark.parametrize("added", [1, 3], ids=["shorter than before", "longer than before"])
def test_log_that_was_cut_is_sent_again(receiver: Receiver, added: int) -> None:
    send_all()
    as_owner("DELETE FROM audit_event WHERE seq > 3")
    for number in range(added):
        append(number)
    assert gauges()[0] == 3 + added
    send_all()
    send_all()
    assert batches(receiver) == [ALL, list(range(1, 4 + added))]


def test_new_url_gets_all_events_but_a_new_password_does_not(receiver: Receiver, settings: Any) -> None:
    send_all()
    settings.VERTEX_SIEM_URL = settings.VERTEX_SIEM_URL.replace("://", "://user:new@")
    settings.VERTEX_SIEM_HEADER = {}
    send_all()
    assert batches(receiver) == [ALL]
    settings.VERTEX_SIEM_URL = f"{receiver.url}/other"
    assert gauges()[0] == 5
    send_all()
    assert batches(receiver) == [[*ALL, 6]]
    assert Event.objects.get(action="siem.removed").data == {"sent_until": 5, "replaced": True}


def test_new_siem_begins_after_the_sealed_events(receiver: Receiver, settings: Any, tmp_path: Path) -> None:
    settings.VERTEX_SIEM_URL = ""
    head_sign(vertex="a", sign=sign)
    seal_all(tmp_path)
    settings.VERTEX_SIEM_URL = receiver.url
    assert gauges()[0] == 1
    send_all()
    assert batches(receiver) == [[6]]


@pytest.mark.parametrize("knows_url", [True, False], ids=["before listen has started", "without the settings"])
def test_unsent_events_are_not_sealed(
    receiver: Receiver, settings: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, knows_url: bool
) -> None:
    monkeypatch.setattr(vertex_identity, "public_pem", PEM.decode)
    head_sign(vertex="a", sign=sign)
    url = settings.VERTEX_SIEM_URL
    if not knows_url:
        adopt_siem()
        settings.VERTEX_SIEM_URL = ""
    with pytest.raises(CommandError, match=r"nothing was deleted, .* event 5, .* SIEM .* after 0"):
        call_command("audit_seal", str(tmp_path), keep_days=0)
    assert (Event.objects.count(), list(tmp_path.iterdir())) == (5, [])

    settings.VERTEX_SIEM_URL = url
    send_all()
    call_command("audit_seal", str(tmp_path), keep_days=0)
    send_all()
    assert (Event.objects.get().action, batches(receiver)) == ("audit.sealed", [ALL, [6]])


def test_file_of_an_interrupted_sealing_deletes_no_unsent_events(receiver: Receiver, tmp_path: Path) -> None:
    head_sign(vertex="a", sign=sign)
    segments._write(tmp_path / "audit-000000000001-000000000005.jsonl", 5)
    with pytest.raises(NotSent):
        seal_all(tmp_path)
    assert Event.objects.count() == 5


def test_old_event_shows_in_lag_and_doctor_without_the_settings(
    receiver: Receiver, settings: Any, events: list[Event], monkeypatch: pytest.MonkeyPatch
) -> None:
    siem.record_accepted(adopt_siem(), events[1].entry)
    settings.VERTEX_SIEM_URL = ""
    monkeypatch.setattr(queries, "now", lambda: events[2].time + timedelta(seconds=60))
    assert (gauges(), faults()) == ((3, 60), [])
    monkeypatch.setattr(queries, "now", lambda: events[2].time + timedelta(seconds=61))
    assert faults() == ["the SIEM is behind (unsent events: 3, the oldest from 61 s ago)"]


def test_listen_without_a_siem_forgets_the_earlier_one(
    receiver: Receiver, settings: Any, caplog: pytest.LogCaptureFixture
) -> None:
    adopt_siem()
    settings.VERTEX_SIEM_URL = ""
    sending.feed_siem(threading.Event())
    assert (gauges(), faults(), siem.sent_until(), receiver.requests) == ((None, None), [], None, [])
    assert "siem_removed" in caplog.text
    sending.feed_siem(threading.Event())
    assert Event.objects.get(action="siem.removed").data == {"sent_until": 0, "replaced": False}
