from django.apps import AppConfig


class PeersConfig(AppConfig):
    name = "peers"
    verbose_name = "Peers"

    def ready(self) -> None:
        from keys.policies import callers
        from peers import as_callers

        callers.register(as_callers.lock_named)
