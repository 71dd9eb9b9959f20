"""Fixtures of the tests of the package `keys`."""

import socket
import threading
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

import pytest

from tests.api import worker
from tests.keys.notifications.webhooks.receiver import Receiver
from tests.keys.policed import key
from tests.keys.policies.messages import wallet
from tests.keys.session_runs import parties, share
from tests.keystore.conftest import provider, store, tokens, vault

__all__ = ["key", "parties", "provider", "share", "store", "tokens", "vault", "wallet", "worker"]


@pytest.fixture
def receiver(settings: Any) -> Iterator[Receiver]:
    made = Receiver()
    settings.VERTEX_WEBHOOK_HOSTS = [made.host]
    yield made
    made.close()


@dataclass
class NameServer:
    """A DNS server that gives no answer for names under `.test` until the test ends."""

    requested_names: list[str] = field(default_factory=list)
    test_ended: threading.Event = field(default_factory=threading.Event)
    look_up_ended: threading.Event = field(default_factory=threading.Event)


@pytest.fixture
def name_server(monkeypatch: pytest.MonkeyPatch) -> Iterator[NameServer]:
    server, getaddrinfo = NameServer(), socket.getaddrinfo

    def look_up(host: Any, *rest: Any, **named: Any) -> Any:
        name = host.decode() if isinstance(host, bytes) else str(host)
        if not name.endswith(".test"):
            return getaddrinfo(host, *rest, **named)
        server.requested_names.append(name)
        server.test_ended.wait(20)
        server.look_up_ended.set()
        raise socket.gaierror("no answer")

    monkeypatch.setattr(socket, "getaddrinfo", look_up)
    yield server
    server.test_ended.set()
