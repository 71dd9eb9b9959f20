"""The surface of the command lines: commands, flags, and the positions and choices of arguments."""

import argparse
import importlib.util
import pkgutil
import runpy
import sys
import tomllib
from collections.abc import Callable, Iterator
from contextlib import redirect_stderr, redirect_stdout, suppress
from functools import partial
from io import StringIO
from pathlib import Path
from typing import Any
from unittest.mock import patch

from tests.surface.entries import REQUIRES, Line

MODULES = ("server", "audit.verify", "reshare.verify_moves", "vertex.kits.backup_open", "cluster", "cluster.demo")


def commands(checkout: Path) -> Iterator[Line]:
    """Yield the commands of `manage.py`, `vertex`, `python -m …` and `vertex-client`."""
    import typer
    from vertex_client.cli.app import app

    yield from _management("manage.py", partial(runpy.run_path, str(checkout / "manage.py"), run_name="__main__"))
    scripts = tomllib.loads((checkout / "pyproject.toml").read_text())["project"].get("scripts", {})
    if "vertex" in scripts:
        yield from _management("vertex", pkgutil.resolve_name(scripts["vertex"]))
    for module in MODULES:
        if parser := _parser_of(partial(_run_module, module)):
            yield "python -m", [module]
            yield from _argparse(f"python -m {module}", parser)
    yield from _click("vertex-client", typer.main.get_command(app))


def _run_module(name: str) -> None:
    if importlib.util.find_spec(name):
        runpy.run_module(name, run_name="__main__")


def _management(program: str, main: Callable[[], Any]) -> Iterator[Line]:
    """Yield a program's commands and their flags, also those that Django provides."""
    for name in {*_printed_names(main), "init"}:  # one release's help lacks `init`
        if parser := _parser_of(main, name):
            yield program, [name]
            if name != "test":  # its flags differ between Pythons, and it finds no tests of Vertex
                yield from _argparse(f"{program} {name}", parser)


def _printed_names(main: Callable[[], Any]) -> list[str]:
    with (
        patch.object(sys, "argv", ["program", "help", "--commands"]),
        redirect_stdout(StringIO()) as printed,
        suppress(SystemExit),
    ):
        main()
    return printed.getvalue().split()


class _Found(BaseException):
    """The signal that ends a program when it is about to print its help. Its argument is the parser."""


def _parser_of(main: Callable[[], Any], *arguments: str) -> argparse.ArgumentParser | None:
    """Return the parser whose help a program prints for these arguments, or None if it refuses them."""

    def found(parser: argparse.ArgumentParser, file: Any = None) -> None:
        raise _Found(parser)

    with (
        patch.object(argparse.ArgumentParser, "print_help", found),
        patch.object(sys, "argv", ["program", *arguments, "--help"]),
        redirect_stdout(StringIO()),
        redirect_stderr(StringIO()),
    ):
        try:
            main()
        except _Found as signal:
            return signal.args[0]
        except SystemExit:
            pass
    return None


def _argparse(subject: str, parser: argparse.ArgumentParser) -> Iterator[Line]:
    """Yield a parser's lines. Arguments are named by their position."""
    positions = {action: f"<{n}>" for n, action in enumerate(parser._get_positional_actions(), 1)}
    required = []
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            yield subject, action.choices
            for name, each in action.choices.items():
                yield from _argparse(f"{subject} {name}", each)
        elif not isinstance(action, argparse._HelpAction):
            names = action.option_strings or [positions[action]]
            yield subject, names
            yield f"{subject} {names[-1]}", map(str, action.choices or ())
            if action.required and action.nargs != "*":
                required.append(names[-1])
    yield subject + REQUIRES, required


def _click(subject: str, command: Any) -> Iterator[Line]:
    arguments = [each for each in command.params if each.param_type_name == "argument"]
    names = {each.name: [*each.opts, *each.secondary_opts] for each in command.params}
    names |= {each.name: [f"<{n}:{each.name}>"] for n, each in enumerate(arguments, 1)}
    yield subject, [name for each in names.values() for name in each]
    yield subject + REQUIRES, [names[each.name][0] for each in command.params if each.required]
    for name, each in getattr(command, "commands", {}).items():
        yield subject, [name]
        yield from _click(f"{subject} {name}", each)
