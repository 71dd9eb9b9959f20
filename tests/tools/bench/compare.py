"""`python -m tests.tools.bench.compare COMMIT`: the working tree's costs, relative to those of a commit.

Two clusters run side by side and take turns, so changes of the machine's speed affect both. By default they sign in a
room with a 2-of-3 ECDSA key. The CPU time is that of one signer, in all processes, less the idle load of both clusters.
"""

import argparse
import signal
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from itertools import chain
from pathlib import Path
from statistics import mean, median

from cluster.caller import User
from cluster.cluster import CHECKOUT, UNLIMITED
from tests.tools.bench import history, sides
from tests.tools.bench.figures import Figure, say
from tests.tools.bench.rest import Bench
from tests.tools.bench.service import cpu_of_children, idle_load
from tests.tools.bench.statements import CountingServers
from tests.upgrade.checkout import Checkout, export, resolve
from tests.upgrade.installation import Installation
from tests.upgrade.releases import release_of

EACH = 20  # signatures in one turn
BAR = 1.15


class CountingInstallation(Installation):
    """An installation whose statements can be counted."""

    servers_type = CountingServers


class WithClient(Checkout):
    """A checkout whose processes import its own `client/src`, which also has the server's readers of input."""

    def command(self, *arguments: str) -> list[str | Path]:
        return ["env", "-C", self.source, f"PYTHONPATH={self.source}/client/src", self.python, *arguments]


def turn(sign: Callable[[], float], idle: float) -> dict[str, float]:
    """Return the milliseconds of one signature in a turn."""
    begun, before = time.monotonic(), sum(cpu_of_children().values())
    latency = median(sign() for _ in range(EACH))
    used = sum(cpu_of_children().values()) - before - idle * (time.monotonic() - begun)
    return {"cpu per signer": 1000 * used / (2 * EACH), "latency": 1000 * latency}


def measure(earlier: Callable[[], float], now: Callable[[], float], rounds: int) -> Iterator[Figure]:
    """Yield the median ratios of all rounds, with the means of both sides."""
    for sign in (earlier, now):
        turn(sign, 0)
    idle, pairs = sum(idle_load().values()), []
    for number in range(rounds):
        order = (earlier, now) if number % 2 else (now, earlier)
        turns = {sign: turn(sign, idle) for sign in order}
        pairs.append((turns[earlier], turns[now]))
    for name in pairs[0][0]:
        ratios = [new[name] / old[name] for old, new in pairs]
        more = {"earlier ms": mean(old[name] for old, _ in pairs), "now ms": mean(new[name] for _, new in pairs)}
        yield Figure(f"sign {name} ratio", median(ratios), "", BAR, more | {"min": min(ratios), "max": max(ratios)})


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.tools.bench.compare", description=__doc__)
    parser.add_argument("commit", help="the commit with which to compare the working tree")
    parser.add_argument("--rounds", type=int, default=20, help=f"number of turns of {EACH} signatures on each side")
    text = "measure these parts of `history` instead of signatures"
    parser.add_argument("--only", nargs="+", choices=history.PARTS, default=[], help=text)
    arguments = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the clusters stop their servers
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="vertex-compare-")))
        pool, clusters = stack.enter_context(ThreadPoolExecutor(sides.PARTIES)), []
        earlier = export(resolve(arguments.commit), folder / "source")
        kind, parties = (CountingInstallation, sides.PARTIES) if arguments.only else (Installation, 3)
        for name, checkout in ("earlier", earlier), ("now", Checkout(CHECKOUT, Path(sys.executable))):
            code = WithClient(checkout.source, checkout.python)
            clusters.append(
                kind(release_of(arguments.commit), code, folder / name, parties, {"VERTEX_RATE": UNLIMITED})
            )
        say(f"starting twice {parties} vertices")
        if arguments.only:
            before, now = (stack.enter_context(sides.started(cluster, pool)) for cluster in clusters)
            figures = chain.from_iterable(history.PARTS[part](before, now) for part in arguments.only)
        else:
            benches = [Bench(list(map(User.at, stack.enter_context(each).vertices)), pool) for each in clusters]
            signers = [partial(bench.sign, bench.keygen()[1][:2]) for bench in benches]
            figures = chain(measure(signers[0], signers[1], arguments.rounds))
        for figure in figures:
            figure.show()


if __name__ == "__main__":
    main()
