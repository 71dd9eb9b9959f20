"""The `.env` file of a checkout, which `manage.py` and `celery` add to their environment.

A process whose environment already has all required settings ignores the file. Tests, clusters and installations
always have them, so a developer's file can't change their optional settings, such as `VERTEX_TWO_PERSON`.
"""

import os
import sys
from collections.abc import Collection
from pathlib import Path

from vertex_input.errors import InputError
from vertex_input.files import read_text

from server.settings.env_files import read_env

ROOT = Path(__file__).resolve().parent.parent  # a checkout, or site-packages
FILE_VARIABLE = "VERTEX_DOTENV"  # names a file that is always read. If it is empty, no file is read
REQUIRED = ("DATABASE_URL", "REDIS_URL", "VERTEX_SECRET_KEY")
RELAY_REQUIRED = ("RELAY_API_KEYS",)
# The commands that open the keystore. Other commands get no variable that starts with one of `KEYSTORE_SECRETS`.
KEYSTORE_COMMANDS = frozenset(
    {
        "worker",
        "audit_heads",
        "decommission",
        "doctor",
        "keystore_check",
        "keystore_retry",
        "keystore_rotate",
        "keystore_tpm",
    }
)
KEYSTORE_SECRETS = (
    "VERTEX_MASTER_KEY",
    "VERTEX_PKCS11_PIN",
    "VERTEX_VAULT_ROLE_ID",
    "VERTEX_VAULT_SECRET_ID",
    "VERTEX_VAULT_TOKEN",
)


def is_checkout() -> bool:
    """Return whether this code runs from a checkout rather than from an installed package."""
    return (ROOT / "manage.py").exists() and (ROOT / "hatch_build.py").exists()


def load(command: str) -> None:
    """Add the file's variables for a subcommand of `manage.py` or `celery`. Exit if the file is invalid.

    The real environment wins, also if it has `X_FILE` where the file has `X`, or the other way round.
    """
    file = _find(RELAY_REQUIRED if command == "relay" else REQUIRED)
    if file is None:
        return
    try:
        variables = read_env(read_text(file), str(file), os.environ)
    except InputError as error:
        sys.exit(f"the settings can't be used: {error}")
    if FILE_VARIABLE not in os.environ and _needs(command, "DATABASE_URL") and _is_set("DATABASE_URL"):
        sys.stderr.write(f"Warning: DATABASE_URL comes from the environment, but other settings come from {file}\n")
    added = {name: value for name, value in variables.items() if _needs(command, name) and not _is_set(name)}
    os.environb.update({name.encode(): value.encode() for name, value in added.items()})  # also in an ASCII locale
    os.environ[FILE_VARIABLE] = str(file)  # otherwise the child process of `runserver` would report the file as ignored


def advice() -> str:
    """Return the next step for a developer whose settings are invalid, or an empty string."""
    if file := os.environ.get(FILE_VARIABLE):
        return f"\nThe settings come from {file} and the environment."
    if is_checkout() and not (ROOT / ".env").exists() and not all(map(_is_set, REQUIRED)):
        return "\nCopy .env.example to .env and fill it in, or copy .dev/example.env while `make dev` is running."
    return ""


def _find(required: Collection[str]) -> Path | None:
    if (named := os.environ.get(FILE_VARIABLE)) is not None:
        return Path(named) if named else None
    file = ROOT / ".env"
    if not (is_checkout() and file.is_file()):
        return None
    if not all(map(_is_set, required)):
        return file
    if sys.stderr.isatty():
        sys.stderr.write(
            f".env is ignored, because the environment sets {', '.join(required)}. "
            f"To read it anyway, set {FILE_VARIABLE}={file}\n"
        )
    return None


def _needs(command: str, name: str) -> bool:
    if command == "relay":
        return name.startswith("RELAY_")
    return command in KEYSTORE_COMMANDS or not name.startswith(KEYSTORE_SECRETS)


def _is_set(name: str) -> bool:
    setting = name.removesuffix("_FILE")
    return name in os.environ or setting in os.environ or bool(os.environ.get(f"{setting}_FILE"))
