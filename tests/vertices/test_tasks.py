"""Test that Celery's own events show the protocols of a real vertex."""

from contextlib import contextmanager, suppress

import pytest
from celery import Celery

from cluster.vertex import Vertex
from tests.vertices.outside import keygen, reshared, sign, until

pytestmark = pytest.mark.long


@contextmanager
def task_events(vertex):
    """Yield a function that returns the names of the tasks that have succeeded, as a monitor like Flower sees them."""
    monitor = Celery(set_as_current=False)
    monitor.conf.broker_transport_options = {"global_keyprefix": f"{vertex.name}:"}
    state = monitor.events.State()
    with monitor.connection(vertex.redis_url) as connection:
        receiver = monitor.events.Receiver(connection, handlers={"*": state.event})
        with receiver.consumer_context(wakeup=False) as (connected, _, _):

            def succeeded():
                with suppress(TimeoutError):
                    while True:
                        connected.drain_events(timeout=0.1)
                return {task.name for task in state.tasks.values() if task.state == "SUCCESS"}

            succeeded()  # this subscribes
            yield succeeded


def test_events_show_key_generation_and_reshare_as_tasks_but_no_signature(cluster, new_parties, monkeypatch):
    vertex = cluster.vertices[0]
    monkeypatch.setattr(Vertex, "command", lambda self, process, argv: [*argv, "--task-events"])
    vertex.restart("worker")
    parties = new_parties(2, "ed25519")
    with task_events(vertex) as succeeded:
        keygen(parties, 2)
        sign(parties)
        reshared(parties, 2)
        until(lambda: {n for n in succeeded() if n and "protocol." in n}, {"protocol.keygen", "protocol.reshare"})
