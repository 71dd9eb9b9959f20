"""Measured figures, printed as lines of JSON."""

import json
import math
import statistics
import sys
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any


@dataclass(frozen=True)
class Figure:
    """One result of the benchmark. The value should not exceed `bar`, or should reach it if `at_least` is set."""

    name: str
    value: float
    unit: str
    bar: float | None = None
    more: dict[str, Any] = field(default_factory=dict)
    at_least: bool = False

    def line(self) -> str:
        """Return the figure as one line of JSON. The values in `more` come last."""
        bar = {} if self.bar is None else {"at least" if self.at_least else "bar": self.bar}
        fixed = {"name": self.name, "value": _rounded(self.value), "unit": self.unit, **bar}
        return json.dumps(fixed | {name: _rounded(value) for name, value in self.more.items()})

    def show(self) -> None:
        """Print the figure on standard output, and a warning on standard error if it misses the bar."""
        print(self.line(), flush=True)
        if self.bar is not None and (self.value < self.bar if self.at_least else self.value > self.bar):
            side = "under" if self.at_least else "over"
            say(f"{self.name}: {self.value:.2f} {self.unit} is {side} the bar of {self.bar:g}")


def of_times(name: str, seconds: Sequence[float], *, share: float = 0.5) -> Figure:
    """Return a quantile of durations in ms, by default the median. Raise ValueError if `seconds` is empty."""
    times = [1000 * each for each in seconds]
    more = {"n": len(times), "min": min(times), "max": max(times)}
    return Figure(name, quantile(times, share), "ms", more=more)


def quantile(values: Sequence[float], share: float) -> float:
    """Return the quantile at `share` (0 to 1), interpolated between two values if necessary."""
    if len(values) == 1:
        return values[0]
    if share == 0.5:
        return statistics.median(values)
    return statistics.quantiles(values, n=100, method="inclusive")[round(100 * share) - 1]


def standard_error(values: Sequence[float], bases: Sequence[float]) -> float:
    """Return the standard error of the ratio of two means, whose values were measured in pairs."""
    ratio = sum(values) / sum(bases)
    residuals = [value - ratio * base for value, base in zip(values, bases, strict=True)]
    return statistics.stdev(residuals) / statistics.mean(bases) / math.sqrt(len(residuals))


def say(line: str) -> None:
    """Print progress on standard error."""
    print(line, file=sys.stderr, flush=True)


def _rounded(value: Any) -> Any:
    return round(value, 2) if isinstance(value, float) else value
