"""Options and arguments that several commands share."""

import os
import re
import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import islice
from pathlib import Path
from typing import Annotated, Any

import typer
from rich.console import Console
from typer.core import TyperCommand, TyperGroup

from vertex_client import arguments
from vertex_client.cli.failures import report_failures, report_retries, report_unknown_outcome
from vertex_client.cli.recovery import RECOVERY, RunningCommand
from vertex_client.config import ONLY_VERTEX, load
from vertex_client.quorum import Key, Quorum
from vertex_client.vertex import Vertex

NAMES = "NAMES"  # the metavar of an option that takes several names
SHORTEST_KEY = 16  # characters of a word after several names that is a public key, and no further name


def _with_plain_flags(params: list[Any]) -> list[Any]:
    """Return the parameters with no value in the help of flags. Typer would show `<bool>`, as if they took one."""
    for param in params:
        if getattr(param, "is_flag", False):
            param.metavar = ""
    return params


class CommandGroup(TyperGroup):
    """The class of all groups of commands."""

    def get_params(self, ctx: Any) -> list[Any]:
        return _with_plain_flags(super().get_params(ctx))


class NameLists(TyperCommand):
    """The class of all commands. Options with the metavar NAMES take several words."""

    def get_params(self, ctx: Any) -> list[Any]:
        return _with_plain_flags(super().get_params(ctx))

    def invoke(self, ctx: Any) -> Any:
        """Run the command. If it changes state, track its requests, so that a failure gets safe advice."""
        name = f"{ctx.parent.command.name} {self.name}" if ctx.parent.parent else str(self.name)
        if name not in RECOVERY:
            return super().invoke(ctx)
        with report_unknown_outcome(RunningCommand(RECOVERY[name], ctx.params, ctx.obj.command), ctx.obj.json):
            return super().invoke(ctx)

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Parse the arguments. `--by a b` has the same effect as `--by a,b`."""
        options: dict[str, Any] = {
            name: param for param in self.params if param.param_type_name == "option" for name in param.opts
        }
        groups: list[list[str]] = []  # each is an argument, or an option with its values
        lists: list[list[str]] = []
        words = iter(args)
        for word in words:
            name, equals, value = word.partition("=")
            if word == "--":
                groups += [[word], *([each] for each in words)]
            elif name in options and not options[name].is_flag:
                if not options[name].multiple and any(group[0] in options[name].opts for group in groups):
                    ctx.fail(f"{name} can only be given once")
                groups.append([name, value] if equals else [name, *islice(words, 1)])
                lists += groups[-1:] if options[name].metavar == NAMES else []
            elif lists and groups[-1] is lists[-1] and not word.startswith("-"):
                groups[-1].append(word)
            else:
                groups.append([word])
        required = any(param.required and param.param_type_name == "argument" for param in self.params)
        if required and all(group[0].startswith("-") for group in groups):  # the argument follows a list
            for group in reversed(lists):
                if len(group) == 3 or (len(group) > 3 and len(group[-1]) >= SHORTEST_KEY):
                    groups.insert(0, [group.pop()])
                    break
        joined = [[group[0], ",".join(group[1:])] if len(group) > 2 else group for group in groups]
        return super().parse_args(ctx, [word for group in joined for word in group])


@dataclass
class Session:
    """The options before the command's name, such as `--json`."""

    config: Path | None
    cluster: Path | None
    json: bool
    console: Console
    retry_for: float | None = None

    @contextmanager
    def quorum(self, *, new_tokens: bool = False, only: str | None = None) -> Iterator[Quorum]:
        """Open a client of the configured vertices. If the `with` block fails, print the error and exit.

        `only` is the value of `--at` or `--through`, if the command calls no other vertex.
        """
        with report_failures(self.json), report_retries(self.json):
            vertices = load(self.config, self.cluster, new_tokens, only)
            with Quorum({name: self.with_options(vertex) for name, vertex in vertices.items()}) as quorum:
                yield quorum

    def with_options(self, vertex: Vertex) -> Vertex:
        """Return a client in which this session's options replace those of the configuration."""
        return vertex if self.retry_for is None else vertex.with_retry_for(self.retry_for)

    def line(self, text: str) -> None:
        """Print one line to standard output, without wrapping or colours."""
        self.console.print(text, soft_wrap=True, markup=False, highlight=False)

    def command(self, *words: str, at: str | None = None) -> str:
        """Return a command line with this session's configuration, for advice. `at` is the value of `--at`."""
        paths = {"--config": self.config, "--cluster": self.cluster}
        options = [word for option, path in paths.items() if path is not None for word in (option, str(path))]
        words += () if at is None else ("--at", at)
        return arguments.printable(shlex.join(["vertex-client", *options, *words]))

    def warn_of_missing_parties(self, key: Key) -> None:
        """Print the vertices that did not answer, if one of them may be a party of the key."""
        if len(key.shares) < len(key.parties) and not self.json:
            for name, error in key.failures.items():
                typer.echo(f"{name} was skipped, so any share it holds is unchanged: {error}", err=True)


def parse_seconds(text: str) -> float:
    """Return the seconds in an option such as `90` or `2min`."""
    try:
        return arguments.wait("it", float(text) if re.fullmatch(r"inf|[+-]?\.?\d+\.?\d*(e[+-]?\d+)?", text) else text)
    except ValueError as error:
        raise typer.BadParameter(str(error)) from None


