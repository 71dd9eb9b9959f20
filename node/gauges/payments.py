"""The gauges of the wallets' payments that are not mined. No label has an address."""

from collections import Counter
from collections.abc import Iterator
from itertools import product

from django.conf import settings
from prometheus_client import Metric
from prometheus_client.core import GaugeMetricFamily

from node.gauges.families import age, gauges
from wallets.ethereum.payments import states


def unmined() -> Iterator[Metric]:
    """Yield the gauges of each chain that has a node or an unmined payment."""
    oldest = dict.fromkeys(map(str, settings.VERTEX_ETHEREUM_NODES), 0.0)
    counted = Counter[tuple[str, str]]()
    for status in states.unmined():
        chain = str(status.versions.first.chain)
        counted[chain, status.state] += 1
        oldest[chain] = max(oldest.get(chain, 0.0), age(status.since))
    family = GaugeMetricFamily("vertex_unmined_payments", "Payments whose nonce is not used", labels=["chain", "state"])
    for labels in product(oldest, states.UNMINED_STATES):
        family.add_metric(labels, counted[labels])
    yield family
    yield gauges("vertex_oldest_payment_seconds", "Longest wait of such a payment, or 0", "chain", oldest)
