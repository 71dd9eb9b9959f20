"""The acknowledgement of revocations. `web` sends it only once a restore can't undo the revocation unnoticed.

`web` can't open the keystore, so it waits until a worker shares a mark that covers the event
(`keys.safeguards.host_changes`). The revocation itself takes effect at once, also without a worker.
"""

import time
from collections.abc import Callable

import structlog
from django.conf import settings
from django.contrib import messages
from django.db import connection
from django.http import HttpRequest, HttpResponse

from audit import services as audit
from audit.selectors import log_contains
from keys.safeguards.host_changes import shared_mark
from keys.safeguards.lost_events import REVOKING
from vertex.errors import CONSOLE, ApiError, json_error
from vertex.outages import is_backend_down

log = structlog.get_logger()
PATIENCE = 6.0  # seconds to wait for the mark, beyond the pause between a worker's checks
_POLL = 0.05  # seconds
_UNMARKED = (
    "The change was made, but no worker has recorded it in the keystore, so a database failover could undo it "
    "unnoticed. Run `vertex doctor`, and check the change once the vertex is ready."
)


class RevocationMiddleware:
    """Middleware that holds back the response to a request that has revoked something."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponse]) -> None:
        self.get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponse:
        with audit.committed(REVOKING) as events:
            response = self.get_response(request)
        if not events or wait_for_mark(*events[-1]):
            return response
        log.error("revocation_not_marked", seq=events[-1][0])
        if not request.path_info.startswith(CONSOLE):
            return json_error(ApiError("not_ready", _UNMARKED))
        messages.warning(request, _UNMARKED)
        return response


def wait_for_mark(seq: int, digest: bytes) -> bool:
    """Return whether the journal's mark has reached this event in time, and the database still has both."""
    until = time.monotonic() + settings.VERTEX_SWEEP + PATIENCE
    while time.monotonic() < until:
        try:
            if (mark := shared_mark()) is not None and mark[0] >= seq and log_contains(*mark):
                return log_contains(seq, digest)
        except Exception as error:
            if not is_backend_down(error):
                raise
        connection.close()
        time.sleep(_POLL)
    return False
