"""Coordinates of the console's drawings, which templates turn into SVG: a quorum's ring of parties, and a bar chart."""

from collections.abc import Sequence
from dataclasses import dataclass
from math import cos, pi, sin

from django.utils.text import Truncator

from audit.names import RemovedName, TypedName

_CENTRE_X, _CENTRE_Y, _RADIUS_X, _RADIUS_Y = 150.0, 90.0, 104.0, 74.0
_NAMED, _LETTERS = 8, 12  # the most nodes that have room for a name, and the longest name that fits
_BARS_HEIGHT, _BAR_WIDTH, _GAP = 56, 10, 3


@dataclass(frozen=True, slots=True)
class RingNode:
    """A holder in the ring: its name, its place, the CSS class of its colour, and the text that hovering shows."""

    name: str
    x: int
    y: int
    tone: str
    title: str


@dataclass(frozen=True, slots=True)
class Ring:
    """The holders of a key as nodes on an ellipse, with the threshold in the middle. It is 300 units wide."""

    threshold: int | None
    nodes: list[RingNode]

    @property
    def has_names(self) -> bool:
        """True if the nodes have room for names. Otherwise they are dots."""
        return len(self.nodes) <= _NAMED

    @property
    def height(self) -> int:
        """The height of the picture."""
        return max([110, *(node.y for node in self.nodes)]) + 16

    @property
    def outline(self) -> str:
        """The points of the polygon that connects the nodes."""
        return " ".join(f"{node.x},{node.y}" for node in self.nodes)


def ring(threshold: int | None, parties: Sequence[tuple[str | None, str, str]]) -> Ring:
    """Place holders on an ellipse, the first one at the top. `parties`: name, colour class and hover text."""
    nodes = []
    for place, (name, tone, title) in enumerate(parties):
        angle = 2 * pi * place / len(parties) - pi / 2
        x, y = round(_CENTRE_X + _RADIUS_X * cos(angle)), round(_CENTRE_Y + _RADIUS_Y * sin(angle))
        nodes.append(RingNode(_short_name(name), x, y, tone, title))
    return Ring(threshold, nodes)


def _short_name(name: str | None) -> str:
    """Return a name that fits into a node. One that is not verified gets a question mark, which no peer's name has."""
    if name is None:
        return "unknown?"
    if isinstance(name, RemovedName):
        return "removed"
    return (
        f"“{Truncator(name).chars(_LETTERS - 2)}”?" if isinstance(name, TypedName) else Truncator(name).chars(_LETTERS)
    )


@dataclass(frozen=True, slots=True)
class Bar:
    x: int
    y: float
    height: float
    title: str


@dataclass(frozen=True, slots=True)
class Chart:
    """A bar chart. Its size is that of the SVG's view box."""

    bars: list[Bar]
    width: int
    height: int = _BARS_HEIGHT
    bar_width: int = _BAR_WIDTH


def bar_chart(values: Sequence[tuple[str, int]]) -> Chart:
    """Draw a bar for each label and value. A value above 0 is always visible."""
    highest = max((value for _, value in values), default=0) or 1
    bars = []
    for place, (label, value) in enumerate(values):
        height = max(round(value / highest * _BARS_HEIGHT, 1), 2.0) if value else 0.0
        bars.append(Bar(place * (_BAR_WIDTH + _GAP), _BARS_HEIGHT - height, height, f"{label}: {value}"))
    return Chart(bars, len(values) * (_BAR_WIDTH + _GAP) - _GAP)
