"""The secrets of a login, which can change in their `_FILE` while a worker runs."""

import structlog
from vertex_input.errors import InputError

from server.settings.environment import reread

log = structlog.get_logger()


def current_secret(name: str, known: str, *, exact: bool = False) -> str:
    """Return what the setting's file contains now. Return `known` if there is no such file, or it can't be used."""
    try:
        return reread(name, known, exact=exact) or known
    except InputError as error:  # some operators delete the file after the start
        log.warning("secret_not_read_again", error=str(error))
        return known
