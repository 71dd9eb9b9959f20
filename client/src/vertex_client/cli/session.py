"""Options and arguments that several commands share."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Any

import typer
from rich.console import Console
from typer.core import TyperCommand

from vertex_client.cli.failures import report_failures
from vertex_client.config import load
from vertex_client.quorum import Quorum

NAME_LISTS = ("--by", "--to", "--absent")


class NameLists(TyperCommand):
    """A command whose options `--by`, `--to` and `--absent` take names separated by commas or by spaces."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Parse the arguments. `KEY --by a b` has the same effect as `KEY --by a,b`.

        This doesn't work for `--by a b KEY`, because KEY could be a third name."""
        joined: list[str] = []
        for arg in args:
            follows_name = len(joined) > 2 and joined[-2] in NAME_LISTS
            if follows_name and not joined[0].startswith("-") and not arg.startswith("-"):
                joined[-1] += f",{arg}"
            else:
                joined.append(arg)
        return super().parse_args(ctx, joined)


@dataclass
class Session:
    """The options before the command's name, such as `--json`."""

    config: Path | None
    cluster: Path | None
    json: bool
    console: Console

    @contextmanager
    def quorum(self, *, new_tokens: bool = False) -> Iterator[Quorum]:
        """Open a client of the configured vertices. If the `with` block fails, print the error and exit."""
        with report_failures(self.json), Quorum(load(self.config, self.cluster, new_tokens)) as quorum:
            yield quorum

    def line(self, text: str) -> None:
        """Print one line to standard output, without wrapping or colours."""
        self.console.print(text, soft_wrap=True, markup=False, highlight=False)


At = Annotated[list[str] | None, typer.Argument(help="Names of vertices, by default all")]
PublicKey = Annotated[str, typer.Argument(help="The public key, or its first digits")]
Rid = Annotated[str, typer.Argument(help="The reshare's rid")]
By = Annotated[str | None, typer.Option(help="The vertices that sign: a b, or a,b")]
Reason = Annotated[str | None, typer.Option(help="The reason, for the event log")]
Watch = Annotated[bool, typer.Option(help="Show the progress until the reshare is complete")]
Seconds = Annotated[float | None, typer.Option(help="Stop watching after so many seconds")]


def session_of(config: Path | None, cluster: Path | None, json: bool) -> Session:
    """Return a session with these options. Without a terminal, its tables are 160 columns wide."""
    return Session(config, cluster, json, Console(width=None if os.isatty(1) else 160))


def split_names(listed: str | None) -> list[str] | None:
    """Split `a,b,c` into its names."""
    return None if listed is None else [name.strip() for name in listed.split(",") if name.strip()]
