"""The frame of a management command that also runs without settings and without Django."""

import sys
from argparse import SUPPRESS, ArgumentParser
from collections.abc import Callable, Iterable
from typing import Any

from vertex.version import VERSION

# Django gives these options to every management command, so scripts may pass them. They have no effect here.
_FLAGS = ("--traceback", "--no-color", "--force-color", "--skip-checks")
_OPTIONS = ("--settings", "--pythonpath")


class Failed(Exception):
    """The error that ends a command with this exit code."""

    def __init__(self, message: str, code: int = 1) -> None:
        super().__init__(message)
        self.code = code


def run(command: Callable[..., Iterable[str]], parser: ArgumentParser, arguments: list[str] | None) -> int:
    """Call a command with the parsed arguments, and print the lines that it yields. Return the exit code."""
    for flag in _FLAGS:
        parser.add_argument(flag, action="store_true", help=SUPPRESS)
    for option in _OPTIONS:
        parser.add_argument(option, help=SUPPRESS)
    parser.add_argument("-v", "--verbosity", type=int, choices=range(4), help=SUPPRESS)
    parser.add_argument("--version", action="version", version=VERSION, help=SUPPRESS)
    options: dict[str, Any] = vars(parser.parse_args(arguments))
    encoding = sys.stdout.encoding or "utf-8"
    try:
        for line in command(**options):
            sys.stdout.write(f"{line}\n".encode(encoding, "backslashreplace").decode(encoding))
    except Failed as error:
        sys.stderr.write(f"{error}\n")
        return error.code
    return 0
