from django.apps import AppConfig


class ReshareAppConfig(AppConfig):
    name = "reshare"
    verbose_name = "Reshare"

    def ready(self) -> None:
        from prometheus_client import REGISTRY

        from reshare.engine.alarms import AlarmCollector

        REGISTRY.register(AlarmCollector())
