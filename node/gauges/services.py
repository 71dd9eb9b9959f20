"""The gauges of faults that leave the vertex ready: one of several relays is down, or the keystore accepts no write."""

from collections.abc import Iterator

from prometheus_client import Metric

from keys.sessions.relays import name_of
from node import relay_check
from node.gauges.families import gauge, gauges
from vertex import liveness


def relays() -> Iterator[Metric]:
    """Yield the state of each relay."""
    works = {name_of(url): error is None for url, error in relay_check.probe_all().items()}
    yield gauges("vertex_relay_up", "Whether a relay is ready and accepts this vertex", "relay", works)


def keystore() -> Iterator[Metric]:
    """Yield the result of the workers' test writes."""
    is_writable = not liveness.keystore_fault("write-fault")
    yield gauge("vertex_keystore_writable", "0 if a worker's test write to the keystore fails", is_writable)
