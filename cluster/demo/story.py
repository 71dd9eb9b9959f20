"""The steps of the demo. They are printed while they run, and listed at the end with their results and times."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from rich.console import Console
from rich.table import Table


class StepFailed(Exception):
    """The error raised if a step of the demo fails. The message names the step."""


def check(holds: bool, what: str) -> None:
    """Raise AssertionError if `holds` is False, even under `python -O`."""
    if not holds:
        raise AssertionError(what)


@dataclass
class Story:
    console: Console
    steps: list[tuple[str, list[str], float]] = field(default_factory=list)

    @contextmanager
    def step(self, title: str) -> Iterator[Callable[[str], None]]:
        """Yield a function that prints results of the step. Raise StepFailed if the `with` block fails."""
        begun = time.monotonic()
        shown: list[str] = []

        def show(line: str) -> None:
            shown.append(line)
            self.console.print(f"    {line}", style="dim", markup=False, highlight=False)

        self.console.print(f"[bold cyan]{len(self.steps) + 1:2}[/]  {title}", highlight=False)
        try:
            with self.console.status("working"):
                yield show
        except Exception as error:
            raise StepFailed(f"step {len(self.steps) + 1}, {title}: {error}") from error
        self.steps.append((title, shown, time.monotonic() - begun))

    def table(self) -> Table:
        """Return a table of all steps with their last result and their seconds."""
        table = Table("", "step", "result", title="All steps")
        table.add_column("seconds", justify="right")
        for number, (title, shown, seconds) in enumerate(self.steps, 1):
            table.add_row(str(number), title, shown[-1] if shown else "", f"{seconds:.1f}")
        table.add_section()
        table.add_row("", "together", "", f"{sum(seconds for *_, seconds in self.steps):.1f}")
        return table
