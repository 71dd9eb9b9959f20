"""Orders that make a process of one vertex kill or suspend itself at a point that `points` lists."""

import json
import os
import uuid
from dataclasses import dataclass
from pathlib import Path

from tests.faults.armed import ARMED, FIRED, READY
from tests.faults.points import Point


@dataclass(frozen=True, slots=True)
class Order:
    """An order to a process to kill or suspend itself. The order is a file, which the process moves when it obeys."""

    folder: Path
    name: str

    @property
    def fired_at(self) -> float | None:
        """The time (Unix seconds) at which a process obeyed the order. It is None until then."""
        try:
            return (self.folder / FIRED / self.name).stat().st_mtime
        except FileNotFoundError:
            return None

    def withdraw(self) -> None:
        (self.folder / ARMED / self.name).unlink(missing_ok=True)


def arm(folder: Path, point: Point, *, party: str = "", action: str = "kill") -> Order:
    """Order the next process that reaches the point to kill or suspend itself.

    `party`: the identity (hex) of a party. If it is set, processes that work for another party don't obey.
    """
    (folder / ARMED).mkdir(parents=True, exist_ok=True)
    (folder / FIRED).mkdir(exist_ok=True)
    (folder / READY).mkdir(exist_ok=True)
    order = Order(folder, f"{uuid.uuid4().hex}.json")
    wanted = {"site": point.site, "label": point.label, "when": point.when, "party": party, "action": action}
    written = folder / f"{order.name}.new"
    written.write_text(json.dumps(wanted))
    written.rename(folder / ARMED / order.name)
    return order


def ready(folder: Path, leader: int) -> bool:
    """Return whether a process in the process group of `leader` is ready to obey orders."""
    for path in (folder / READY).glob("*"):
        try:
            if os.getpgid(int(path.name)) == leader:
                return True
        except ProcessLookupError:
            continue
    return False
