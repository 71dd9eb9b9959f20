"""The periodic exchanges with peers, which give way to protocols on a worker that is short of CPU time.

Threads share the CPU equally, so several exchanges can keep a protocol from meeting its deadline. The abort then causes
further exchanges. An exchange normally takes milliseconds, so a slow one shows that the worker is overloaded. It then
drops the next ones for a while, but only as long as it has a protocol to run.

Use this only for an exchange that is repeated until it is answered, and on which no deletion or vote depends. A slow
relay starts a rest too. Comparisons of ledgers carry withdrawals and proofs, so they have their own `ledger_pacing`.
"""

import time
from collections.abc import Callable, Hashable
from typing import TypeVarTuple

from keys.sessions import workload
from peers.ledger_pacing import REST_FACTOR
from vertex.scheduling import lanes

Args = TypeVarTuple("Args")
SLOW, LONGEST_REST = 0.5, 60.0  # seconds
_rest_ends = 0.0  # by the monotonic clock


def run(lane: Hashable, exchange: Callable[[*Args], object], *args: *Args) -> None:
    """Call a function as `Lanes.run` does, unless protocols need this worker's time."""
    lanes.run(lane, _run_unless_resting, exchange, *args)


def _run_unless_resting(exchange: Callable[[*Args], object], *args: *Args) -> None:
    global _rest_ends  # noqa: PLW0603
    began = time.monotonic()
    if began < _rest_ends and workload.has_sessions():
        return
    exchange(*args)
    ended = time.monotonic()
    if ended - began > SLOW:
        _rest_ends = max(_rest_ends, ended + min(REST_FACTOR * (ended - began), LONGEST_REST))
