import sys
from typing import Any

from django.apps import AppConfig
from django.conf import settings
from django.db.models.signals import post_migrate


class AuditConfig(AppConfig):
    name = "audit"
    verbose_name = "Audit"

    def ready(self) -> None:
        from prometheus_client import REGISTRY

        from audit.siem_gauges import SiemCollector

        post_migrate.connect(grant_app_role, sender=self)
        REGISTRY.register(SiemCollector())


def grant_app_role(**kwargs: Any) -> None:
    """Grant the application's database role its rights on new tables. Django calls this after each `migrate`."""
    from audit.grants import grant
    from audit.queries import role_exists

    role = settings.VERTEX_APP_ROLE
    if role and not grant(role) and not role_exists(role):
        sys.stderr.write(
            f"Warning: the database role {role} does not exist, so no role may use the tables except their owner. "
            "Create it, or set VERTEX_APP_ROLE to the role in the vertex's DATABASE_URL. "
            "Then run `vertex grant_app_role`.\n"
        )
