from django.apps import AppConfig


class PeersConfig(AppConfig):
    name = "peers"
    verbose_name = "Peers"

    def ready(self) -> None:
        from prometheus_client import REGISTRY

        from audit import names, peer_names, services
        from keys import users
        from keys.policies import callers
        from keys.sessions import handler
        from keys.signals import callers_changed, database_restored, generation_changed
        from peers import as_callers, generations, revived, signals, sweep
        from peers.alarms import PeerAlarmCollector
        from peers.kits import custodians
        from peers.kits.decision import MakeKit
        from peers.kits.handler import KitHandler
        from peers.names import PeerDirectory
        from peers.parties import statements
        from peers.plans import progress, standing
        from peers.plans.decisions import NewKey, PlannedMove
        from peers.selectors import subject_names
        from peers.services.accepting import AcceptPeer
        from peers.services.suspending import ResumePeer
        from peers.signing.cosigner_handler import InvitedHandler
        from peers.signing.initiator_handler import InitiatorHandler
        from reshare.services import move_keys

        handler.register(InitiatorHandler())
        handler.register(InvitedHandler())
        handler.register(KitHandler())
        signals.peer_admitted.connect(sweep.peer_admitted)
        signals.peer_barred.connect(sweep.peer_barred)
        generation_changed.connect(generations.on_generation_changed)
        callers_changed.connect(statements.on_callers_changed)
        database_restored.connect(revived.on_database_restored)
        users.register_promise(standing.gets_keys)
        callers.register(as_callers.lock_named)
        names.register(subject_names)
        peer_names.register(PeerDirectory())
        services.register(AcceptPeer())
        services.register(ResumePeer())
        services.register(NewKey())
        services.register(PlannedMove())
        services.register(MakeKit())
        services.register(custodians.EnrolCustodian())
        names.register(custodians.subject_names)
        move_keys.register(progress.plan_of_move)
        names.register(progress.plan_names)
        REGISTRY.register(PeerAlarmCollector())
