"""The function that opens this vertex's keystore, as configured in the settings. Only workers can open it."""

import os
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import lru_cache
from pathlib import Path
from threading import Event
from typing import Any

from django.conf import settings
from django.core.signals import setting_changed
from django.dispatch import receiver

from keystore.base import Keystore, KeystoreClosed
from keystore.epochs import Epochs, epochs_of
from keystore.files import FileKeystore
from keystore.master_keys import printed_key
from keystore.pin_guard import PinGuard
from keystore.pkcs11 import Pkcs11Keystore
from keystore.sealing import MasterKeys
from keystore.token import Token, TokenAccess
from keystore.vault import VaultKeystore, VaultPlaces
from keystore.vault_http import VaultAccess, VaultClient

_kept_closed = Event()


@receiver(setting_changed)
def _forget_settings(**_: object) -> None:
    _read_settings.cache_clear()


@dataclass(frozen=True)
class Config:
    """The keystore's settings. A process keeps one open keystore for each set of settings."""

    kind: str
    path: str
    master_key: str = field(repr=False)
    other_master_key: str = field(repr=False)
    master_key_command: str
    other_master_key_command: str
    tpm: str
    pkcs11: TokenAccess
    vault: VaultAccess
    places: VaultPlaces
    insecure_http: bool

    def __hash__(self) -> int:
        return hash(self.path)  # each use of the keystore needs the hash, and that of all fields is slow


def keystore() -> Keystore:
    """Return this vertex's keystore.

    Raises KeystoreClosed if the settings are wrong or lack the master key, which only workers have. Raises
    KeystoreUnavailable if the keystore doesn't answer.
    """
    # The process id is part of the cache key because locks, connections and logins don't survive a fork.
    return _open(_read_settings(), os.getpid())


def keep_closed() -> None:
    """Make this process unable to open the keystore, even if its environment has the master key."""
    _kept_closed.set()


def fetch_master_keys() -> None:
    """Run the commands that print the master keys, unless this process has already. Raises KeystoreClosed."""
    _masters(_read_settings())


def directory_epochs() -> Epochs:
    """Return the epochs of the keystore's directory. Vault has none. Raises the errors of `keystore`."""
    keystore()
    return epochs_of(_directory(_read_settings()))


def retry_login(*, final_try: bool, retry: int = 1, discard_record: bool = False) -> None:
    """Log in once, although the configured PIN or secret id was refused. Raises the errors of `keystore`.

    `final_try` allows the last attempt before a PKCS#11 token locks. `retry` numbers the retries of a PIN.
    `discard_record` deletes a record of refused PINs that can't be opened.
    """
    config = _read_settings()
    masters = _masters(config)
    if config.kind == "pkcs11":
        if not any(_directory(config).glob("*")):  # each new container without the volume would try the PIN again
            raise KeystoreClosed(
                f"no login was attempted, because no worker has used {config.path}: check VERTEX_KEYSTORE and its "
                "volume"
            )
        guard = _pin_guard(config, masters)
        if discard_record:
            guard.discard_unreadable()
        guard.allow_retry(retry)
        Token(config.pkcs11, guard, final_try=final_try)
    elif config.kind == "vault":
        _vault_client(config).retry_login()
    else:
        raise KeystoreClosed("only pkcs11 and vault keystores have a login; check VERTEX_KEYSTORE_KIND")


@lru_cache(maxsize=4)
def _open(config: Config, process: int) -> Keystore:
    masters = _masters(config)
    opener = _OPENERS.get(config.kind)
    if opener is None:
        raise KeystoreClosed(f"VERTEX_KEYSTORE_KIND must be one of {', '.join(_OPENERS)}")
    return opener(config, masters)


