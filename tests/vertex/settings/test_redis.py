"""Tests that Celery makes the same connection to Redis as the vertex's own client, against listeners on loopback."""

import socket
import ssl
import threading
from contextlib import contextmanager, suppress

import kombu
import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from deploy.credentials import self_signed
from tests.vertex.settings.loading import load


@contextmanager
def listening(listener, tls=None):
    """Yield a list of the first bytes of each connection to a socket. Nothing is answered."""
    received = []

    def serve():
        with suppress(OSError):
            while True:
                plain, _ = listener.accept()
                with suppress(OSError), tls.wrap_socket(plain, server_side=True) if tls else plain as connection:
                    received.append(connection.recv(4096))

    thread = threading.Thread(target=serve)
    thread.start()
    with listener:
        try:
            yield received
        finally:
            listener.shutdown(socket.SHUT_RDWR)
            thread.join()


def password_arrives(url, received):
    """Return whether the password reaches the listener, from the vertex's own client and from Celery."""
    loaded = load(REDIS_URL=url)

    def own():
        with redis.Redis.from_url(loaded["REDIS_URL"], retry=Retry(NoBackoff(), 0)) as client:
            client.ping()

    def celery():
        with kombu.Connection(loaded["CELERY_BROKER_URL"]) as connection:
            connection.transport.create_channel(connection.transport)

    arrived = []
    for connect in (own, celery):
        received.clear()
        with pytest.raises(redis.ConnectionError):
            connect()
        arrived.append(b"pass;word" in b"".join(received))
    return arrived


@pytest.mark.parametrize(
    ("host", "query", "is_trusted"),
    [
        ("127.0.0.1", "", False),
        ("127.0.0.1", "?ssl_check_hostname=true", False),
        ("127.0.0.1", "?ssl_ca_certs={}", True),
        ("other.test", "?ssl_ca_certs={}", False),
        ("127.0.0.1", "?ssl_cert_reqs=none", True),
    ],
)
def test_password_goes_only_to_a_trusted_certificate(tmp_path, host, query, is_trusted):
    (tmp_path / "pem").write_text("".join(self_signed(host, 1)))
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "pem")
    listener = socket.create_server(("127.0.0.1", 0))
    url = f"rediss://:pass%3Bword@127.0.0.1:{listener.getsockname()[1]}/0{query.format(tmp_path / 'pem')}"
    with listening(listener, tls) as received:
        assert password_arrives(url, received) == [is_trusted] * 2


@pytest.mark.parametrize("url", ["unix://:pass;word@{}?db=1", "redis+socket://:pass;word@{}?virtual_host=1"])
def test_both_spellings_of_a_unix_socket_work_for_both_clients(tmp_path_factory, url):
    path = str(tmp_path_factory.mktemp("s") / "r")
    with listening(socket.create_server(path, family=socket.AF_UNIX)) as received:
        assert password_arrives(url.format(path), received) == [True, True]
