"""The loop that restarts the development cluster's processes when the source changes."""

from collections.abc import Collection, Iterator
from pathlib import Path

import watchfiles

from cluster.cluster import CHECKOUT
from cluster.foreground import report_exits, say
from cluster.process import StartError
from tests.tools.dev.cluster import DevCluster

NOT_IN_A_VERTEX = {"cluster", "deploy", "tests"}
PAGE_SUFFIXES = (".html", ".css", ".js", ".svg")


def watch_source() -> Iterator[set[Path]]:
    """Start watching now. The iterator yields the files that have changed, or an empty set after a quiet second."""
    packages = [file.parent for file in CHECKOUT.glob("*/__init__.py") if file.parent.name not in NOT_IN_A_VERTEX]
    wanted = watchfiles.PythonFilter(extra_extensions=(".lua", *PAGE_SUFFIXES))
    batches = watchfiles.watch(*packages, watch_filter=wanted, rust_timeout=1000, yield_on_timeout=True)
    next(batches)
    return ({Path(path) for _, path in batch} for batch in batches)


def reload_forever(cluster: DevCluster, changes: Iterator[set[Path]]) -> None:
    """Reload after each change. If the code doesn't start, show why, and wait for the next change."""
    reported: set[int] = set()
    is_running = True
    for files in changes:
        if files:
            is_running = _reload(cluster, files)
        elif is_running:
            report_exits(cluster, reported)


def _reload(cluster: DevCluster, files: Collection[Path]) -> bool:
    say(f"{min(files).relative_to(CHECKOUT)} changed, reloading...")
    if any(file.parent.name == "migrations" for file in files):
        say("To apply new migrations to all vertices, restart `make dev`.")
    try:
        if all(file.suffix in PAGE_SUFFIXES for file in files):
            cluster.reload_pages()
        else:
            cluster.reload_code()
    except StartError as error:
        say(f"{error}\nThe reload failed. Save a source file to try again.")
        return False
    cluster.write_description(cluster.state.saved.example)  # it lists the process ids
    say("Reloaded.")
    return True