def _rid(text: str) -> str:
    if not re.fullmatch(r"[\w-]+", rid := arguments.digits(text), re.ASCII):
        raise typer.BadParameter("it must be hex digits: `vertex-client status` lists the open reshares")
    return rid


At = Annotated[list[str] | None, typer.Argument(help="Vertex names. Default: all")]
PublicKey = Annotated[str, typer.Argument(help="The public key or a prefix of it")]
Rid = Annotated[str, typer.Argument(help="The reshare's rid", parser=_rid, metavar="RID")]
AnyRid = Annotated[
    str | None, typer.Argument(help="The reshare's rid, by default all open reshares", parser=_rid, metavar="[RID]")
]
Threshold = Annotated[int, typer.Option("--threshold", "-t", help="How many vertices must sign")]
KeyName = Annotated[str | None, typer.Option(help="A name for the key, shown in lists and consoles")]
By = Annotated[str | None, typer.Option(help="Vertices that sign, e.g. a,b or a b", metavar=NAMES)]
AtOne = Annotated[str | None, typer.Option(help="The vertex to call, if there are several")]
ProposedCallers = Annotated[
    str | None, typer.Option(help="Propose which vertices may request signatures, e.g. a,b or a b", metavar=NAMES)
]
RequestReason = Annotated[
    str | None, typer.Option(help="Reason for the request, shown to every vertex's operators (up to 200 characters)")
]
Through = Annotated[str | None, typer.Option(help="Call only this vertex, which coordinates with its peers")]
Signers = Annotated[
    list[str] | None, typer.Option(help="Peers that sign, e.g. b,c or b c. Default: any", metavar=NAMES)
]
Wait = Annotated[
    float | None,
    typer.Option(help="How long to wait for approvals, e.g. 90 or 2h", parser=parse_seconds, metavar="TIME"),
]
IdempotencyKey = Annotated[
    str | None, typer.Option(help="A unique key for this request. Retrying with the same key returns its result")
]
Yes = Annotated[bool, typer.Option("--yes", help="Don't ask for confirmation")]
Reason = Annotated[str | None, typer.Option(help="The reason, for the event log")]
Watch = Annotated[bool, typer.Option(help="Show progress until the request finishes")]
Seconds = Annotated[
    float | None,
    typer.Option(help="Stop watching after this long, e.g. 90 or 2min", parser=parse_seconds, metavar="TIME"),
]


def session_of(config: Path | None, cluster: Path | None, json: bool, retry_for: float | None = None) -> Session:
    """Return a session with these options. Without a terminal, its tables are 160 columns wide."""
    return Session(config, cluster, json, Console(width=None if os.isatty(1) else 160, emoji=False), retry_for)


def split_names(quorum: Quorum, words: Sequence[str] | str) -> list[str]:
    """Return the names in words such as `a,b` and `a b`. Raises ValueError if there are none."""
    found = arguments.names([words] if isinstance(words, str) else words, quorum.vertices)
    if not found:
        raise ValueError(f"the list of vertices is empty: choose from {', '.join(quorum.vertices)}")
    return found


def one_vertex(quorum: Quorum, option: str, typed: str | None) -> str:
    """Return the name in an option that takes one vertex, by default that of the only vertex. Raises ValueError."""
    known = ", ".join(quorum.vertices)
    if typed is None and len(quorum.vertices) > 1:
        raise ValueError(f"several vertices are configured: choose one of {known} with {option}")
    name, *others = list(quorum.vertices) if typed is None else split_names(quorum, typed)
    if others:
        raise ValueError(f"{option} takes one vertex: choose one of {known}")
    if name != ONLY_VERTEX and list(quorum.vertices) == [ONLY_VERTEX]:  # $VERTEX_CLIENT_URL gives it no name
        if name != (own := quorum.vertices[ONLY_VERTEX].card().name):
            shown = arguments.shown
            raise ValueError(f"there is no vertex {shown(name)}; the only one is {shown(own)}: omit {option}")
        return ONLY_VERTEX
    if name not in quorum.vertices:
        raise ValueError(f"there is no vertex {arguments.shown(name)}; choose from {known}")
    return name


def refuse_without_through(what: str, options: Mapping[str, object]) -> None:
    """Raise ValueError if one of these options has a value, because `what` calls several vertices."""
    for option, value in options.items():
        if value is not None:
            raise ValueError(f"{option} is only for {what} through one vertex: add --through VERTEX")


def typed_id(what: str, typed: str) -> str:
    """Return the id of an operation, a move or a decision. Raises ValueError, so that no other route is called."""
    if not re.fullmatch(r"[\w-]+", found := arguments.digits(typed), re.ASCII):
        raise ValueError(f"{arguments.shown(typed)!r} is not the id of {what}: copy it again")
    return found


def one_of(what: str, typed: str, names: Collection[str]) -> str:
    """Return the one of `names` that was typed, in any case and with or without hyphens. Raises ValueError."""
    name = re.sub(r"[-_]", "", typed.strip().lower())
    if name not in names:
        raise ValueError(f"there is no {what} {arguments.shown(typed)}. Use one of {', '.join(names)}")
    return name
