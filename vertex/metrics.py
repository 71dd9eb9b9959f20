"""The counters and histograms of a vertex. Any process counts, and every `web` reports the totals of all.

A label takes few values, and never names a key, or the address of an account or a caller.

Totals are kept in Redis, because each scrape may reach a different `web`, workers have no port, and prometheus_client's
multiprocess mode needs a shared disk. An exiting process loses up to five seconds of counts.
"""

from itertools import product

from django.conf import settings
from prometheus_client import CollectorRegistry, Counter, Histogram

from server.counts import Counts
from vertex import liveness

OTHER = "(other)"  # the label `peer` of a party that is not an accepted peer
OUTCOMES = ("done", "refused", "failed")
COUNTED = CollectorRegistry()
counts = Counts(COUNTED, liveness.connection, lambda: settings.VERTEX_NAME)

requests = Histogram("vertex_request_seconds", "HTTP request duration", ["route", "status"], registry=COUNTED)
access_denied = Counter("vertex_access_denied", "Requests with an unknown, revoked or missing token", registry=COUNTED)
logins = Counter("vertex_console_logins", "Attempts to log in to the console", ["result"], registry=COUNTED)
signatures = Counter("vertex_signatures", "Finished signing requests", ["way", "outcome"], registry=COUNTED)
peer_signatures = Counter(
    "vertex_peer_signatures", "Signing requests involving a peer", ["peer", "role", "outcome"], registry=COUNTED
)
phases = Histogram(
    "vertex_phase_seconds",
    "Time that sessions spent in each phase",
    ["kind", "phase"],
    buckets=(0.001, 0.005, 0.025, 0.1, 0.25, 0.5, 1, 2.5, 10, 60),
    registry=COUNTED,
)
peer_slow = Counter(
    "vertex_peer_slow", "Times that a party was over 0.5 s later than its distance explains", ["peer"], registry=COUNTED
)
peer_missing = Counter("vertex_peer_missing", "Times that a party did not respond", ["peer"], registry=COUNTED)
relay_errors = Counter("vertex_relay_errors", "Failed relay requests, in total", registry=COUNTED)
relay_call_errors = Counter("vertex_relay_call_errors", "Failed requests per relay", ["relay"], registry=COUNTED)

# Series that exist from the start, because Prometheus doesn't count a series' first value as an increase.
for _result in ("ok", "failed", "emergency"):
    logins.labels(_result)
for _labels in product(("room", "peers"), OUTCOMES):
    signatures.labels(*_labels)


def add_peer(name: str) -> None:
    """Make the series of a peer exist, with the value 0 until something is counted."""
    peer_slow.labels(name)
    peer_missing.labels(name)
    for labels in product(("caller", "signer"), OUTCOMES):
        peer_signatures.labels(name, *labels)


def count_relay_error(relay: str) -> None:
    """Count a failed call to the relay with this `host[:port]`."""
    relay_errors.inc()
    relay_call_errors.labels(relay).inc()
