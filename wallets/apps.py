from django.apps import AppConfig


class WalletsConfig(AppConfig):
    name = "wallets"
    verbose_name = "Wallets"

    def ready(self) -> None:
        from audit import names, services
        from wallets.ethereum.payments import orders, states

        names.register(states.names)
        for decision_kind in orders.KINDS:
            services.register(decision_kind)
