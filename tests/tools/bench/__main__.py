"""`python -m tests.tools.bench`: JSON lines on standard output, progress on standard error."""

import argparse
import os
import signal
import sys
import tempfile
from pathlib import Path
from typing import Any, cast

from cluster.cluster import UNLIMITED, Cluster
from cluster.vertex import WorkerMode
from tests.tools.bench import (
    backups,
    burst,
    cpu,
    deadline,
    delay,
    erasure,
    growth,
    large_move,
    move,
    pause,
    peers,
    plans,
    reasons,
    reshare,
    rest,
    schnorr,
    service,
    starved,
    throttled,
    vault_start,
)
from tests.tools.bench.figures import say
from tests.tools.bench.statements import CountingServers
from vertex.supervisor import overwriting_allocator

# `make bench` runs `cpu`, `rest` and these parts. They share a cluster, so those that introduce peers come last.
HEADLINE: dict[str, Any] = {"service": service, "reshare": reshare, "peers": peers, "burst": burst, "pause": pause}
BY_NAME: dict[str, Any] = {
    "backups": backups,
    "deadline": deadline,
    "delay": delay,
    "erasure": erasure,
    "growth": growth,
    "large-move": large_move,
    "move": move,
    "plans": plans,
    "reasons": reasons,
    "starved": starved,
    "throttled": throttled,
    "vault": vault_start,
}


class CountingCluster(Cluster):
    """A cluster whose statements can be counted."""

    servers_type = CountingServers


def restart_with_allocator() -> None:
    """Start this program again unless it has the workers' allocator, so that protocols in memory cost the same."""
    if not all(os.environ.get(name, "").endswith(value) for name, value in overwriting_allocator({}).items()):
        command = [sys.executable, *sys.orig_argv[1:]]
        os.execve(sys.executable, command, {**os.environ, **overwriting_allocator(os.environ)})


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.tools.bench", description=__doc__)
    parser.add_argument("--runs", type=int, default=50, help="number of measured runs of each call")
    parser.add_argument("--warm-ups", type=int, default=5, help="number of runs before them that don't count")
    parser.add_argument("--run-dir", type=Path, help="directory for the cluster and its logs (default: temporary)")
    parts = ("cpu", "rest", *HEADLINE, *BY_NAME)
    text = f"run only this part. {', '.join(BY_NAME)} are not run without this option"
    parser.add_argument("--only", choices=parts, help=text)
    arguments = parser.parse_args()
    restart_with_allocator()
    # Turn SIGTERM into KeyboardInterrupt, so that the cluster stops its servers.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if arguments.only in (None, "cpu"):
        for figure in (*cpu.measure(runs=arguments.runs), *schnorr.measure(runs=arguments.runs)):
            figure.show()
    if arguments.only != "cpu":
        alone = BY_NAME.get(arguments.only)
        parties = getattr((HEADLINE | BY_NAME).get(arguments.only), "PARTIES", rest.PARTIES)
        mode = cast("WorkerMode", getattr(alone, "WORKER_MODE", "overwriting"))
        with (
            tempfile.TemporaryDirectory(prefix="vertex-bench-") as temporary,
            getattr(alone, "CLUSTER", Cluster if alone else CountingCluster)(
                parties,
                arguments.run_dir or Path(temporary),
                settings={"VERTEX_RATE": UNLIMITED},
                worker_mode=mode,
                operators=alone in (growth, reasons),
                say=say,
            ) as cluster,
        ):
            if arguments.only in (None, "rest"):
                for figure in rest.measure(cluster, runs=arguments.runs, warm_ups=arguments.warm_ups):
                    figure.show()
            for name, part in HEADLINE.items():
                if arguments.only in (None, name):
                    for figure in part.measure(cluster):
                        figure.show()
            if alone:
                for figure in alone.measure(cluster):
                    figure.show()
    return 0


if __name__ == "__main__":
    sys.exit(main())
