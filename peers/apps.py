from django.apps import AppConfig


class PeersConfig(AppConfig):
    name = "peers"
    verbose_name = "Peers"

    def ready(self) -> None:
        from prometheus_client import REGISTRY

        from audit import names, peer_names, services
        from keys.policies import callers
        from peers import as_callers
        from peers.alarms import PeerAlarmCollector
        from peers.names import PeerDirectory
        from peers.selectors import subject_names
        from peers.services.accepting import AcceptPeer
        from peers.services.suspending import ResumePeer

        callers.register(as_callers.lock_named)
        names.register(subject_names)
        peer_names.register(PeerDirectory())
        services.register(AcceptPeer())
        services.register(ResumePeer())
        REGISTRY.register(PeerAlarmCollector())
