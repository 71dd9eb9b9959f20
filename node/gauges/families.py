"""Short forms for gauges."""

from collections.abc import Mapping
from datetime import datetime

from django.utils import timezone
from prometheus_client.core import GaugeMetricFamily


def gauge(name: str, meaning: str, value: float) -> GaugeMetricFamily:
    """Return a gauge without labels."""
    return GaugeMetricFamily(name, meaning, value=value)


def gauges(name: str, meaning: str, label: str, values: Mapping[str, float]) -> GaugeMetricFamily:
    """Return a gauge with one label, and a series for each key of `values`."""
    family = GaugeMetricFamily(name, meaning, labels=[label])
    for label_value, value in values.items():
        family.add_metric([label_value], value)
    return family


def age(since: datetime | None) -> float:
    """Return the seconds since a time, or 0 for None."""
    return max((timezone.now() - since).total_seconds(), 0.0) if since else 0.0
