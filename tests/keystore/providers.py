"""Keystores for tests: with files, with a PKCS#11 token (SoftHSM), and with a real Vault."""

import os
import secrets
import shutil
import subprocess
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import nullcontext
from pathlib import Path
from typing import Any, ClassVar
from unittest.mock import Mock

import pkcs11
import pytest

from cluster.vault import KV, TRANSIT
from keystore import Keystore
from keystore.files import FileKeystore
from keystore.pkcs11 import Pkcs11Keystore
from keystore.sealing import MasterKeys
from keystore.token import Token, TokenAccess
from keystore.vault import VaultKeystore, VaultPlaces
from keystore.vault_http import VaultAccess, VaultClient
from tests.keystore.vault_proxy import Fault, VaultProxy

MASTER, NEW_MASTER = bytes(range(32)), bytes(range(32, 64))
SOFTHSM = "/usr/lib/softhsm/libsofthsm2.so"
PIN = "1234"
SECRET = b"a share of 32 bytes or thereabout"


class Provider(ABC):
    """A keystore for tests, whose storage can be lost or can fail. `open` opens the keystore as a new process does."""

    name: ClassVar[str]

    @abstractmethod
    def open(self, master: bytes = MASTER, other: bytes | None = None) -> Keystore: ...

    @abstractmethod
    def another(self) -> "Provider":
        """Return a second, separate keystore of the same kind."""

    @abstractmethod
    def settings(self) -> dict[str, Any]:
        """Return the Django settings that select this keystore, without the master keys."""

    @abstractmethod
    def lose_keys(self) -> None:
        """Simulate the loss of the storage that contains the keys."""

    @abstractmethod
    def lose_journal(self) -> None:
        """Simulate the loss of the storage that contains the journal."""

    @abstractmethod
    def lose_all(self) -> None:
        """Reset the storage, so that the next `open` makes a new keystore."""

    @abstractmethod
    def fail(self, patch: pytest.MonkeyPatch) -> None:
        """Make all later accesses to the storage fail, as if the disk, token or server was broken."""


class Files(Provider):
    name = "files"

    def __init__(self, root: Path) -> None:
        self.root = root

    def open(self, master: bytes = MASTER, other: bytes | None = None) -> Keystore:
        return FileKeystore(self.root, MasterKeys(master, other))

    def another(self) -> Provider:
        return Files(self.root.with_name("another"))

    def settings(self) -> dict[str, Any]:
        return {"VERTEX_KEYSTORE_KIND": "files", "VERTEX_KEYSTORE": str(self.root)}

    def lose_keys(self) -> None:
        shutil.rmtree(self.root / "keys")

    def lose_journal(self) -> None:
        shutil.rmtree(self.root / "journal")

    def lose_all(self) -> None:
        shutil.rmtree(self.root)

    def fail(self, patch: pytest.MonkeyPatch) -> None:
        for call in ("open", "stat", "listdir"):
            patch.setattr(os, call, Mock(side_effect=OSError(5, "Input/output error")))


class Pkcs11(Files):
    """A keystore whose keys are in a token, and whose journal is in files."""

    name = "pkcs11"

    def __init__(self, root: Path, label: str = "one") -> None:
        super().__init__(root)
        self.label = label

    def access(self) -> TokenAccess:
        return TokenAccess(SOFTHSM, self.label, PIN)

    def open(self, master: bytes = MASTER, other: bytes | None = None) -> Keystore:
        return Pkcs11Keystore(self.root, Token(self.access()), MasterKeys(master, other))

    def another(self) -> Provider:
        return Pkcs11(self.root.with_name("another"), self.label)

    def settings(self) -> dict[str, Any]:
        token = {"VERTEX_PKCS11_MODULE": SOFTHSM, "VERTEX_PKCS11_TOKEN": self.label, "VERTEX_PKCS11_PIN": PIN}
        return super().settings() | token | {"VERTEX_KEYSTORE_KIND": "pkcs11"}

    def lose_keys(self) -> None:
        self.label = "two"

    def fail(self, patch: pytest.MonkeyPatch) -> None:
        super().fail(patch)
        patch.setattr(Token, "make", self.refusing("DeviceError"))
        patch.setattr(Token, "_find_keys", self.refusing("DeviceError", session_is_locked=True))

    @staticmethod
    def refusing(error: str, *, session_is_locked: bool = False) -> Callable[..., None]:
        """Return a replacement for a method of `Token` that raises this exception of the PKCS#11 library.

        Set `session_is_locked` if the method's caller has already locked the token's session.
        """

        def refuse(token: Token, *args: object) -> None:
            with nullcontext() if session_is_locked else token._locked_session():
                raise getattr(pkcs11, error)

        return refuse


class Vault(Provider):
    """A keystore in Vault, which logs in with an AppRole that has the documented policy."""

    name = "vault"

    def __init__(self, server: VaultProxy, prefix: str = "one", timeout: float = 5.0) -> None:
        self.server, self.timeout = server, timeout
        self.places = VaultPlaces(TRANSIT, KV, prefix)
        self.role = server.real.role(prefix) | {"VERTEX_VAULT_URL": server.url}

    def client(self) -> VaultClient:
        login = {"role_id": self.role["VERTEX_VAULT_ROLE_ID"], "secret_id": self.role["VERTEX_VAULT_SECRET_ID"]}
        return VaultClient(VaultAccess(self.server.url, **login, timeout=self.timeout))

    def open(self, master: bytes = MASTER, other: bytes | None = None) -> VaultKeystore:
        return VaultKeystore(self.client(), self.places, MasterKeys(master, other))

    def another(self) -> Provider:
        return Vault(self.server, "another")

    def settings(self) -> dict[str, Any]:
        return self.role | {"VERTEX_KEYSTORE": ""}

    def lose_keys(self) -> None:
        self.server.real.mount(TRANSIT)

    def lose_journal(self) -> None:
        self.server.real.mount(KV)

    def lose_all(self) -> None:
        self.lose_keys()
        self.lose_journal()

    def fail(self, patch: pytest.MonkeyPatch) -> None:
        patch.setattr(self.server, "fault", lambda request: Fault.LOST)


def create_softhsm_tokens(directory: Path) -> None:
    """Create the tokens `one`, `two` and `three` in this directory, and configure SoftHSM to use the directory."""
    (directory / "tokens").mkdir()
    configuration = directory / "softhsm2.conf"
    configuration.write_text(
        f"directories.tokendir = {directory}/tokens\nobjectstore.backend = file\nlog.level = ERROR\n"
    )
    os.environ["SOFTHSM2_CONF"] = str(configuration)  # SoftHSM reads this when it is loaded
    for label in ("one", "two", "three"):
        so_pin = secrets.token_hex(8)
        command = ["softhsm2-util", "--init-token", "--free", "--label", label, "--so-pin", so_pin, "--pin", PIN]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)


def empty_token() -> None:
    """Destroy all objects in the token `one`, because SoftHSM becomes slow with many objects."""
    with Token(TokenAccess(SOFTHSM, "one", PIN))._locked_session() as session:
        for each in list(session.get_objects()):
            each.destroy()
