"""The parts that `vertex cluster` and `make dev` share, which both run a cluster in a terminal."""

import os
import signal
import sys
from pathlib import Path
from types import FrameType

from vertex_input.values import switch

from cluster.caller import Refused
from cluster.cluster import Cluster, check_settings
from cluster.example import (
    ETHEREUM_NODES,
    HOLDERS,
    make_example,
)
from cluster.peers import introduce
from cluster.process import StartError

# Environment variables that a user can set for all vertices. The cluster sets all others itself.
TUNABLE = (
    "VERTEX_BACKUP",
    "VERTEX_BACKUP_PUBLIC_KEY",
    "VERTEX_BITCOIN_NETWORK",
    "VERTEX_CLEAN_BY",
    "VERTEX_COMPLETE_BY",
    "VERTEX_ETHEREUM_MAX_FEE",
    "VERTEX_ETHEREUM_NODES",
    "VERTEX_GUESS_RATE",
    "VERTEX_LEASE",
    "VERTEX_LOG_LEVEL",
    "VERTEX_MAIL_URL",
    "VERTEX_MESSAGE_DETAILS",
    "VERTEX_PASSWORD_RATE",
    "VERTEX_RATE",
    "VERTEX_REPLACE_WORKERS_EVERY",
    "VERTEX_RULE_HOSTS",
    "VERTEX_STORE_BY",
    "VERTEX_SWEEP",
    "VERTEX_SYNC_TIMEOUT",
    "VERTEX_TWO_PERSON",
    "VERTEX_VOTE_BY",
    "VERTEX_WEBHOOK_HOSTS",
)


def say(line: str) -> None:
    """Print a progress message."""
    print(line, file=sys.stderr, flush=True)


def stop_on_signals() -> None:
    """Turn the first SIGINT or SIGTERM into a KeyboardInterrupt."""
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, _interrupt)


def _interrupt(_number: int, _frame: FrameType | None) -> None:
    # Ignore further signals, so that a second Ctrl-C doesn't interrupt the clean-up.
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.SIG_IGN)
    raise KeyboardInterrupt


def add_peers_and_keys(cluster: Cluster) -> dict[str, str] | None:
    """Make the vertices peers. If there are enough, make the example keys and return their description."""
    if len(cluster.vertices) == 1:
        return None
    if switch(cluster.vertices[0].settings["VERTEX_TWO_PERSON"]):
        say("no peers or example keys were created, because VERTEX_TWO_PERSON is on: accept the cards in each console")
        return None
    try:
        introduce(cluster)
        return make_example(cluster) if len(cluster.vertices) >= HOLDERS else None
    except (Refused, OSError) as error:
        raise StartError(
            f"could not create peers and example keys: {error}. The logs are in {cluster.run_dir}"
        ) from error


def tuned_settings(run_dir: Path) -> dict[str, str]:
    """Return the settings for all vertices, including the user's. Raise StartError if a vertex would reject them."""
    if given := {name: os.environ[name] for name in TUNABLE if name in os.environ}:
        check_settings(given, run_dir)
    return {"VERTEX_ETHEREUM_NODES": ETHEREUM_NODES} | given


def report_exits(cluster: Cluster, reported: set[int]) -> None:
    """Report each process that has ended unexpectedly, and add its id to `reported` so that it is reported once."""
    for child in cluster.dead:
        if child.pid not in reported:
            reported.add(child.pid)
            say(f"{child.name} (pid {child.pid}) exited with status {child.popen.returncode}; see {child.log}")
