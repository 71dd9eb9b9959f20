"""The commands that back up one vertex's share, and restore it at another vertex."""

import json
import os
from dataclasses import replace
from pathlib import Path
from typing import Annotated, cast

import typer
from vertex_input.errors import InputError
from vertex_input.files import read_text
from vertex_input.inputs import parse_json

from vertex_client.answers import SCHEMES, Scheme
from vertex_client.arguments import printable
from vertex_client.cli.failures import NEXT_STEPS
from vertex_client.cli.session import AtOne, CommandGroup, NameLists, PublicKey, Reason, Session, Yes, one_of, typed_id
from vertex_client.cli.show import as_json, utc
from vertex_client.cli.through import key_at, vertex_at
from vertex_client.config import write_private
from vertex_client.quorum.finding import NoSuchKey

app = typer.Typer(
    help="Back up a vertex's share, or restore it if the vertex is lost.", no_args_is_help=True, cls=CommandGroup
)

# The usual advice for these errors is about reshares and other parties.
STEPS = {name: step for name, step in NEXT_STEPS.items() if name not in ("reshare_conflict", "executor_result")}
AGREE = "Is the share's old vertex permanently gone, with no reshare in progress and no party banned since the backup?"


@app.command(cls=NameLists)
def save(
    context: typer.Context,
    public_key: PublicKey,
    file: Annotated[Path, typer.Argument(help="The backup file to create")],
    at: AtOne = None,
    admin: Annotated[
        bool, typer.Option("--admin", help="Act as an operator (the default if you have no API key)")
    ] = False,
) -> None:
    """Back up this vertex's share. The backup stays in the ledger until operators declare it destroyed."""
    session: Session = context.obj
    with vertex_at(session, at, STEPS) as vertex:
        # Check the file first, because the ledger would also list a backup that can't be stored.
        if os.path.lexists(file):
            raise InputError(f"{file} already exists: choose a new file name")
        if not (file.parent.is_dir() and os.access(file.parent, os.W_OK | os.X_OK)):
            raise InputError(f"{file.parent} is not a writable folder: choose another location")
        if admin:
            if not vertex.access.admin_token:
                raise InputError("--admin needs an operator's token: set it as the admin token")
            vertex.access = replace(vertex.access, api_key=None)
        as_user = bool(vertex.access.api_key)
        try:
            key = key_at(vertex, public_key)
        except NoSuchKey as error:
            raise NoSuchKey(
                f"{error}. To back up another user's share, add --admin" if as_user else str(error)
            ) from error
        backup = vertex.backup_share(key.scheme, key.key_id) if as_user else vertex.backup_share_as_operator(key.key_id)
        about = {"scheme": key.scheme, "export_type": backup.export_type}
        write_private(file, json.dumps(about | {"key_share": backup.key_share}))
        text = f"wrote the {backup.export_type} backup to {file}. It becomes outdated at the next reshare or refresh"
        session.line(json.dumps(about) if session.json else printable(text))


@app.command(cls=NameLists)
def restore(
    context: typer.Context,
    file: Annotated[Path, typer.Argument(help="The backup, or the output of `vertex backup_open`")],
    scheme: Annotated[
        str | None, typer.Option(help=f"{' | '.join(SCHEMES)}. Default: the scheme in the file, or ecdsa")
    ] = None,
    at: AtOne = None,
) -> None:
    """Restore a share from a backup. It stays suspended until operators approve its use."""
    session: Session = context.obj
    with vertex_at(session, at, STEPS) as vertex:
        text = read_text(file).strip()
        saved = parse_json(text, str(file)) if text.startswith("{") else {"key_share": text}
        if not (isinstance(backup := saved.get("key_share"), str) and backup):
            raise InputError(f"{file} contains no backup: use a file written by `backup save` or `vertex backup_open`")
        chosen = cast("Scheme", one_of("scheme", scheme or str(saved.get("scheme", "ecdsa")), SCHEMES))
        restored = vertex.restore_share(chosen, key_share=backup)
        if session.json:
            session.line(as_json(restored))
            return
        session.line(
            f"restored the share from the backup of {utc(restored.bans_known_until)} UTC; it is suspended for now"
        )
        session.line(f"→ attach its policy, then: {session.command('backup', 'agree', restored.key_id, at=at)}")


@app.command(cls=NameLists)
def agree(
    context: typer.Context,
    key: Annotated[str, typer.Argument(help="The restored share's id, or its full public key")],
    reason: Reason = None,
    at: AtOne = None,
    yes: Yes = False,
) -> None:
    """Approve the use of a restored share (admin, two operators)."""
    session: Session = context.obj
    with vertex_at(session, at, STEPS) as vertex:
        key_id = typed_id("a key", key)
        if not yes:
            typer.confirm(AGREE, abort=True, err=True)
        answer = vertex.agree_to_share(key_id, reason=reason)
        text = (
            "the share can now be used"
            if answer.agreed
            else "another operator must agree on the key's page in the console"
        )
        session.line(as_json(answer) if session.json else text)
