"""Tests of the gauges at /metrics."""

import math
import ssl
import uuid
from contextlib import ExitStack
from datetime import timedelta
from socketserver import BaseRequestHandler, TCPServer
from threading import Thread
from unittest.mock import Mock

import pytest
import redis
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from django.db import OperationalError
from django.utils import timezone

from audit.models import Decision, Deletion
from keys.models import Operation
from keys.sessions import signature_queue
from keystore.base import KeyGone, KeystoreUnavailable, LoginRefused
from node import health, queries
from tests.api import Api
from tests.console.cases import new_key, payment
from tests.scraped import Scraped
from vertex import liveness
from vertex.celery import app

pytestmark = pytest.mark.long

HOUR, DAY = 3_600, 86_400


@pytest.fixture
def scrape(db, settings, monkeypatch):
    settings.VERTEX_METRICS_TOKEN = "scraper"
    monkeypatch.setattr(health, "CHECKS", dict.fromkeys(health.CHECKS, lambda: True))

    def read():
        monkeypatch.setattr(health, "readiness", health.Readiness())
        answer = Api("Bearer scraper").call("GET /metrics")
        assert answer.status_code == 200
        return Scraped(answer.content.decode())

    return read


def ago(hours):
    return timezone.now() - timedelta(hours=hours)


def certificate(file, days):
    """Write a certificate that expires in so many days. Return the file of its key."""
    key, name = ec.generate_private_key(ec.SECP256R1()), x509.Name.from_rfc4514_string("CN=test")
    made = x509.CertificateBuilder(name, name, key.public_key(), 1, ago(2_400), ago(-24 * days))
    pem = serialization.Encoding.PEM
    file.write_bytes(made.sign(key, hashes.SHA256()).public_bytes(pem))
    private = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    file.with_suffix(".key").write_bytes(private)
    return file.with_suffix(".key")


def test_idle_vertex_reports_zeros(scrape):
    found = scrape()
    for name in ("stopped", "waiting_calls", "oldest_decision_seconds", "oldest_deletion_seconds", "scrape_errors"):
        assert found(f"vertex_{name}") == 0
    assert found("vertex_open_reshares", state="voting") == found("vertex_open_sessions", kind="sign") == 0
    assert found("vertex_peer_missing_total", peer="(other)") is not None
    assert found("vertex_backup_age_seconds") is None


def test_only_calls_without_a_result_wait(scrape):
    Operation.objects.create(caller="a", action="ecdsa.sign", deadline=ago(-1))
    Operation.objects.create(caller="a", action="x", deadline=ago(-1), state="done", status=200, finished_at=ago(0))
    assert scrape()("vertex_waiting_calls") == 1


