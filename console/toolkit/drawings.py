"""Coordinates of the console's drawings, which templates turn into SVG: a quorum's ring of parties, and a bar chart."""

from collections.abc import Sequence
from dataclasses import dataclass
from math import cos, pi, sin

_CENTRE, _RADIUS = 100.0, 74.0
_BARS_HEIGHT, _BAR_WIDTH, _GAP = 56, 10, 3


@dataclass(frozen=True, slots=True)
class RingNode:
    """A party in the ring: its number, its place, the CSS class of its colour, and the text that hovering shows."""

    number: int
    x: float
    y: float
    tone: str
    title: str


@dataclass(frozen=True, slots=True)
class Ring:
    """The parties of a quorum as nodes on a circle, with the threshold in the middle."""

    threshold: int | None
    nodes: list[RingNode]

    @property
    def radius(self) -> float:
        """The radius of a node. It is smaller if the ring has more than nine nodes."""
        return 17.0 if len(self.nodes) <= 9 else 150.0 / len(self.nodes)

    @property
    def height(self) -> int:
        """The height of the picture. Its width is 200."""
        return round(max((node.y for node in self.nodes), default=_CENTRE) + self.radius + 6)

    @property
    def outline(self) -> str:
        """The points of the polygon that connects the nodes."""
        return " ".join(f"{node.x},{node.y}" for node in self.nodes)


def ring(threshold: int | None, parties: Sequence[tuple[int, str, str]]) -> Ring:
    """Place parties on a circle, the first one at the top. `parties`: number, colour class and hover text."""
    nodes = []
    for place, (number, tone, title) in enumerate(parties):
        angle = 2 * pi * place / len(parties) - pi / 2
        x, y = round(_CENTRE + _RADIUS * cos(angle), 1), round(_CENTRE + _RADIUS * sin(angle), 1)
        nodes.append(RingNode(number, x, y, tone, title))
    return Ring(threshold, nodes)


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
