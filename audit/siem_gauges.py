"""The gauges of the events that wait for the SIEM."""

from collections.abc import Iterator

from prometheus_client.core import GaugeMetricFamily
from prometheus_client.registry import Collector

from audit import siem

_EVENTS = "vertex_siem_backlog_events", "Events that the SIEM has not accepted yet"
_LAG = "vertex_siem_lag_seconds", "Age of the oldest event that the SIEM has not accepted yet, or 0"


class SiemCollector(Collector):
    """Two gauges, read from the database at each scrape. They are absent without a SIEM."""

    def describe(self) -> Iterator[GaugeMetricFamily]:
        yield GaugeMetricFamily(*_EVENTS)
        yield GaugeMetricFamily(*_LAG)

    def collect(self) -> Iterator[GaugeMetricFamily]:
        if (backlog := siem.backlog()) is not None:
            yield GaugeMetricFamily(*_EVENTS, value=backlog.events)
            yield GaugeMetricFamily(*_LAG, value=backlog.seconds)