def _masters(config: Config) -> MasterKeys:
    if _kept_closed.is_set():
        raise KeystoreClosed("this worker serves only the webhooks queue, so it doesn't open the keystore")
    current, other = config.master_key, config.other_master_key
    if config.master_key_command:
        current = printed_key("VERTEX_MASTER_KEY_COMMAND", config.master_key_command)
    if not current:
        raise KeystoreClosed("VERTEX_MASTER_KEY is not set; run this in a worker's environment")
    if config.other_master_key_command:
        other = printed_key("VERTEX_MASTER_KEY_OTHER_COMMAND", config.other_master_key_command)
    return MasterKeys(_key(current), _key(other) if other else None)


def _files(config: Config, masters: MasterKeys) -> Keystore:
    epochs_of(_directory(config))
    return FileKeystore(_directory(config), masters, config.tpm)


def _pkcs11(config: Config, masters: MasterKeys) -> Keystore:
    token = Token(config.pkcs11, _pin_guard(config, masters))
    epochs_of(_directory(config))
    return Pkcs11Keystore(_directory(config), token, masters)


def _pin_guard(config: Config, masters: MasterKeys) -> PinGuard:
    if not (config.pkcs11.module and config.pkcs11.label and config.pkcs11.pin):
        raise KeystoreClosed("set VERTEX_PKCS11_MODULE, VERTEX_PKCS11_TOKEN and VERTEX_PKCS11_PIN")
    return PinGuard(_directory(config), masters)


def _vault(config: Config, masters: MasterKeys) -> Keystore:
    return VaultKeystore(_vault_client(config), config.places, masters)


def _vault_client(config: Config) -> VaultClient:
    if not config.vault.url.startswith("https://") and not config.insecure_http:
        raise KeystoreClosed("VERTEX_VAULT_URL must begin with https://")
    if config.vault.url.rstrip("/").endswith("/v1"):  # Vault would refuse the login, as it does for a wrong secret
        raise KeystoreClosed("remove /v1 from the end of VERTEX_VAULT_URL")
    return VaultClient(config.vault)


_OPENERS: dict[str, Callable[[Config, MasterKeys], Keystore]] = {"files": _files, "pkcs11": _pkcs11, "vault": _vault}


def _directory(config: Config) -> Path:
    if not config.path:
        raise KeystoreClosed("VERTEX_KEYSTORE must be set to the keystore's directory")
    return Path(config.path)


def _key(text: str) -> bytes:
    try:
        return bytes.fromhex(text)
    except ValueError:
        raise KeystoreClosed("a master key must be 32 bytes in hex") from None


@lru_cache(maxsize=1)
def _read_settings() -> Config:
    values: Any = settings
    return Config(
        kind=values.VERTEX_KEYSTORE_KIND,
        path=values.VERTEX_KEYSTORE,
        master_key=values.VERTEX_MASTER_KEY,
        other_master_key=values.VERTEX_MASTER_KEY_OTHER,
        master_key_command=values.VERTEX_MASTER_KEY_COMMAND,
        other_master_key_command=values.VERTEX_MASTER_KEY_OTHER_COMMAND,
        tpm=values.VERTEX_TPM,
        pkcs11=TokenAccess(
            module=values.VERTEX_PKCS11_MODULE,
            label=values.VERTEX_PKCS11_TOKEN,
            pin=values.VERTEX_PKCS11_PIN,
            modifiable=values.VERTEX_PKCS11_MODIFIABLE,
        ),
        vault=VaultAccess(
            url=values.VERTEX_VAULT_URL,
            token=values.VERTEX_VAULT_TOKEN,
            role_id=values.VERTEX_VAULT_ROLE_ID,
            secret_id=values.VERTEX_VAULT_SECRET_ID,
            namespace=values.VERTEX_VAULT_NAMESPACE,
            ca=values.VERTEX_VAULT_CA,
            timeout=values.VERTEX_VAULT_TIMEOUT,
        ),
        places=VaultPlaces(values.VERTEX_VAULT_TRANSIT, values.VERTEX_VAULT_KV, values.VERTEX_VAULT_PREFIX),
        insecure_http=values.INSECURE_HTTP,
    )
