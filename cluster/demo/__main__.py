"""Demonstrate a reshare on real vertices. Exits with 0 if every step succeeds."""

import argparse
import shutil
import signal
import sys
import tempfile
import traceback
from contextlib import ExitStack, suppress
from pathlib import Path

from rich.console import Console

from cluster.cluster import Cluster, lock_run_dir
from cluster.demo.peers import through_one_vertex
from cluster.demo.refusal import refused_erasure
from cluster.demo.report import cards_of, verify_report
from cluster.demo.reshare import reshare_and_confirm
from cluster.demo.rooms import with_rooms
from cluster.demo.story import StepFailed, Story


def main(arguments: list[str] | None = None, prog: str = "python -m cluster.demo") -> int:
    parser = argparse.ArgumentParser(prog=prog, description=__doc__)
    parser.add_argument(
        "--all", action="store_true", help="also show peer requests, other schemes, faults and an audit"
    )
    parser.add_argument("--keep", action="store_true", help="leave the consoles open until Ctrl-C")
    parser.add_argument("--run-dir", type=Path, help="directory for the cluster and its logs (default: temporary)")
    options = parser.parse_args(arguments)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # make SIGTERM stop the servers, like Ctrl-C
    console = Console(width=None if sys.stdout.isatty() else 160, highlight=False)
    run_dir = options.run_dir or Path(tempfile.mkdtemp(prefix="vertex-demo-"))
    code = 0
    try:
        _show(Story(console), run_dir, everything=options.all, keep=options.keep)
    except StepFailed as failed:
        console.out(f"FAILED {failed}", style="bold red")
        with suppress(OSError):  # the directory itself may be the cause
            (run_dir / "demo.log").write_text(traceback.format_exc())
            console.out(f"The logs are in {run_dir}")
        return 1
    except KeyboardInterrupt:
        console.out("interrupted")
        code = 130
    if not options.run_dir:
        shutil.rmtree(run_dir, ignore_errors=True)
    return code


def _show(story: Story, run_dir: Path, *, everything: bool, keep: bool) -> None:
    parties, in_words = (6, "Six") if everything else (4, "Four")
    with ExitStack() as stack:
        with story.step(f"{in_words} vertices and a relay start") as show:
            stack.enter_context(lock_run_dir(run_dir))
            cluster = stack.enter_context(Cluster(parties, run_dir, say=lambda line: show(line.strip())))
        reshare_and_confirm(story, cluster)
        if everything:
            refused_erasure(story, cluster)
            move_id = through_one_vertex(story, cluster)
            cards = cards_of(cluster)  # before B is destroyed
            with_rooms(story, cluster)
            verify_report(story, cluster, move_id=move_id, cards=cards, folder=run_dir)
            story.console.print(story.table())
        story.console.out("Every step succeeded.", style="bold green")
        if keep:
            _keep_open(story.console, cluster)


def _keep_open(console: Console, cluster: Cluster) -> None:
    """Print how to sign in, and wait for Ctrl-C. The passwords end with the cluster."""
    with suppress(KeyboardInterrupt):
        console.out(f"\nSign in as {cluster.vertices[0].admin_user}, with each console's own password:")
        for vertex in cluster.vertices:
            console.out(f"  {vertex.name.upper()}  {vertex.url}/console/  {vertex.admin_password}")
        console.out("Open Reshares to see the timeline and the ledger of old shares.")
        console.out(f"The tokens are in {cluster.write_description()}")
        console.out("Press Ctrl-C to stop the vertices and delete their keys.")
        while True:
            signal.pause()
    console.out("Stopping the vertices.")


if __name__ == "__main__":
    sys.exit(main())
