"""The commands that enrol custodians, and that make and download recovery kits."""

import os
import re
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Annotated

import typer
from vertex_input.files import read_text
from vertex_input.values import items

from vertex_client.answers import Decision
from vertex_client.arguments import printable
from vertex_client.calls import without_none
from vertex_client.cli import plans
from vertex_client.cli.failures import NEXT_STEPS
from vertex_client.cli.session import (
    NAMES,
    AtOne,
    CommandGroup,
    IdempotencyKey,
    NameLists,
    RequestReason,
    Seconds,
    Session,
    Through,
    Watch,
    typed_id,
)
from vertex_client.cli.show import as_json, text_table, utc
from vertex_client.cli.through import chosen_keys, vertex_at
from vertex_client.errors import VertexError
from vertex_client.routes.custodians import ConfirmedCustodian, NewCustodian
from vertex_client.vertex import Vertex

app = typer.Typer(
    help="List, enrol and remove the custodians of recovery kits.", no_args_is_help=True, cls=CommandGroup
)
kits = typer.Typer(
    help="Create and download recovery kits, and record custodians' drills.", no_args_is_help=True, cls=CommandGroup
)

Name = Annotated[str, typer.Argument(help="The custodian's name at this vertex")]
PublicKey = Annotated[str, typer.Argument(help="The custodian's public key, which `vertex kit show` prints")]
STEPS = {name: NEXT_STEPS[name] for name in ("bad_answer", "access_denied", "you_have_to_be_admin")} | {
    "not_found": "check the name or id, and that the kit is finished",
}


@app.command("list", cls=NameLists)
def list_custodians(context: typer.Context, at: AtOne = None) -> None:
    """List the enrolled custodians."""
    session: Session = context.obj
    with vertex_at(session, at, STEPS) as vertex:
        found = vertex.custodians().results
        if session.json or not found:
            session.line(as_json(found) if session.json else "no custodians: see `vertex-client custodians --help`")
        else:
            rows = [(each.name, each.owner or "(outside)", each.fingerprint) for each in found]
            session.console.print(text_table(("name", "owner", "fingerprint"), rows))


@app.command(cls=NameLists)
def challenge(context: typer.Context, public_key: PublicKey, at: AtOne = None) -> None:
    """Print the challenge that a custodian must decrypt with `vertex kit answer` to be enrolled (admin)."""
    session: Session = context.obj
    with vertex_at(session, at, STEPS) as vertex:
        found = vertex.custodian_challenge(public_key)
        session.line(as_json(found) if session.json else "\n".join(map(printable, found.challenge.splitlines())))


@app.command(cls=NameLists)
def enrol(
    context: typer.Context,
    name: Name,
    public_key: PublicKey,
    *,
    fingerprint: Annotated[
        str, typer.Option(help="The fingerprint that the custodian read to you over a separate channel")
    ],
    code: Annotated[str, typer.Option(help="The custodian's answer to this vertex's challenge")],
    owner: Annotated[str | None, typer.Option(help="The vertex whose company has the private key")] = None,
    outside: Annotated[
        bool, typer.Option("--outside", help="The private key is held outside the vertices' companies")
    ] = False,
    at: AtOne = None,
) -> None:
    """Enrol a custodian (admin, two operators). Every holder of the key must enrol them with the same owner."""
    session: Session = context.obj
    with vertex_at(session, at, STEPS) as vertex:
        if outside == (owner is not None):
            raise ValueError("specify who holds the private key with either --owner VERTEX or --outside")
        made = vertex.enrol_custodian(name, public_key, owner=owner, fingerprint=fingerprint, code=code)
        waits = f"another operator must approve decision {made.decision_id} in the console"
        session.line(as_json(made) if session.json else printable(f"{name} is enrolled" if made.custodian else waits))


@app.command(cls=NameLists)
def remove(context: typer.Context, name: Name, at: AtOne = None) -> None:
    """Remove a custodian by name or fingerprint, and stop open requests that include them (admin)."""
    session: Session = context.obj
    with vertex_at(session, at, STEPS) as vertex:
        vertex.remove_custodian(name)
        session.line(
            "{}" if session.json else f"{printable(name)} was removed, but their key still opens existing kits"
        )


