"""Tests of all clients of a real Valkey that goes silent, becomes a replica, forbids commands or needs TLS."""

import asyncio
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import redis
from celery import Celery
from django.conf import settings

from cluster.ports import reserve_port
from deploy.credentials import self_signed
from node import doctor, health
from relay import wakes
from relay.asgi import Service
from relay.settings import Settings
from tests.faults.wire import Wire
from tests.vertex.servers import demote, own_redis, valkey
from tests.vertex.settings.loading import load
from vertex import back_ends, liveness, redis_commands
from vertex.celery import Broker
from vertex.outages import is_backend_down

pytestmark = pytest.mark.long

__all__ = ["own_redis"]


@pytest.fixture
def port() -> Iterator[int]:
    with valkey() as made:
        yield made


@pytest.fixture
def wire(port: int, own_redis: Any) -> Iterator[Wire]:
    with Wire(("127.0.0.1", port)) as made:
        own_redis.REDIS_URL = f"redis://127.0.0.1:{made.port}/0"
        yield made


def publisher() -> Callable[[], object]:
    """Return a function that sends a task with the settings of the vertex. Its time-outs are ten times as short."""
    options = {
        name: value and value / 10 if name.endswith("timeout") else value
        for name, value in settings.CELERY_BROKER_TRANSPORT_OPTIONS.items()
    }
    url = back_ends.broker_url(settings.REDIS_URL)
    app = Celery(amqp=Broker, broker=url, set_as_current=False, fixups=[])
    app.conf.update(broker_transport_options=options, broker_connection_timeout=0.1, task_ignore_result=True)
    app.conf.broker_transport = back_ends.broker_transport(settings.REDIS_URL)
    return lambda: app.send_task("test", queue="life")


def queued(port: int) -> int:
    with redis.Redis("127.0.0.1", port, protocol=2) as client:
        return client.llen(f"{settings.VERTEX_NAME}:life")


CLIENTS: dict[str, Callable[[], Callable[[], object]]] = {
    "Celery": publisher,
    "commands": lambda: lambda: redis_commands.send(("RPUSH", f"{settings.VERTEX_NAME}:life", 1)),
    "client": lambda: lambda: liveness.connection().rpush(f"{settings.VERTEX_NAME}:life", 1),
    "transaction": lambda: lambda: liveness.connection().pipeline().rpush(f"{settings.VERTEX_NAME}:life", 1).execute(),
}


def test_task_is_sent_on_a_new_connection_if_the_old_one_is_silent(wire: Wire, port: int) -> None:
    send = publisher()
    send()
    wire.silence()
    send()
    assert queued(port) >= 2


def test_sending_a_task_fails_as_an_outage_while_all_connections_are_silent(
    wire: Wire, port: int, monkeypatch: Any
) -> None:
    monkeypatch.setattr("kombu.utils.functional.sleep", lambda seconds: None)
    send = publisher()
    wire.silences_new = True
    with pytest.raises(Exception, match="Timeout") as raised:
        send()
    assert is_backend_down(raised.value)
    wire.silences_new = False
    send()
    assert queued(port) >= 1


def test_one_time_out_replaces_all_unused_connections(wire: Wire) -> None:
    pool = redis_commands._pool(settings.REDIS_URL, 0.3)
    idle = [pool.get_connection() for _ in range(3)]
    for connection in idle:
        pool.release(connection)
    wire.silence()
    with pytest.raises(redis.TimeoutError):
        redis_commands.send(("PING",), timeout=0.3)
    assert [each._sock for each in idle] == [None] * 3


@pytest.mark.parametrize("client", CLIENTS.values(), ids=CLIENTS)
def test_client_leaves_a_replica_for_the_new_primary(wire: Wire, port: int, client: Any) -> None:
    send = client()
    send()
    with valkey() as primary:
        demote(port)
        wire.target = ("127.0.0.1", primary)
        send()
        assert queued(primary) == 1


def test_probe_and_doctor_report_a_replica_until_it_is_promoted(wire: Wire, port: int) -> None:
    demote(port)
    assert "ReadOnlyError" in health._failure("redis", health.CHECKS["redis"])[1]
    assert [fault.what for fault in doctor.CHECKS["redis"]()] == ["Redis is a read-only replica"]
    liveness.connection().replicaof("NO", "ONE")
    assert health._failure("redis", health.CHECKS["redis"]) is None
    assert list(doctor.CHECKS["redis"]()) == []


def test_probe_and_doctor_report_a_full_redis_and_blame_no_process(wire: Wire, monkeypatch: Any) -> None:
    monkeypatch.setattr(doctor, "CHECKS", {name: doctor.CHECKS[name] for name in ("redis", "processes")})
    liveness.connection().config_set("maxmemory", 1)
    assert "OutOfMemoryError" in health._failure("redis", health.CHECKS["redis"])[1]
    found = {name: fault.what for name, fault in doctor.faults()}
    assert (found["redis"], found["processes"]) == ("Redis is full", "not checked (OutOfMemoryError)")
    liveness.connection().config_set("maxmemory", 0)
    assert health._failure("redis", health.CHECKS["redis"]) is None
    assert liveness.connection().keys() == []


@pytest.mark.parametrize("slots", [range(16_384), range(0)], ids=["one shard", "another shard's keys"])
def test_doctor_reports_cluster_mode(own_redis: Any, slots: range) -> None:
    with valkey("cluster-enabled yes", f"cluster-port {reserve_port()}") as port:
        own_redis.REDIS_URL = f"redis://127.0.0.1:{port}/0"
        if slots:
            liveness.connection().execute_command("CLUSTER ADDSLOTS", *slots)
        [fault] = doctor.CHECKS["redis"]()
    assert ("cluster mode" in fault.what, "NoCluster" in fault.mend) == (True, True)


