from django.apps import AppConfig


class PeersConfig(AppConfig):
    name = "peers"
    verbose_name = "Peers"

    def ready(self) -> None:
        from prometheus_client import REGISTRY

        from peers.alarms import PeerAlarmCollector

        REGISTRY.register(PeerAlarmCollector())
