"""`python -m tests.faults.armed <folder> <program…>`: runs a program of a vertex that can be ordered to kill or suspend
itself.

The program looks for orders before and after each call of a function that `points.SITES` lists. An order is a file in
`<folder>/armed`. Before a process obeys an order, it moves the file to `<folder>/fired`, so that no other process obeys
the same order.
"""

import functools
import importlib
import json
import os
import runpy
import signal
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

from tests.faults.points import ANY_PARTY, SITES, Site, SiteCall, When

ARMED, FIRED, READY = "armed", "fired", "ready"
SIGNALS = {"kill": signal.SIGKILL, "stop": signal.SIGSTOP}


def wrap(site: Site, hit: Callable[[str, When, SiteCall], None]) -> None:
    """Replace a function of the product, so that each call of it also calls `hit` before and afterwards. Raise
    AttributeError or ImportError if the function does not exist.
    """
    module_name, _, path = site.target.partition(":")
    owner: Any = importlib.import_module(module_name)
    *outer, name = path.split(".")
    for part in outer:
        owner = getattr(owner, part)
    real = getattr(owner, name)

    @functools.wraps(real)
    def wrapped(*args: Any, **kwargs: Any) -> Any:
        seen = site.read(*args, **kwargs)
        hit(site.name, When.BEFORE, seen)
        result = real(*args, **kwargs)
        hit(site.name, When.AFTER, seen)
        return result

    setattr(owner, name, wrapped)


class Orders:
    """The orders for one process to kill or suspend itself. They are small files in a folder."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        for name in (ARMED, FIRED, READY):
            (folder / name).mkdir(exist_ok=True)

    def hit(self, site: str, when: When, seen: SiteCall) -> None:
        for order in list((self._folder / ARMED).glob("*.json")):
            try:
                wanted = json.loads(order.read_text())
            except FileNotFoundError:  # another thread has obeyed the order, or the order was withdrawn
                continue
            here = (wanted["site"], wanted["when"]) == (site, when) and seen.label in wanted["label"].split("|")
            if here and (wanted["party"] in ("", seen.party) or seen.party == ANY_PARTY):
                self._carry_out(order, wanted["action"])

    def _carry_out(self, order: Path, action: str) -> None:
        fired = self._folder / FIRED / order.name
        try:
            order.rename(fired)
        except FileNotFoundError:
            return
        os.utime(fired)
        os.kill(os.getpid(), SIGNALS[action])

    def ready(self) -> None:
        """Write a file that tells the harness that this process is ready."""
        (self._folder / READY / str(os.getpid())).touch()


def main() -> None:
    folder, *program = sys.argv[1:]
    orders = Orders(Path(folder))
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "vertex.settings")
    sys.path.insert(0, os.getcwd())
    import django

    django.setup()
    for site in SITES.values():
        wrap(site, orders.hit)
    if program[0] == "-m":
        from celery.signals import worker_ready

        worker_ready.connect(lambda **_: orders.ready(), weak=False)
        sys.argv = program[1:]
        runpy.run_module(program[1], run_name="__main__", alter_sys=True)
    else:
        orders.ready()
        sys.argv = program
        runpy.run_path(program[0], run_name="__main__")


if __name__ == "__main__":
    main()
