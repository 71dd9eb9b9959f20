"""The database login, which a secret manager can rotate in `DATABASE_URL_FILE` while a process runs.

The file is read again only after a refused login, so a wrong password in it can't break a process that works.
"""

from collections.abc import Mapping
from typing import Any

import structlog
from django.conf import settings
from vertex_input.errors import InputError

from server.settings.environment import reread
from vertex import back_ends

log = structlog.get_logger()


def rotated_login(refused: Mapping[str, Any]) -> dict[str, str] | None:
    """Return libpq's `user` and `password` from the file, if they differ from those in the refused parameters.

    Return None if the file names another database. That needs a restart, and the old server must not see its password.
    """
    try:
        if not (url := reread("DATABASE_URL", "")):
            return None
        entry = back_ends.database(url)
    except InputError as error:
        log.warning("secret_not_read_again", error=str(error))
        return None
    if any(entry[part] != settings.DATABASES["default"][part] for part in ("HOST", "PORT", "NAME")):
        return None
    login = {"user": entry["USER"], "password": entry["PASSWORD"]}
    return login if any(value != refused.get(name, "") for name, value in login.items()) else None


def keep_login(login: Mapping[str, str]) -> None:
    """Use a login that has worked for this process's later connections."""
    settings.DATABASES["default"].update(USER=login["user"], PASSWORD=login["password"])
    log.info("database_login_rotated")
