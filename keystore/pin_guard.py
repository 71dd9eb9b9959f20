"""The guard against a token's lockout. After a few wrong PINs an HSM locks its user, and some never unlock it.

Each attempt is recorded in the keystore's directory before the login, and forgotten only if the token has not counted
it. A PIN that is recorded is not tried again. The record is sealed under the master key.

An operator can allow another attempt. These retries are numbered, so that a command which a script or an orchestrator
repeats makes only one login.
"""

import hashlib
import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from keystore.base import KeystoreUnavailable, LoginRefused, Tampered
from keystore.directory import Directory
from keystore.journal import FileJournal
from keystore.sealing import MasterKeys, Sealer

_RECORD = "refused"
_RETRIES = " retries"  # with this suffix, a fingerprint names the number of retries since the last successful login
_NO_ID = "00" * 16  # the first login comes before the keystore has an id
_WAIT_SECONDS = 60.0  # the longest wait for the logins of other processes
_UNANSWERED = "a process ended during a login with VERTEX_PKCS11_PIN, so the token may have refused it"


class PinGuard:
    """The PINs that a token has refused, for all processes that use one keystore."""

    def __init__(self, root: Path, masters: MasterKeys) -> None:
        Directory(root)  # creates it with the right mode
        self._directory = Directory(root / "logins")
        self.records = FileJournal(self._directory, Sealer(masters, _NO_ID, "refused PINs"))

    @contextmanager
    def attempt(self, label: str, pin: str) -> Iterator[None]:
        """Let the block log in once, while no other process does. Raise LoginRefused if this PIN was refused before.

        The block raises LoginRefused if the token has refused the PIN, and KeystoreUnavailable if the token has not
        counted the attempt. After any other error, or a crash, the PIN counts as refused.
        """
        name = _fingerprint(label, pin)
        with self._directory.locked("login", _WAIT_SECONDS):
            refused = self._read()
            if name in refused:
                raise _refusal(refused[name], _next_retry(refused, name))
            self._write(refused | {name: _UNANSWERED})
            try:
                yield
            except LoginRefused as error:
                self._write(refused | {name: str(error)})
                raise _refusal(str(error), _next_retry(refused, name)) from error
            except KeystoreUnavailable:
                self._write(refused)
                raise
            refused.pop(name + _RETRIES, None)
            self._write(refused)

    def forget(self, label: str, pin: str, retry: int = 1) -> None:
        """Allow one more attempt with this PIN.

        Raises LoginRefused if the PIN was refused and `retry` is not the number of its next retry.
        A record that can't be opened is deleted.
        """
        name = _fingerprint(label, pin)
        with self._directory.locked("login", _WAIT_SECONDS):
            try:
                refused = self._read()
            except LoginRefused:
                refused = {}
            expected = _next_retry(refused, name)
            if name in refused and retry != expected:
                raise _refusal(f"no login was made. Earlier, {refused[name]}", expected)
            refused.pop(name, None)
            refused[name + _RETRIES] = str(max(retry, expected - 1))
            self._write(refused)

    def _read(self) -> dict[str, str]:
        """Return the reason of each refusal, by the PIN's fingerprint."""
        if not self._directory.exists(_RECORD):
            return {}
        try:
            return dict(json.loads(self.records.read(_RECORD) or b"{}"))
        except (Tampered, KeystoreUnavailable) as error:
            raise LoginRefused(
                "the record of refused PINs can't be opened, so no PIN is tried: check VERTEX_MASTER_KEY. "
                f"If that key and the PIN are right, run {_command()}"
            ) from error

    def _write(self, refused: dict[str, str]) -> None:
        if refused:
            self.records.replace(_RECORD, json.dumps(refused).encode())
        else:
            self.records.destroy(_RECORD)


def _fingerprint(label: str, pin: str) -> str:
    return hashlib.sha256(json.dumps([label, pin]).encode()).hexdigest()


def _next_retry(refused: dict[str, str], name: str) -> int:
    return int(refused.get(name + _RETRIES, 0)) + 1


def _command(retry: int = 1) -> str:
    option = f" --retry {retry}" if retry > 1 else ""
    return f"`vertex keystore_retry{option}` in a worker's environment"


def _refusal(reason: str, retry: int) -> LoginRefused:
    return LoginRefused(
        f"{reason}. This PIN is not tried again, because the token could lock. Configure the right PIN. "
        f"If this one is right, run {_command(retry)}"
    )