def test_oldest_open_decision_is_reported(scrape):
    for hours, state in ((1, "proposed"), (3, "proposed"), (9, "expired")):
        made = Decision.objects.create(kind="start", subject=hours, state=state, statement={}, statement_hash=b"")
        Decision.objects.filter(pk=made.pk).update(created_at=ago(hours))
    found = scrape()
    assert (found("vertex_waiting_decisions"), found("vertex_oldest_decision_seconds") // HOUR) == (2, 3)


def test_unmined_payments_are_counted_by_chain_and_state(scrape, settings):
    settings.VERTEX_ETHEREUM_NODES, key = dict.fromkeys((1, 10), ""), new_key()
    for nonce, fields in enumerate(({"began_at": ago(9), "used_at": ago(8)}, {"began_at": ago(2)}, {}, {})):
        last = payment(key, nonce=nonce, **fields)
    payment(key, nonce=last.nonce, original=last.id)
    payment(key, chain=137)
    found, states = scrape(), ("pending", "stuck", "blocked")
    for chain, counts, hours in (("1", [0, 1, 2], 2), ("10", [0, 0, 0], 0), ("137", [1, 0, 0], 0)):
        assert [found("vertex_unmined_payments", chain=chain, state=state) for state in states] == counts
        assert found("vertex_oldest_payment_seconds", chain=chain) // HOUR == hours


def test_only_own_shares_that_can_be_deleted_are_pending(scrape):
    for number, fields in enumerate(
        (
            {"ready_at": ago(2)},
            {"ready_at": ago(5), "state": "confirmed", "confirmed_at": ago(1)},
            {},
            {"ready_at": ago(9), "own": False},
            {"ready_at": ago(9), "state": "erased", "erased_at": ago(1)},
            {"ready_at": ago(9), "state": "aborted", "aborted_at": ago(1)},
        )
    ):
        Deletion.objects.create(attempt=number, key_id=uuid.uuid4(), statement={}, **{"own": True} | fields)
    found = scrape()
    assert (found("vertex_pending_deletions"), found("vertex_oldest_deletion_seconds") // HOUR) == (2, 5)


def test_queues_count_tasks_and_signatures(scrape, settings):
    prefix = settings.CELERY_BROKER_TRANSPORT_OPTIONS["global_keyprefix"]
    lists = (f"{prefix}sign", f"{prefix}protocol", signature_queue._list())
    liveness.connection().delete(*lists)
    with app.connection_for_write() as broker:
        for queue in ("sign", "protocol"):
            broker.SimpleQueue(queue).put({})
    liveness.connection().rpush(lists[2], uuid.uuid4().bytes)
    found = scrape()
    liveness.connection().delete(*lists)
    assert [found("vertex_queue_length", queue=queue) for queue in ("sign", "protocol")] == [2, 1]


def test_backup_has_the_age_of_the_newest_copy(scrape, monkeypatch):
    monkeypatch.setattr(queries, "report_of_copies", lambda: f"copy={ago(50):%Y%m%dT%H%M%SZ} attempt=failed")
    assert scrape()("vertex_backup_age_seconds") // HOUR == 50
    monkeypatch.setattr(queries, "report_of_copies", lambda: "copy= attempt=ok")
    assert scrape()("vertex_backup_age_seconds") == math.inf


def test_renewed_certificate_is_noticed_and_a_broken_file_is_an_error(scrape, settings, tmp_path):
    settings.VERTEX_CERTIFICATE = str(file := tmp_path / "own.pem")
    for days in (3, 90):
        certificate(file, days)
        assert round(scrape()("vertex_certificate_expiry_seconds", certificate="own") / DAY) == days
    file.write_text("something else")
    found = scrape()
    assert (found("vertex_scrape_errors"), found("vertex_stopped")) == (1, 0)


def test_each_relays_certificate_is_reported_even_if_it_has_expired(scrape, settings, tmp_path):
    hosts = []
    with ExitStack() as stack:
        for days in (-2, 9):
            context, file = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), tmp_path / f"{days}.pem"
            context.load_cert_chain(file, certificate(file, days))
            server = stack.enter_context(TCPServer(("127.0.0.1", 0), BaseRequestHandler))
            server.socket = context.wrap_socket(server.socket, server_side=True)
            Thread(target=server.serve_forever, args=[0.01]).start()
            stack.callback(server.shutdown)
            hosts.append(f"127.0.0.1:{server.server_address[1]}")
        settings.VERTEX_RELAY_URL, settings.VERTEX_RELAY_ALLOWED = f"https://{hosts[0]}", {hosts[1]: "key"}
        found = scrape()
    left = [found("vertex_certificate_expiry_seconds", certificate=name) for name in ("relay", f"relay {hosts[1]}")]
    assert [round(seconds / DAY) for seconds in left] == [-2, 9]


def test_only_errors_of_the_keystore_itself_are_counted(scrape):
    before = scrape()("vertex_keystore_errors_total")
    for error in (KeystoreUnavailable, LoginRefused, KeyGone):
        error("a reason")
    assert scrape()("vertex_keystore_errors_total") == before + 2


@pytest.mark.parametrize(
    ("check", "error", "absent", "present"),
    [
        ("database", OperationalError, "vertex_stopped", "vertex_access_denied_total"),
        ("redis", redis.ConnectionError, "vertex_access_denied_total", "vertex_stopped"),
    ],
)
def test_scrape_goes_on_without_a_server(scrape, check, error, absent, present):
    health.CHECKS[check] = Mock(side_effect=error)
    found = scrape()
    assert (found("vertex_ready", check=check), found("vertex_ready", check="relay")) == (0, 1)
    assert found(absent) is None
    assert found(present) is not None
