"""`vertex listen`: receive notifications from the relays, wake sessions, and queue tasks that were lost."""

import signal
from typing import Any

from django.core.management.base import BaseCommand

from node import listen


class Command(BaseCommand):
    help = "Receive the relays' news for this vertex, and queue work that no worker does."

    def handle(self, *args: Any, **options: Any) -> None:
        # Without a handler, the first process of a container ignores SIGTERM.
        signal.signal(signal.SIGTERM, listen.terminate)
        listen.run()
