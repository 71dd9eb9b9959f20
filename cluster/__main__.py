"""Vertices and relays on this machine, which run until they are interrupted. Their files are in ./.cluster."""

import argparse
import os
import shlex
import signal
import sys
import time
from pathlib import Path
from types import FrameType

from cluster.caller import Refused
from cluster.cluster import MAX_PARTIES, MAX_RELAYS, Cluster, check_settings, lock_run_dir
from cluster.example import (
    ETHEREUM_NODES,
    HOLDERS,
    VARIABLES_FILE,
    make_example,
    signing_command,
    wallet_variables,
    write_variables,
)
from cluster.peers import introduce
from cluster.process import StartError
from vertex_input.values import switch

# Environment variables that a user can set for all vertices. The cluster sets all others itself.
TUNABLE = (
    "VERTEX_BACKUP",
    "VERTEX_BACKUP_PUBLIC_KEY",
    "VERTEX_BITCOIN_NETWORK",
    "VERTEX_CLEAN_BY",
    "VERTEX_COMPLETE_BY",
    "VERTEX_ETHEREUM_MAX_FEE",
    "VERTEX_ETHEREUM_NODES",
    "VERTEX_LEASE",
    "VERTEX_LOG_LEVEL",
    "VERTEX_MAIL_URL",
    "VERTEX_MESSAGE_DETAILS",
    "VERTEX_RULE_HOSTS",
    "VERTEX_STORE_BY",
    "VERTEX_SWEEP",
    "VERTEX_SYNC_TIMEOUT",
    "VERTEX_TWO_PERSON",
    "VERTEX_VOTE_BY",
    "VERTEX_WEBHOOK_HOSTS",
)
EPILOG = (
    "All vertices are peers, and the first three hold an example key of each scheme. "
    "It starts its own PostgreSQL and Valkey, unless DATABASE_URL and REDIS_URL name yours. "
    f"It passes these settings on to all vertices: {', '.join(TUNABLE)}. "
    f"The default of VERTEX_ETHEREUM_NODES is a local anvil: {ETHEREUM_NODES}."
)


def _say(line: str) -> None:
    print(line, file=sys.stderr, flush=True)


def _interrupt(_number: int, _frame: FrameType | None) -> None:
    # Ignore further signals, so that a second Ctrl-C doesn't interrupt the clean-up.
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.SIG_IGN)
    raise KeyboardInterrupt


def _prepare(cluster: Cluster) -> dict[str, str] | None:
    """Make the vertices peers. If there are enough, make the example keys and return their description."""
    if len(cluster.vertices) == 1:
        return None
    if switch(cluster.vertices[0].settings["VERTEX_TWO_PERSON"]):
        _say("there are no peers and no example keys, because VERTEX_TWO_PERSON is on: accept cards in the consoles")
        return None
    try:
        introduce(cluster)
        return make_example(cluster) if len(cluster.vertices) >= HOLDERS else None
    except (Refused, OSError) as error:
        raise StartError(f"peers and example keys can't be made: {error}. The logs are in {cluster.run_dir}") from error


def _announce_consoles(cluster: Cluster) -> None:
    for vertex in cluster.vertices:
        _say(f"console of {vertex.name}: {vertex.url}/console/")
    first = cluster.vertices[0]
    logins = f"{first.admin_user} (admin_password) or {first.approver_user} (approver_password)"
    _say(f"sign in as {logins}, with each vertex's passwords in {cluster.run_dir / 'cluster.json'}")


def _watch(cluster: Cluster) -> None:
    reported: set[int] = set()
    while True:
        for child in cluster.dead:
            if child.pid not in reported:
                reported.add(child.pid)
                _say(f"{child.name} (pid {child.pid}) ended with {child.popen.returncode}; see {child.log}")
        time.sleep(0.5)


def main(run_dir: Path = Path(".cluster"), arguments: list[str] | None = None, prog: str = "python -m cluster") -> int:
    parser = argparse.ArgumentParser(prog=prog, description=__doc__, epilog=EPILOG)
    parser.add_argument(
        "--parties",
        type=int,
        default=5,
        choices=range(1, MAX_PARTIES + 1),
        metavar=f"1…{MAX_PARTIES}",
        help="number of vertices (default: 5)",
    )
    parser.add_argument(
        "--relays",
        type=int,
        default=1,
        choices=range(1, MAX_RELAYS + 1),
        metavar=f"1…{MAX_RELAYS}",
        help="number of relays; all vertices use all, and the first is their default (default: 1)",
    )
    options = parser.parse_args(arguments)
    try:
        lock = lock_run_dir(run_dir)
    except StartError as error:
        _say(str(error))
        return 1
    with lock:
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, _interrupt)
        try:
            for stale in ("cluster.json", VARIABLES_FILE):
                (run_dir / stale).unlink(missing_ok=True)
            if given := {name: os.environ[name] for name in TUNABLE if name in os.environ}:
                check_settings(given, run_dir)
            settings = {"VERTEX_ETHEREUM_NODES": ETHEREUM_NODES} | given
            with Cluster(options.parties, run_dir, settings=settings, relays=options.relays, say=_say) as cluster:
                example = _prepare(cluster)
                _announce_consoles(cluster)
                _say(f"described in {cluster.write_description(example)}; Ctrl-C stops it")
                if example:
                    _say(f"to sign: {signing_command(run_dir)}")
                    _say(f"for Ethereum programs: {wallet_variables(example)}")
                    _say(f"for the tutorial: . {shlex.quote(str(write_variables(cluster, example)))}")
                _watch(cluster)
        except KeyboardInterrupt:
            _say("stopped")
        except StartError as error:
            _say(str(error))
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
