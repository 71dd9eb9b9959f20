"""Named checks. Each prints one line, and a failed one doesn't end the run."""

import time
import traceback
from contextlib import contextmanager
from pathlib import Path

PATIENCE = 120  # seconds after which a wait counts as a hang


class Checks:
    """The checks of a run. Several processes can add to them, because results go to files in `folder`."""

    def __init__(self, folder: Path):
        self._results = folder / "checks.log"
        self._failures = folder / "failures.log"

    @contextmanager
    def __call__(self, claim):
        """Run the block as one check. It fails if the block raises an exception."""
        try:
            yield
        except Exception as error:
            with self._failures.open("a") as file:
                print(claim, traceback.format_exc(), sep="\n", file=file)
            self._record(f"FAIL  {claim}: {type(error).__name__}: {' '.join(str(error).split())[:600]}")
        else:
            self._record(f"ok    {claim}")

    def _record(self, line):
        print(line, flush=True)
        with self._results.open("a") as file:
            print(line, file=file)

    def count(self, result):
        """Return how many checks ended with `ok`, or with `FAIL`."""
        lines = self._results.read_text().splitlines() if self._results.exists() else []
        return sum(line.startswith(result) for line in lines)


def same(found, expected):
    assert found == expected, f"expected {expected!r}, found {found!r}"


def contains(text, part):
    assert part in text, f"expected {part!r} in {text!r}"


def until(read, expected):
    """Wait until `read` returns the expected value. Fail with its last value after `PATIENCE` seconds."""
    deadline = time.monotonic() + PATIENCE
    while (found := read()) != expected and time.monotonic() < deadline:
        time.sleep(0.2)
    same(found, expected)
