"""Prometheus gauges. They are read from shared state on each scrape, so every `web` process reports the same values."""

from collections.abc import Callable, Iterable, Iterator

import structlog
from prometheus_client import REGISTRY, Metric
from prometheus_client.registry import Collector

from keys.sessions import relays
from node import health
from node.gauges import ages, ledger, services, work
from node.gauges.families import gauge, gauges
from peers.selectors import all_peers
from vertex import metrics
from vertex.version import VERSION

log = structlog.get_logger()
PROCESSES = ("web", "worker", "listen")


def _add_peers() -> list[Metric]:
    for name in (metrics.OTHER, *all_peers().values_list("name", flat=True)):
        metrics.add_peer(name)
    return []


def _add_relays() -> list[Metric]:
    for url in relays.urls():
        metrics.relay_call_errors.labels(relays.name_of(url))
    return []


def _processes() -> Iterator[Metric]:
    running = metrics.counts.running()
    counted = {name: running.count(name) for name in PROCESSES}
    yield gauges("vertex_processes", "Running processes", "process", counted)


# Each source of metrics, after the health check that it needs. The apps register their collectors in REGISTRY.
SOURCES: tuple[tuple[str, Callable[[], Iterable[Metric]]], ...] = (
    ("database", REGISTRY.collect),
    ("database", work.calls),
    ("database", work.reshares),
    ("database", work.refreshes),
    ("database", ledger.holdings),
    ("database", ledger.missing_shares),
    ("database", ledger.recovery),
    ("database", ledger.erasures),
    ("database", work.decisions),
    ("database", work.unmined),
    ("database", ages.backup),
    ("database", _add_peers),
    ("", _add_relays),
    ("redis", metrics.counts.totals),
    ("redis", _processes),
    ("redis", work.queues),
    ("redis", work.periodic_jobs),
    ("redis", services.keystore),
    ("redis", ledger.rotation),
    ("", services.relays),
    ("", ages.certificates),
)


class Scrape(Collector):
    """All metrics of this vertex. Those of a failing source are left out, because monitoring matters most then."""

    def collect(self) -> Iterator[Metric]:
        passing = {name: bool(passes) for name, passes in health.readiness.passing().items()}
        yield gauges("vertex_info", "The release of this process", "version", {VERSION: 1})
        yield gauges("vertex_ready", "Whether each check of /health/ready passes", "check", passing)
        failed = 0
        for needs, source in SOURCES:
            try:
                found = list(source()) if passing.get(needs, True) else []
            except Exception as error:
                log.warning("metrics_not_read", source=source.__qualname__, error=f"{type(error).__name__}: {error}")
                found, failed = [], failed + 1
            yield from found
        yield gauge("vertex_scrape_errors", "Metric sources that failed even though their servers are up", failed)
