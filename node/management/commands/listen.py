"""`vertex listen`: receive notifications from the relays, wake sessions, and queue tasks that were lost."""

import signal
from typing import Any

from django.core.management.base import BaseCommand

from node import listen, startup
from vertex.postgres import migration_guard


class Command(BaseCommand):
    help = "Listen for notifications from the relays, and queue work that is due or was interrupted."
    requires_system_checks = ()  # they would import every view and page

    def handle(self, *args: Any, **options: Any) -> None:
        # Without a handler, the first process of a container ignores SIGTERM.
        signal.signal(signal.SIGTERM, listen.terminate)
        migration_guard.require()
        startup.mark_when_started()
        listen.run()
