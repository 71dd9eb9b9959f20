"""The Celery application, which the workers run, and the one way to send them a task.

The `sign` queue handles signatures, rule servers and all messages from peers, so new keys and quorum changes need it
too. `protocol` runs the other protocols, whose tasks report success to Celery even when the protocol fails. `life` runs
everything else, including `webhooks` (with mail and chat) if that queue has no worker. A Celery monitor needs workers
started with `--task-events`, and the `global_keyprefix` transport option set to `VERTEX_NAME` plus a colon.

Redis keeps no unacknowledged tasks, because the sweep resends lost ones. A worker therefore writes nothing to take a
task, and can drain a full Redis.
"""

import logging
import os
import time
from collections.abc import Callable
from contextlib import suppress
from queue import Empty
from typing import Any, Generic, Protocol, TypedDict, TypeVarTuple, Unpack

import kombu
from celery import Celery, bootsteps
from celery.app.amqp import AMQP
from celery.signals import after_setup_logger
from celery.worker import consumer
from django.conf import settings
from django.db import transaction
from kombu.transport import redis as kombu_redis

from vertex import celery_command, contacts, shutdown

celery_command.prepare()
os.environ.setdefault("DJANGO_SETTINGS_MODULE", "vertex.settings")
os.environ.setdefault("CELERY_SKIP_CHECKS", "1")  # Django's checks would import every view and page

RECONNECT_AFTER = 1.0  # seconds
Args = TypeVarTuple("Args")


class Resp2Channel(kombu_redis.Channel):
    """A channel that uses RESP2, for which Kombu has no option. RESP3 needs `HELLO`, which some proxies lack."""

    def _connparams(self, asynchronous: bool = False) -> dict[str, Any]:
        return {**super()._connparams(asynchronous), "protocol": 2}  # type: ignore[misc]


class Resp2Transport(kombu_redis.Transport):
    """The transport for a `REDIS_URL` with `protocol=2`."""

    Channel = Resp2Channel


class Connection(kombu.Connection):
    """A connection to the broker that outlasts its outages."""

    def ensure_connection(  # type: ignore[override]
        self, errback: Callable[[Exception, float], object] | None = None, *args: Any, **kwargs: Any
    ) -> kombu.Connection:
        """Connect, and retry every two seconds. Kombu's own pauses grow to half a minute.

        `errback` gets only the first failure, because Celery logs each that it gets.
        """
        errbacks = [] if errback is None else [errback]

        def failed(error: Exception, pause: float) -> None:
            if errbacks:
                errbacks.pop()(error, pause)

        kwargs["interval_step"] = 0
        return super().ensure_connection(failed, *args, **kwargs)

    def collect(self, socket_timeout: float | None = None) -> None:
        """Give up a lost connection, and the tasks that it has received but not started. The sweep repeats them.

        Kombu would send them back through this connection. If that happens after it has detached the transport, an
        AttributeError ends the worker.
        """
        for channel in getattr(self.transport, "channels", ()):
            channel.do_restore = False
        super().collect(socket_timeout)


class Broker(AMQP):
    """Celery's broker interface, which uses `Connection`."""

    Connection = Connection

    def TaskConsumer(self, *args: Any, **kwargs: Any) -> kombu.Consumer:
        """Return a consumer that declares no queues. Redis needs none, and refuses that write while it is full."""
        return super().TaskConsumer(*args, auto_declare=False, **kwargs)


class Consumer(consumer.Consumer):
    """The part of a worker that receives tasks. It writes nothing to Redis, so it can empty a Redis that is full."""

    def __init__(self, *args: Any, task_events: bool = False, **kwargs: Any) -> None:
        # Workers need no messages from each other. Celery's heartbeats only serve monitors of its events (`-E`).
        kwargs |= {"without_gossip": True, "without_mingle": True, "without_heartbeat": not task_events}
        super().__init__(*args, task_events=task_events, **kwargs)

    def stop(self) -> None:
        """Stop receiving tasks. If the last request to Redis still returns one, put it back into its queue.

        Kombu would read that response only after all running tasks have ended.
        """
        super().stop()
        channel: Any = getattr(getattr(self, "task_consumer", None), "channel", None)
        if channel is not None and channel._in_poll:
            with suppress(Empty, *channel.connection_errors, channel.ResponseError):
                channel._brpop_read()

    def on_connection_error_after_connected(self, exc: Exception) -> None:
        """Close the connection, and pause. A replica accepts the next connection at once, and then fails again."""
        super().on_connection_error_after_connected(exc)
        time.sleep(RECONNECT_AFTER)


class Yielding(bootsteps.StartStopStep):
    """A step of the consumer, which takes no tasks from the queues that this worker leaves to a replica."""

    requires = ("celery.worker.consumer.tasks:Tasks",)
    _timer: Any = None

    def start(self, parent: Any) -> None:
        self._timer = parent.timer.call_repeatedly(contacts.REPORT_EVERY, self._update, (parent,))

    def stop(self, parent: Any) -> None:
        if self._timer is not None:
            self._timer.cancel()

    def _update(self, parent: Any) -> None:
        tasks = parent.task_consumer
        for name, queue in parent.app.amqp.queues.consume_from.items():
            if contacts.yields(name):
                tasks.cancel_by_queue(name)
            elif not (tasks.consuming_from(name) or shutdown.has_begun()):
                tasks.add_queue(queue)
                tasks.consume()


app = Celery("vertex", amqp=Broker)
app.steps["consumer"].add(Yielding)
app.config_from_object("django.conf:settings", namespace="CELERY")
app.autodiscover_tasks()
app.set_default()  # or else Celery makes a second application for the threads of `web`


def holds_shares() -> bool:
    """Return whether this worker needs the keystore. One that serves only `webhooks` just sends messages."""
    return set(app.amqp.queues.consume_from) != {"webhooks"}


class Task(Protocol[*Args]):
    """A function with `@shared_task`. Its arguments travel as JSON."""

    @property
    def name(self) -> str: ...

    def __call__(self, *args: *Args) -> object: ...


class TaskReference(Generic[*Args]):
    """A task that its sender can't import, because it is in a higher layer. `node.apps` binds each reference."""

    name: str

    def bind(self, task: Task[*Args]) -> None:
        """Let this reference stand for a task."""
        self.name = task.name


class TaskTimes(TypedDict, total=False):
    """The seconds after which a task begins, and after which no worker begins it any more."""

    countdown: float
    expires: float


def enqueue(
    task: Task[*Args] | TaskReference[*Args], *args: *Args, queue: str = "life", **times: Unpack[TaskTimes]
) -> None:
    """Send a task to the workers now."""
    app.send_task(task.name, args=list(args), queue=queue, **times)


def enqueue_on_commit(task: Task[*Args] | TaskReference[*Args], *args: *Args, queue: str = "life") -> None:
    """Send a task after the commit. An error is only logged, so a sweep or a deadline must make up for a lost task."""
    transaction.on_commit(lambda: enqueue(task, *args, queue=queue), robust=True)


@after_setup_logger.connect
def _keep_log_level(logger: logging.Logger, **_: Any) -> None:
    """Give a worker's log the level of VERTEX_LOG_LEVEL. Celery has just set its own, which is WARNING."""
    logger.setLevel(settings.LOG_LEVEL)
