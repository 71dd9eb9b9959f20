from django.apps import AppConfig


class ReshareConfig(AppConfig):
    name = "reshare"
    verbose_name = "Reshare"

    def ready(self) -> None:
        from prometheus_client import REGISTRY

        from audit import names, prospects, services
        from keys.sessions.handler import register
        from reshare import selectors
        from reshare.engine.alarms import AlarmCollector
        from reshare.ledger.decisions import DESTROYED
        from reshare.ledger.losses import FOUND, LOST
        from reshare.ledger.prospects import of_calls, of_deletions, of_moves
        from reshare.ledger.selectors import names as holding_names
        from reshare.orders.backups_decision import BackupsDestroyed
        from reshare.orders.decisions import CHOICES
        from reshare.orders.move_decision import MoveKeys
        from reshare.protocol.handler import ReshareHandler
        from reshare.services import restore_backup  # noqa: F401 (connects its signal receivers)

        names.register(holding_names)
        names.register(selectors.names)
        register(ReshareHandler())
        for decision_kind in (*CHOICES.values(), MoveKeys(), BackupsDestroyed(), DESTROYED, LOST, FOUND):
            services.register(decision_kind)
        prospects.register(services.DeleteShare.name, of_deletions)
        prospects.register(MoveKeys.name, of_moves)
        for name in ("reshare", "delete"):
            prospects.register(name, of_calls)
        REGISTRY.register(AlarmCollector())
