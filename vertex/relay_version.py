"""The check that the relay's API is recent enough for this vertex."""

import httpx
from django.conf import settings

from vertex.outbound import relay_trust
from vertex.version import RELAY_API_VERSION


class RelayTooOld(Exception):
    """The error for a relay that lacks a part of the API that this vertex needs."""

    def __init__(self, found: int) -> None:
        super().__init__(f"the relay is too old: it has API version {found}, and this vertex needs {RELAY_API_VERSION}")


def check_relay_version() -> None:
    """Raise RelayTooOld if the default relay is too old, and httpx.HTTPError if it does not answer.

    An answer that shows no version passes, such as the refusal of this vertex's API key.
    """
    with httpx.Client(base_url=settings.VERTEX_RELAY_URL, timeout=2, verify=relay_trust()) as relay:
        answer = relay.get("/version")
        if answer.is_success and "relay_api_version" in answer.text:  # a proxy may answer with a page of its own
            found = answer.json()["relay_api_version"]
        else:
            # Two releases had no `/version`. Only the later one has this route, and refuses the method.
            answer = relay.get("/relay/exchanges", headers={"Authorization": settings.VERTEX_RELAY_API_KEY})
            found = {404: 1, 405: 2}.get(answer.status_code)
    if found is not None and found < RELAY_API_VERSION:
        raise RelayTooOld(found)
