"""The checks by which each process keeps `vertex.contacts` up to date. They also keep its relay connections open."""

from typing import Any

from django.db import connections

from keys.sessions import relays
from node import queries
from vertex import contacts
from vertex.celery import holds_shares


def watch_parts(process: str, **_: Any) -> None:
    """Begin to check the relays, and the database unless this is `web`, which has no work to leave to a replica."""
    for url in relays.urls():
        contacts.watch(contacts.relay_part(relays.name_of(url)), relays.relay(url).ping)
    if process != "web":
        contacts.watch(contacts.DATABASE, _ping_database)


def start_in_worker(sender: Any, **_: Any) -> None:
    """Begin a worker's checks and reports. This receives Celery's `worker_ready` signal."""
    if holds_shares():
        contacts.start("worker", list(sender.app.amqp.queues.consume_from))


def _ping_database() -> None:
    """Raise unless this process could work. A login alone would also pass without grants, or on a read-only server."""
    try:
        queries.check_database(with_tables=True)
    finally:
        connections.close_all()
