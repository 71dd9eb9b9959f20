"""Tests that every kind of event has a class, which decides whether its loss in a restore stops the vertex."""

import ast
import re
from collections.abc import Iterator

from audit.reshare_events import receipt_type
from console.toolkit.wording.events import SENTENCES
from keys.safeguards.lost_events import HARMLESS, STOPPING
from keys.sessions.handler import _handlers
from reshare.history.events import HOLDER_STEPS
from reshare.models import Reshare
from reshare.rule.table import TABLE
from reshare.rule.types import Kind
from tests.reshare.acts import ONLY_STORED
from tests.suites.table import CHECKOUT

APPS = ("audit", "keys", "reshare", "peers", "wallets", "node", "console", "server", "vertex")
RECORDER = re.compile(r"\b(_?record|record_each|record_refusal|record_change)\(")
NAME = re.compile(r"(?!\w+\.(add|change|delete|view|propose|approve|export)_)[a-z_]+(\.[a-z_]+)+")  # no permission
TASK = re.compile(r"^@shared_task\(.*\)$", re.MULTILINE)  # its name looks like a kind
# The values of each expression from which the source composes a kind.
VALUES = {
    "session.kind": [kind for kind, _ in _handlers],
    "state": [state for state in Reshare.State.values if state != Reshare.State.WAITING],
    "step": HOLDER_STEPS,
}


def kinds_in(source: str) -> Iterator[str]:
    """Yield the kinds that a module records. A variable stands for every text of the module that looks like a kind."""
    nodes = list(ast.walk(ast.parse(TASK.sub("", source))))
    for call in (node for node in nodes if isinstance(node, ast.Call)):
        if not RECORDER.fullmatch(getattr(call.func, "attr", getattr(call.func, "id", "")) + "("):
            continue
        named = [each.value for each in call.keywords if each.arg == "action"]
        match [*named, *call.args]:
            case [ast.Constant(str(kind)), *_]:
                yield kind
            case [ast.JoinedStr([ast.FormattedValue(value), ast.Constant(end)]), *_]:
                yield from (f"{each}{end}" for each in VALUES[ast.unparse(value)])
            case [ast.JoinedStr([ast.Constant(start), ast.FormattedValue(value)]), *_]:
                yield from (f"{start}{each}" for each in VALUES[ast.unparse(value)])
            case [ast.Name() | ast.Attribute() | ast.Subscript() | ast.IfExp(), *_]:
                texts = (str(node.value) for node in nodes if isinstance(node, ast.Constant))
                yield from filter(NAME.fullmatch, texts)
            case _:
                yield from map(ast.unparse, named)  # no class has this name, so the test shows the expression


def test_every_kind_of_event_has_one_class() -> None:
    sources = (path.read_text() for app in APPS for path in (CHECKOUT / app).rglob("*.py"))
    recorded = {kind for source in sources if RECORDER.search(source) for kind in kinds_in(source)}
    recorded |= {*(f"reshare.{step.name.replace(' ', '_')}" for step in TABLE), *map(receipt_type, Kind)}
    classed = STOPPING.keys() | HARMLESS.keys()
    assert (recorded | SENTENCES.keys()) - classed == set(), (
        "give these kinds a class in keys/safeguards/lost_events.py"
    )
    assert classed - recorded == ONLY_STORED
    assert STOPPING.keys() & HARMLESS.keys() == set()