NO_CONFIG, EVICTS = 'rename-command CONFIG ""', "maxmemory-policy allkeys-lru"
RESTRICTIONS = {
    "renamed CONFIG": ([NO_CONFIG], []),
    "forbidden CONFIG": (["user default on nopass ~* &* +@all -config"], []),
    "eviction without CONFIG": ([NO_CONFIG, EVICTS], ["set maxmemory-policy noeviction"]),
    "eviction without INFO": (['rename-command INFO ""', EVICTS], ["set maxmemory-policy noeviction"]),
    "neither": (["user default on nopass ~* &* +@all -@dangerous"], ["allow this user to run INFO (ACL rule +info)"]),
}


@pytest.mark.parametrize(("lines", "mends"), RESTRICTIONS.values(), ids=RESTRICTIONS)
def test_doctor_checks_a_redis_that_forbids_commands(own_redis: Any, lines: list[str], mends: list[str]) -> None:
    with valkey(*lines) as port:
        own_redis.REDIS_URL = f"redis://127.0.0.1:{port}/0"
        assert [fault.mend for fault in doctor.CHECKS["redis"]()] == mends


@pytest.mark.parametrize(
    ("host", "query", "is_trusted"),
    [("127.0.0.1", "", False), ("other.test", "&ssl_ca_certs={}", False), ("127.0.0.1", "&ssl_ca_certs={}", True)],
    ids=["unknown authority", "another host's certificate", "own authority"],
)
@pytest.mark.parametrize("protocol", [2, 3])
def test_all_clients_verify_the_certificate(
    own_redis: Any, tmp_path: Path, monkeypatch: Any, host: str, query: str, is_trusted: bool, protocol: int
) -> None:
    monkeypatch.setitem(settings.CELERY_BROKER_TRANSPORT_OPTIONS, "max_retries", 0)
    monkeypatch.setitem(settings.CELERY_BROKER_TRANSPORT_OPTIONS, "socket_connect_timeout", 50)
    monkeypatch.setitem(settings.CELERY_BROKER_TRANSPORT_OPTIONS, "socket_timeout", 50)
    pem, tls = tmp_path / "pem", reserve_port()
    pem.write_text("".join(self_signed(host, 1)))
    with valkey(f"tls-port {tls}", f"tls-cert-file {pem}", f"tls-key-file {pem}", "tls-auth-clients no") as port:
        own_redis.REDIS_URL = load(REDIS_URL=f"rediss://127.0.0.1:{tls}/0?protocol={protocol}{query.format(pem)}")[
            "REDIS_URL"
        ]
        for client in CLIENTS.values():
            if is_trusted:
                client()()
            else:
                with pytest.raises(Exception, match="CERTIFICATE_VERIFY_FAILED"):
                    client()()
        assert queued(port) == is_trusted * len(CLIENTS)


@pytest.mark.parametrize("url", ["unix://{}?db=0", "redis+socket://{}?virtual_host=0"])
def test_all_clients_use_a_unix_socket(own_redis: Any, tmp_path_factory: pytest.TempPathFactory, url: str) -> None:
    path = tmp_path_factory.mktemp("s") / "r"
    with valkey(f"unixsocket {path}") as port:
        own_redis.REDIS_URL = load(REDIS_URL=url.format(path))["REDIS_URL"]
        for client in CLIENTS.values():
            client()()
        assert queued(port) == len(CLIENTS)


def relay_service() -> Service:
    return Service(Settings.from_env({"RELAY_REDIS_URL": settings.REDIS_URL, "RELAY_API_KEYS": "k" * 48}))


@pytest.mark.parametrize("url", ["redis://127.0.0.1:{port}/0?protocol=2", "unix://{path}?protocol=2"])
def test_all_clients_work_without_hello(own_redis: Any, tmp_path_factory: pytest.TempPathFactory, url: str) -> None:
    async def relays_fault() -> str:
        service = relay_service()
        async with service.running(), asyncio.timeout(20):
            await service.wakes.subscribed.wait()
            return await service.fault()

    path = tmp_path_factory.mktemp("s") / "r"
    with valkey('rename-command HELLO ""', f"unixsocket {path}") as port:
        own_redis.REDIS_URL = load(REDIS_URL=url.format(port=port, path=path))["REDIS_URL"]
        for client in CLIENTS.values():
            client()()
        assert queued(port) == len(CLIENTS)
        assert asyncio.run(relays_fault()) == ""


def test_relay_is_not_ready_on_a_replica_and_finds_the_new_primary(wire: Wire, port: int) -> None:
    async def run(primary: int) -> list[str]:
        service = relay_service()
        async with service.running(), asyncio.timeout(20):
            await service.wakes.subscribed.wait()
            faults = [await service.fault()]
            demote(port)
            faults.append(await service.fault())
            wire.target = ("127.0.0.1", primary)
            return [*faults, await service.fault()]

    with valkey() as primary:
        assert asyncio.run(run(primary)) == ["", "Redis is rejecting writes", ""]


def test_relay_keeps_a_quiet_subscription_and_replaces_a_silent_one(wire: Wire, port: int, monkeypatch: Any) -> None:
    monkeypatch.setattr(wakes, "QUIET", 0.2)

    async def run() -> int:
        service = relay_service()
        async with service.running(), asyncio.timeout(20):
            await service.wakes.subscribed.wait()
            with redis.Redis("127.0.0.1", port) as client:
                while client.info("commandstats").get("cmdstat_ping", {"calls": 0})["calls"] < 2:
                    await asyncio.sleep(0.02)
            subscriptions = service.wakes.changes
            wire.silence()
            while service.wakes.changes == subscriptions:
                await asyncio.sleep(0.02)
            return subscriptions

    assert asyncio.run(run()) == 1
