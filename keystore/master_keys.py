"""The source of the master keys: a setting, or a command that prints the key, for example by calling a cloud's KMS.

A process runs a command only until it has opened the keystore, so signing and erasing never depend on the KMS. The key
comes through a pipe and stays in memory. Any failure closes the keystore; nothing falls back to another setting.

A command saves us three clouds' SDKs and credential systems. A KMS key for each share would not erase better, because
its deletion takes days and can be cancelled.
"""

from functools import cache

from django.conf import settings
from vertex_input import commands, files, values
from vertex_input.errors import InputError

from keystore.base import KeystoreClosed
from server.settings.kinds import hex_key

TIMEOUT = 30.0  # seconds for one run of a command


def has_master_key() -> bool:
    """Return whether this process may open the keystore, as workers do. This runs no command."""
    return bool(settings.VERTEX_MASTER_KEY or settings.VERTEX_MASTER_KEY_COMMAND)


def has_other_master_key() -> bool:
    """Return whether a second master key is configured, as during a rotation. This runs no command."""
    return bool(settings.VERTEX_MASTER_KEY_OTHER or settings.VERTEX_MASTER_KEY_OTHER_COMMAND)


@cache
def printed_key(setting: str, command: str) -> str:
    """Return the key (hex) that the command in this setting prints. Raise KeystoreClosed.

    The command runs twice, because shares would be lost if they were stored under a key that is printed only once.
    """
    first, second = _run(setting, command), _run(setting, command)
    if first != second:
        raise KeystoreClosed(f"{setting} prints a different key each time: it must decrypt a key, not generate one")
    return first


def _run(setting: str, command: str) -> str:
    try:
        with commands.masked_stderr() as stderr:
            output = commands.output_of(commands.words_of(command), timeout=TIMEOUT, stderr=stderr)
    except InputError as error:
        raise KeystoreClosed(f"{setting} failed: {error}") from None
    try:
        return hex_key(values.unquoted(files.decode(output, setting)))
    except InputError:
        raise KeystoreClosed(f"{setting} must print only the key, as 64 hex digits") from None
