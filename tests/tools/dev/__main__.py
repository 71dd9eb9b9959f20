"""Run four vertices and a relay for development. They keep their data across restarts, and reload edited code."""

import argparse
import os
import sys
from pathlib import Path

from cluster.cluster import lock_run_dir
from cluster.example import write_variables
from cluster.foreground import TUNABLE, add_peers_and_keys, say, stop_on_signals, tuned_settings
from cluster.process import StartError
from tests.tools.dev.cluster import DevCluster
from tests.tools.dev.reloader import reload_forever, watch_source
from tests.tools.dev.scripts import write_scripts
from tests.tools.dev.state import DEFAULT_PORT, LISTENERS, State


def main() -> int:
    epilog = f"These environment variables are passed on to all vertices: {', '.join(TUNABLE)}."
    parser = argparse.ArgumentParser(prog="python -m tests.tools.dev", description=__doc__, epilog=epilog)
    parser.add_argument("--dir", type=Path, default=Path(".dev"), help="the folder for its data (default: .dev)")
    parser.add_argument("--port", type=int, help=f"the first of a new cluster's seven ports (default: {DEFAULT_PORT})")
    parser.add_argument("--reset", action="store_true", help="delete all its data, including the keys, and exit")
    options = parser.parse_args()
    highest = 65_536 - len(LISTENERS)
    if options.port is not None and not 1024 <= options.port <= highest:
        parser.error(f"--port must be from 1024 to {highest}")
    stop_on_signals()
    try:
        with lock_run_dir(options.dir):
            state = State(options.dir)
            if options.reset:
                state.delete()
                say("Deleted the cluster's data. If you copied example.env to .env, copy it again after `make dev`.")
            else:
                state.open(options.port)
                _run(state)
    except KeyboardInterrupt:
        say("Stopped.")
    except StartError as error:
        say(str(error))
        return 1
    return 0


def _run(state: State) -> None:
    changes = watch_source()
    with DevCluster(state, tuned_settings(state.folder), say) as cluster:
        if not state.saved.is_set_up:
            say("Creating peers and example keys...")
            state.finish_setup(add_peers_and_keys(cluster))
        cluster.write_description(state.saved.example)
        if state.saved.example:
            write_variables(cluster, state.saved.example)
        write_scripts(cluster)
        _announce(cluster)
        reload_forever(cluster, changes)


def _announce(cluster: DevCluster) -> None:
    folder, first = os.path.relpath(cluster.run_dir), cluster.vertices[0]
    rows = {f"Console of {vertex.name}": f"{vertex.url}/console/" for vertex in cluster.vertices} | {
        "Sign in": f"{first.admin_user} / {first.admin_password}",
        "Approver": f"{first.approver_user} / {first.approver_password}",
        "Sign": f"{folder}/client sign example:ed25519 --message hello",
        "manage.py": f"{folder}/manage a shell",
        "Logs": f"tail -f {folder}/vertices/a/logs/*.log",
        "API tokens": f"{folder}/cluster.json",
    }
    for label, text in rows.items():
        say(f"  {label:<14}{text}")
    say("Ready. Watching for changes; Ctrl-C stops the cluster and keeps its data.")


if __name__ == "__main__":
    sys.exit(main())
