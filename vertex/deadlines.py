"""The timeouts that work only if they are shorter than another one, and the warnings at startup if they aren't.

They are not errors, because an operator may have raised the outer limit.
"""

from collections.abc import Iterator, Mapping
from typing import Any

PROXY_WAIT = 75.0  # seconds that the bundled proxy waits for a response, and the manual asks of others
ROUND_WAIT = 10.0  # seconds that signers wait for each other's first message, as in `keys.sessions.runner`
USABLE_LEASE = 2 / 3  # the part of its lease for which a worker may wait without renewing it


def warnings(values: Mapping[str, Any]) -> Iterator[str]:
    """Yield a sentence for each timeout in these valid settings that outlasts the limit around it."""
    lease = values["VERTEX_LEASE"]
    # Each setting, the limit that it must stay below, and what happens otherwise.
    limits = [
        ("VERTEX_SYNC_TIMEOUT", PROXY_WAIT, "proxies and clients may give up first, unless you raise their timeouts"),
        ("VERTEX_RULE_TIMEOUT", ROUND_WAIT, "the other signers give up on a slow rule server first"),
        ("VERTEX_RULE_TIMEOUT", lease, "a worker can lose its lease to a slow rule server: raise VERTEX_LEASE"),
    ]
    for name, limit, effect in limits:
        if values[name] >= limit:
            yield f"{name} is not below {limit:g} s, so {effect}"
    if values["VERTEX_PEER_TIMEOUT"] > lease * USABLE_LEASE:
        yield f"VERTEX_PEER_TIMEOUT is cut to {lease * USABLE_LEASE:.3g} s for joining a room: raise VERTEX_LEASE"
