"""The whole life of a key on real vertices. Exit code 0 means that every step succeeded."""

import argparse
import signal
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

from rich.console import Console

from cluster.cluster import Cluster
from cluster.demo.plot import run_demo
from cluster.demo.story import StepFailed, Story

PARTIES = 6


def main(arguments: list[str] | None = None, prog: str = "python -m cluster.demo") -> int:
    parser = argparse.ArgumentParser(prog=prog, description=__doc__)
    parser.add_argument("--run-dir", type=Path, help="directory for the cluster and its logs (default: temporary)")
    options = parser.parse_args(arguments)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # make SIGTERM stop the servers, like Ctrl-C
    console = Console(width=None if sys.stdout.isatty() else 160)
    story = Story(console)
    with ExitStack() as stack:
        run_dir = options.run_dir or Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="vertex-demo-")))
        try:
            with story.step("Six vertices and a relay start") as show:
                cluster = stack.enter_context(Cluster(PARTIES, run_dir, say=lambda line: show(line.strip())))
            run_demo(story, cluster)
        except StepFailed as failed:
            console.print_exception()
            console.print(f"[bold red]FAILED[/] {failed}", highlight=False)
            return 1
        except KeyboardInterrupt:
            console.print("interrupted")
            return 130
        console.print(story.table())
    console.print("[bold green]Every step succeeded.[/]")
    return 0


if __name__ == "__main__":
    sys.exit(main())
