"""Preparations for the `celery -A vertex` command line, which has no hook that runs before the settings are read."""

import click

from server.core_dumps import forbid_core_dumps
from vertex import dotenv

_NO_REMOTE_CONTROL = (
    "Vertex turns off Celery's remote control, so no worker will reply. Run `manage.py doctor` instead."
)
HINTS = {
    "beat": "Vertex has no beat schedule, so this process will do nothing. `manage.py listen` runs the periodic jobs.",
    "control": _NO_REMOTE_CONTROL,
    "inspect": _NO_REMOTE_CONTROL,
    "status": _NO_REMOTE_CONTROL,
}


def prepare() -> None:
    """Load `.env` if this process is the `celery` command, and warn about a subcommand that Vertex doesn't use."""
    context = click.get_current_context(silent=True)
    if context is None or context.command.name != "celery" or not context.invoked_subcommand:
        return
    forbid_core_dumps()  # the file can contain the master key
    dotenv.load(context.invoked_subcommand)
    if hint := HINTS.get(context.invoked_subcommand):
        click.echo(hint, err=True)
