"""The names that operators and programs rely on: settings, actions of events, webhooks, tasks and queues."""

import ast
import inspect
import re
from collections.abc import Iterator
from functools import cache
from importlib import import_module
from pathlib import Path

from tests.surface.entries import REQUIRES, Line

APPS = ("vertex", "keystore", "keys", "reshare", "audit", "peers", "wallets", "node", "console")
ACTION = re.compile(r"[a-z_]+\.[a-z_]+")


@cache
def _nodes(folder: Path) -> list[ast.AST]:
    files = (path for path in folder.rglob("*.py") if "migrations" not in path.parts)
    return [node for path in files for node in ast.walk(ast.parse(path.read_text()))]


def _calls(*folders: Path) -> Iterator[ast.Call]:
    return (node for folder in folders for node in _nodes(folder) if isinstance(node, ast.Call))


def _texts(*nodes: ast.AST) -> Iterator[str]:
    within = (each for node in nodes for each in ast.walk(node))
    return (each.value for each in within if isinstance(each, ast.Constant) and isinstance(each.value, str))


def _variables(*folders: Path) -> Iterator[str]:
    """Yield the names in calls such as `env.str("NAME")` and `os.environ.get("NAME")`."""
    for call in _calls(*folders):
        if call.args and re.fullmatch(r"(env|os\.environ)(\.\w+)?|os\.getenv", ast.unparse(call.func)):
            yield from (text for text in _texts(call.args[0]) if re.fullmatch(r"[A-Z][A-Z0-9_]*[A-Z0-9]", text))


def settings(checkout: Path) -> Iterator[Line]:
    """Yield each environment variable with the programs that read it, and the fields of the client's file."""
    from vertex_client.config import FIELDS

    from relay.settings import Settings

    limits = [f"RELAY_{name.upper()}" for name in Settings.__dataclass_fields__ if name.startswith("max_")]
    variables = {
        "vertex": _variables(*(checkout / app for app in APPS)),
        "relay": [*_variables(checkout / "relay"), *limits],
        "client": _variables(checkout / "client" / "src"),
    }
    for program, names in variables.items():
        yield from ((name, [program]) for name in names)
    yield "vertex-client.toml", FIELDS


def events(checkout: Path) -> Iterator[Line]:
    """Yield the actions of the event log by their first part, and the events of webhooks."""
    from keys.notifications.webhooks.events import EVENTS, TEST

    yield "webhooks", [*EVENTS, TEST]
    yield from ((f"log {action.partition('.')[0]}", [action]) for action in _actions(checkout))


def _actions(checkout: Path) -> Iterator[str]:
    """Yield the actions that the code records. Those that it composes come from the rule and from the sentences."""
    from reshare.rule.table import TABLE
    from reshare.rule.types import Kind

    for call in _calls(*(checkout / app for app in APPS)):
        if "record" in ast.unparse(call.func):
            given = [*call.args[:1], *(each.value for each in call.keywords if each.arg == "action")]
            yield from filter(ACTION.fullmatch, _texts(*given))
    yield from (f"reshare.{step.name.replace(' ', '_')}" for step in TABLE)
    yield from (f"reshare.{kind.lower()}" for kind in Kind)
    for module in ("console.toolkit.wording.events", "console.toolkit.sentences", "audit.sentences"):  # newest first
        if (checkout / f"{module.replace('.', '/')}.py").exists():
            yield from import_module(module).SENTENCES


def tasks(checkout: Path) -> Iterator[Line]:
    """Yield Celery's queues, and its tasks with their parameters. A queue keeps its messages during an upgrade."""
    from vertex.celery import app

    app.loader.import_default_modules()
    yield "queues", list(app.amqp.queues)
    for call in _calls(*(checkout / name for name in APPS)):
        yield "queues", _texts(*(each.value for each in call.keywords if each.arg == "queue"))
    manual = "".join(page.read_text() for page in (checkout / "docs").rglob("*.md"))
    for names in re.findall(r"-Q ([a-z,]+)", manual):
        yield "queues", names.split(",")
    for name, task in app.tasks.items():
        if not name.startswith("celery."):
            parameters = inspect.signature(task.run).parameters.values()
            yield name, ["task", *(f"<{n}>" for n, _ in enumerate(parameters, 1))]
            required = (n for n, each in enumerate(parameters, 1) if each.default is each.empty)
            yield name + REQUIRES, [f"<{n}>" for n in required]
