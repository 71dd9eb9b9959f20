from django.apps import AppConfig


class WalletsConfig(AppConfig):
    name = "wallets"
    verbose_name = "Wallets"

    def ready(self) -> None:
        from audit import names, services
        from keys.signing_steps import step_taken
        from peers import revived
        from wallets.ethereum.payments import approvals, orders, states
        from wallets.history.notes import note_step

        step_taken.connect(note_step)
        revived.register(approvals.still_awaited)
        names.register(states.names)
        for decision_kind in orders.KINDS:
            services.register(decision_kind)
