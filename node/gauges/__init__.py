"""The metrics of one scrape."""

from collections.abc import Iterator

from prometheus_client import REGISTRY, Metric
from prometheus_client.registry import Collector

from vertex import metrics


class Scrape(Collector):
    """All metrics of this vertex."""

    def collect(self) -> Iterator[Metric]:
        yield from REGISTRY.collect()
        yield from metrics.counts.totals()