@kits.command(cls=NameLists)
def make(
    context: typer.Context,
    keys: Annotated[list[str] | None, typer.Argument(help="Public keys or their prefixes")] = None,
    *,
    all: Annotated[bool, typer.Option("--all", help="All your keys")] = False,
    custodians: Annotated[
        str | None, typer.Option(help="Enrolled custodians, e.g. x,y or x y. Default: one per company", metavar=NAMES)
    ] = None,
    new_custodian: Annotated[
        list[str] | None,
        typer.Option(
            help="Enrol this custodian when the kit is approved (repeatable). OWNER is a vertex, "
            "or - for an outside custodian. KEY is the public key or a file containing it",
            metavar="NAME:OWNER:KEY",
        ),
    ] = None,
    threshold: Annotated[
        int | None,
        typer.Option("--threshold", "-t", help="Custodians needed for recovery. Default: the key's threshold"),
    ] = None,
    accept_kit_risk: Annotated[
        bool, typer.Option("--accept-kit-risk", help="Allow a kit that takes fewer companies to open than to sign")
    ] = False,
    reason: RequestReason = None,
    through: Through = None,
    idempotency_key: IdempotencyKey = None,
    watch: Watch = True,
    timeout: Seconds = None,
) -> None:
    """Request recovery kits. Every vertex's operators must approve, and a kit can never be revoked."""
    session: Session = context.obj
    with session.quorum(only=through) as quorum, chosen_keys(session, quorum, keys or (), through) as chosen:
        if all == bool(keys):
            raise ValueError("specify either the keys or --all")
        if chosen is None:
            raise ValueError("kits are requested through a single vertex: choose one with --through")
        call = Vertex.make_kits(
            chosen.key_ids,
            all_keys=all or None,
            custodians=None if custodians is None else list(items(custodians)),
            new_custodians=[_new_custodian(typed) for typed in new_custodian or ()],
            threshold=threshold,
            accept_kit_risk=accept_kit_risk or None,
            reason=reason,
        )
        plans.run(plans.Request(session, chosen, idempotency_key, watch, timeout), call)


@kits.command("list", cls=NameLists)
def list_kits(context: typer.Context, at: AtOne = None) -> None:
    """List the kits that can be downloaded from a vertex."""
    session: Session = context.obj
    with vertex_at(session, at, STEPS) as vertex:
        found = list(vertex.each(Vertex.kit_files(limit=1000)))
        lines = [
            f"{utc(each.created_at)} key {each.public_key} plan {each.plan_id} kit {each.kit_id}" for each in found
        ]
        session.line(as_json(found) if session.json else "\n".join(map(printable, lines)) or "no kits")


@kits.command(cls=NameLists)
def download(
    context: typer.Context,
    file: Annotated[Path, typer.Argument(help="The file to create, readable only by you")],
    *,
    key: Annotated[str | None, typer.Option(help="The newest stored kit for this full public key")] = None,
    plan: Annotated[str | None, typer.Option(help="All kits of this plan")] = None,
    kit: Annotated[str | None, typer.Option(help="The kit with this id")] = None,
    at: AtOne = None,
) -> None:
    """Download kits to a file. Keep it as private as an xpub."""
    session: Session = context.obj
    with vertex_at(session, at, STEPS) as vertex, ExitStack() as undo:
        if len(given := without_none(key=key, plan=plan, kit=kit)) != 1:
            raise ValueError("specify one of --key, --plan or --kit: `vertex-client kits list` shows the values")
        with open(file, "x", encoding="utf-8", opener=partial(os.open, mode=0o600)) as out:
            undo.callback(file.unlink)
            text = vertex.download_kits(**{f"{what}_id": typed_id(f"a {what}", x) for what, x in given.items()})
            out.write(text)
        undo.pop_all()
        advice = "give it to each custodian, and ask them to run a drill on their own copy"
        kit_ids = re.findall(r"^Kit: ([0-9a-f]+)", text, re.MULTILINE)
        lines = [f"wrote {printable(str(file))}: {advice}", *(f"kit {kit_id}" for kit_id in kit_ids)]
        session.line(as_json({"file": str(file), "kit_ids": kit_ids}) if session.json else "\n".join(lines))
        for warning in _about_newer_kits(vertex, typed_id("a key", key), kit_ids) if key else ():
            typer.echo(printable(f"warning: {warning}"), err=True)


