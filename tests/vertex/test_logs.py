"""Tests that log lines are JSON and contain no secrets."""

import io
import json
import logging
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import Mock

import pytest
import redis
import structlog
from django.db import OperationalError

from keys.sessions import workload
from tests.api import Api
from vertex import logs
from vertex.requests import bound_request_id


@pytest.fixture
def written() -> Iterator[io.StringIO]:
    """A buffer that receives the log lines of a test, in the format that the settings configure."""
    root = logging.getLogger()
    handlers = (h for h in root.handlers if isinstance(h.formatter, structlog.stdlib.ProcessorFormatter))
    stream = io.StringIO()
    handler = logging.StreamHandler(stream)
    handler.setFormatter(next(handlers).formatter)
    handler.addFilter(logs.OncePerOutage())
    root.addHandler(handler)
    yield stream
    root.removeHandler(handler)


def lines(written: io.StringIO) -> list[dict[str, object]]:
    return [json.loads(line) for line in written.getvalue().splitlines()]


def test_secrets_are_redacted_in_the_log(written: io.StringIO) -> None:
    structlog.get_logger("test").warning("something", token="hunter2", body={"share": "hunter2"}, path="/keys")
    [line] = lines(written)
    assert (line["event"], line["token"], line["body"], line["path"]) == (
        "something",
        "<redacted>",
        "<redacted>",
        "/keys",
    )


def test_messages_of_the_standard_logging_module_have_the_same_format(written: io.StringIO) -> None:
    logging.getLogger("elsewhere").error("with %s", "arguments")
    [line] = lines(written)
    assert (line["event"], line["level"], line["logger"]) == ("with arguments", "error", "elsewhere")


def test_refused_call_is_logged_without_its_token(db: None, written: io.StringIO) -> None:
    Api("hunter2-token").call("GET /keys?api_key=hunter2-query", x_request_id="my-id")
    assert "hunter2" not in written.getvalue()
    [denied] = [line for line in lines(written) if line["event"] == "access_denied"]
    assert (denied["path"], denied["request_id"], denied["level"]) == ("/keys", "my-id", "warning")


def test_only_probes_that_fail_are_logged(db: None, written: io.StringIO) -> None:
    for route in ("GET /health/live", "GET /metrics", "GET /version"):
        Api(None).call(route)
    logged = [line["request"] for line in lines(written) if line["event"] == "request_finished"]
    assert logged == ["GET /metrics", "GET /version"]


@pytest.mark.parametrize(
    ("route", "body", "code", "err_type"),
    [
        ("GET /keys", None, 200, None),
        ("POST /ecdsa/sign", {}, 400, "bad_request_params"),
        ("POST /wallets/ethereum/1", {"id": 1, "method": "eth_chainId"}, 200, None),
        ("POST /wallets/ethereum/1", [{"id": 1, "method": "eth_chainId"}, {"id": 2, "method": "x"}], 200, "not_found"),
    ],
)
def test_request_is_logged_with_its_duration_and_error_type(
    alice: Api, written: io.StringIO, route: str, body: object, code: int, err_type: str | None
) -> None:
    alice.call(route, body)
    [line] = [line for line in lines(written) if line.get("request") == route]
    assert (line["code"], line["err_type"], type(line["seconds"])) == (code, err_type, float)


def test_outage_is_logged_in_one_line_for_each_request_that_it_hits(written, monkeypatch) -> None:
    def fail(logger, error, *ids):
        try:
            raise error
        except Exception:
            with bound_request_id(*ids):
                logger.exception("step_failed")

    away = redis.ConnectionError("connection refused")
    for logger in (logging.getLogger("django.db.backends.base"), structlog.get_logger("test")) * 2:
        for ids in ((), ("one",), ("one", "two")):
            fail(logger, away, *ids)
    monkeypatch.setattr(logs, "OUTAGE_ENDS_AFTER", -1)
    fail(structlog.get_logger("test"), away)
    fail(structlog.get_logger("test"), ValueError("a bug"))
    *outages, bug = lines(written)
    hit = [line.get("request_id") or line.get("request_ids") for line in outages]
    assert hit == [None, "one", ["one", "two"], None]
    assert {(line["event"], line["during"], line["error"], "exception" in line) for line in outages} == {
        ("back_end_unavailable", "step_failed", "ConnectionError: connection refused", False)
    }
    assert (bug["event"], "Traceback" in bug["exception"]) == ("step_failed", True)


def test_lease_heartbeat_logs_an_outage_once(written, monkeypatch) -> None:
    monkeypatch.setattr(workload, "time", Mock(sleep=Mock(side_effect=[*[None] * 7, SystemExit])))
    monkeypatch.setattr(workload, "renew_leases", Mock(side_effect=OperationalError("no server")))
    with ThreadPoolExecutor(1) as thread, pytest.raises(SystemExit):
        thread.submit(workload._beat).result()
    assert [(line["event"], line.get("during")) for line in lines(written)] == [(logs.OUTAGE, "leases_not_renewed")]
