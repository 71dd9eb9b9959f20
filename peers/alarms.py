"""The alarm about peers that leave signatures unfinished."""

from collections.abc import Iterator

from django.db.models import QuerySet
from prometheus_client.core import GaugeMetricFamily
from prometheus_client.registry import Collector

from peers.models import Peer
from peers.models.peers import UNFINISHED_ALARM
from peers.selectors import all_peers

UNFINISHED = "starts signing sessions on this vertex without finishing them"


def alarming_peers() -> QuerySet[Peer]:
    """Return the peers that the alarm names. A suspension ends the alarm, because the peer can then begin nothing."""
    return all_peers().filter(activity__unfinished__gte=UNFINISHED_ALARM, suspended_at=None)


class PeerAlarmCollector(Collector):
    """The Prometheus metric `vertex_peer_alarms`, read at each scrape."""

    def describe(self) -> Iterator[GaugeMetricFamily]:
        yield _alarms()

    def collect(self) -> Iterator[GaugeMetricFamily]:
        alarms, alarming = _alarms(), {peer.name for peer in alarming_peers()}
        for name in all_peers().values_list("name", flat=True):
            alarms.add_metric([name, "unfinished"], name in alarming)
        yield alarms


def _alarms() -> GaugeMetricFamily:
    return GaugeMetricFamily("vertex_peer_alarms", "Peers that need an operator's attention", labels=["peer", "alarm"])