def _about_newer_kits(vertex: Vertex, key_id: str, downloaded: Sequence[str]) -> Iterator[str]:
    """Yield a warning for each kit that came into the key's ledger after the newest stored one."""
    try:
        listed = vertex.send(replace(Vertex.key_ledger(key_id), as_admin=True)).kits
    except VertexError as error:
        yield f"could not read the ledger, so this key may have a newer kit ({error})"
        return
    for kit in sorted(listed, key=lambda kit: kit.since, reverse=True):
        if kit.kit_id in downloaded:
            return
        yield (
            "the ledger lists a newer kit that is not stored at this vertex. "
            f"Download it from a peer with --kit {kit.kit_id}. If no peer has it, it may come from a failed attempt"
        )


@kits.command(cls=NameLists)
def add_drills(
    context: typer.Context,
    files: Annotated[list[Path], typer.Argument(help="Files written by `vertex kit drill --out`")],
    at: AtOne = None,
) -> None:
    """Record the custodians' drills (admin). The vertex forwards them to its peers."""
    session: Session = context.obj
    with vertex_at(session, at, STEPS) as vertex:
        added = vertex.add_drills("\n".join(_drills_in(file) for file in files))
        session.line(as_json(added) if session.json else f"new drills: {added.new}")


def _drills_in(file: Path) -> str:
    """Return the text of a file of drills. Any other file may be secret, and must not be sent."""
    text = read_text(file)
    if "VERTEXDRILL" not in _unwrapped(text) or "VERTEXSECRETKEY" in _unwrapped(text):
        raise ValueError(f"{file} is not a drill file, so nothing was sent: create one with `vertex kit drill --out`")
    return text


def _new_custodian(typed: str) -> NewCustodian:
    """Return the value of --new-custodian. Of a file, only the public key is sent."""
    name, owner, given = _split(typed, "--new-custodian NAME:OWNER:KEY")
    file = os.path.expanduser(given)
    text = read_text(Path(file)) if os.path.exists(file) else given
    if len(found := set(re.findall("vertex-custodian-[0-9a-f]{0,72}", _unwrapped(text).lower()))) != 1:
        advice = "use the one that `vertex kit show` prints, or a file containing it. The secret key must stay offline"
        cause = "" if found or os.path.exists(file) else ", and there is no such file"
        raise ValueError(f"{name} needs exactly one public key{cause}: {advice}")
    return {"name": name, "owner": owner, "public_key": found.pop()}


def confirmed_custodian(typed: str) -> ConfirmedCustodian:
    """Return the value of --custodian in `decisions approve`. Raises ValueError."""
    name, owner, fingerprint = _split(typed, "--custodian NAME:OWNER:FINGERPRINT")
    return {"name": name, "owner": owner, "fingerprint": fingerprint}


def ask_custodians(decision: Decision, given: Sequence[ConfirmedCustodian]) -> Iterator[ConfirmedCustodian]:
    """Ask for the fingerprint of each new custodian of a kit that is not `given`. Abort if its owner is denied."""
    named = {custodian["name"].lower() for custodian in given}
    for stated in decision.statement.get("custodians", ()):
        if stated.get("new") and stated["name"].lower() not in named:
            name, owner = stated["name"], stated["owner"]
            fingerprint = typer.prompt(printable(f"Fingerprint that {name} read to you"), err=True)
            whose = "outside all companies" if owner is None else f"owned by {owner}"
            typer.confirm(printable(f"Is the key of {name} {whose}?"), abort=True, err=True)
            yield {"name": name, "owner": owner, "fingerprint": fingerprint}


def _split(typed: str, form: str) -> tuple[str, str | None, str]:
    parts = [part.strip() for part in typed.split(":", 2)]
    if len(parts) < 3 or not all(parts):
        raise ValueError(f"a part is missing in {form}. OWNER is the vertex of the custodian's company, or - for none")
    name, owner, last = parts
    return name, None if owner == "-" else owner, last


def _unwrapped(text: str) -> str:
    """Return a text without the line breaks and quotation marks that a mail adds."""
    return re.sub(r"[\s>|]", "", text)
