"""Tests of a worker's connection to its message broker, which is Redis."""

from unittest.mock import Mock

import pytest
import redis
from kombu import Queue
from kombu.exceptions import OperationalError

from cluster.ports import reserve_port
from tests.vertex.servers import valkey
from vertex.celery import Yielding, app


def test_worker_tries_every_two_seconds_to_reach_its_broker_and_logs_that_once(monkeypatch: pytest.MonkeyPatch) -> None:
    slept: list[float] = []
    monkeypatch.setattr("kombu.utils.functional.sleep", slept.append)
    logged: list[float] = []
    with pytest.raises(OperationalError, match="refused"):
        app.connection(f"redis://127.0.0.1:{reserve_port()}/0").ensure_connection(
            lambda error, pause: logged.append(pause), 8
        )
    assert (sum(slept), logged) == (2 * 8, [2])


def test_lost_connection_that_holds_a_task_is_closed_without_using_it(caplog: pytest.LogCaptureFixture) -> None:
    with valkey() as port:
        connection, held = app.connection(f"redis://127.0.0.1:{port}/0"), []
        app.send_task("task", queue="life", connection=connection)
        app.amqp.TaskConsumer(connection, [Queue("life")], on_message=held.append).consume()
        connection.drain_events(timeout=30)
        with pytest.raises(TimeoutError):
            connection.drain_events(timeout=0.01)  # leaves a request for the next task open
        with redis.Redis("127.0.0.1", port) as server:
            assert (len(held), server.keys("*unacked*")) == (1, [])
            server.config_set("maxclients", 1)
            server.client_kill_filter(_type="normal")
            connection.collect()  # Celery makes these two calls after the loss
            connection.close()
    assert caplog.messages == []


def test_worker_that_yields_a_queue_leaves_its_tasks_there_until_it_resumes(monkeypatch: pytest.MonkeyPatch) -> None:
    with valkey() as port, app.connection(f"redis://127.0.0.1:{port}/0") as connection:
        held = []
        worker = Mock(app=app, task_consumer=app.amqp.TaskConsumer(connection, on_message=held.append))
        worker.task_consumer.consume()
        for queue in ("life", "protocol"):
            app.send_task("task", queue=queue, connection=connection)
        for yielded, expected in ({"life"}, ["protocol"]), (set(), ["protocol", "life"]):
            monkeypatch.setattr("vertex.contacts.yields", yielded.__contains__)
            Yielding(worker)._update(worker)
            connection.drain_events(timeout=30)
            assert [message.delivery_info["routing_key"] for message in held] == expected
