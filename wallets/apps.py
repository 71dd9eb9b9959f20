from django.apps import AppConfig


class WalletsConfig(AppConfig):
    name = "wallets"
    verbose_name = "Wallets"

    def ready(self) -> None:
        from audit import names, services
        from keys.policies.statements import register_history
        from keys.signing.steps import step_taken
        from peers import revived
        from wallets.ethereum.payments import approvals, orders, states
        from wallets.history.notes import has_other_version, note_step

        step_taken.connect(note_step)
        register_history(has_other_version)
        revived.register(approvals.still_awaited)
        names.register(states.names)
        for decision_kind in orders.KINDS:
            services.register(decision_kind)
