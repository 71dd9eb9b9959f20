"""Tests of the settings that select a keystore. A worker must refuse a keystore that belongs to another database."""

from collections.abc import Callable
from io import StringIO
from pathlib import Path
from typing import Any

import pytest
from django.core.management import CommandError, call_command
from pytest_django import Settings

from keys import vertex_identity
from keys.shares.identities import identity_create, identity_open
from keystore import KeyGone, KeystoreClosed, KeystoreUnavailable, keystore
from tests.keystore.providers import MASTER, Pkcs11, Provider, Vault
from tests.keystore.vault_proxy import Fault


@pytest.fixture
def use(settings: Settings) -> Callable[[Provider], None]:
    """A function that changes Django's settings so that they select the given keystore."""

    def change_settings(provider: Provider) -> None:
        for name, value in {**provider.settings(), "VERTEX_MASTER_KEY": MASTER.hex()}.items():
            setattr(settings, name, value)
        settings.INSECURE_HTTP = True

    return change_settings


@pytest.mark.django_db
def test_worker_uses_the_keystore_in_the_settings(provider: Provider, use: Callable[[Provider], None]) -> None:
    use(provider)
    vertex_identity.ensure_node()
    identity = identity_create()
    assert identity_open(identity).public == bytes(identity.public)
    assert keystore().kind == provider.name
    assert keystore() is keystore()
    assert MASTER.hex() not in repr(keystore())
    assert len(provider.open().keys.list()) == 2
    out = StringIO()
    call_command("keystore_check", stdout=out)
    assert f"keystore {keystore().id} ({provider.name}): 2 keys, 0 journal records" in out.getvalue()
    assert len(provider.open().keys.list()) == 2
    assert provider.open().journal.list("") == []
    keystore().keys.destroy(str(identity.data_key))
    with pytest.raises(KeyGone):
        provider.open().keys.wrap(str(identity.data_key), b"", b"")


@pytest.mark.django_db
def test_worker_refuses_a_keystore_of_another_database(provider: Provider, use: Callable[[Provider], None]) -> None:
    use(provider)
    row = vertex_identity.ensure_node()
    use(provider.another())
    for call in (vertex_identity.ensure_node, vertex_identity.sign_audit_head, vertex_identity.known_node):
        with pytest.raises(vertex_identity.WrongKeystore, match=f"belongs to keystore {row.keystore_id}"):
            call()
    for command in ("keystore_check", "keystore_rotate"):
        with pytest.raises(CommandError, match="belongs to keystore"):
            call_command(command, stdout=StringIO())
    use(provider)
    assert vertex_identity.ensure_node().keystore_id == row.keystore_id


@pytest.mark.django_db
def test_worker_does_not_start_if_its_keystore_is_unusable(
    provider: Provider, use: Callable[[Provider], None], monkeypatch: pytest.MonkeyPatch
) -> None:
    from node.worker import _worker_init

    monkeypatch.setattr("vertex.postgres.pool.Pool.patience", 0.0)  # so that later tests don't get the worker's
    use(provider)
    vertex_identity.ensure_node()
    with monkeypatch.context() as patch:
        provider.fail(patch)
        with pytest.raises(KeystoreUnavailable):
            keystore().keys.list()
    provider.lose_keys()
    use(provider)
    keystore.__globals__["_open"].cache_clear()  # simulate a new process, which must open the keystore again
    with pytest.raises(SystemExit, match="can't use its keystore"):
        _worker_init()


REFUSED: dict[str, tuple[dict[str, Any], str]] = {
    "no master key": ({"VERTEX_MASTER_KEY": ""}, "VERTEX_MASTER_KEY"),
    "a master key that is not hex": ({"VERTEX_MASTER_KEY": "no hex"}, "32 bytes in hex"),
    "a short master key": ({"VERTEX_MASTER_KEY": "00" * 31}, "32 bytes"),
    "a short other master key": ({"VERTEX_MASTER_KEY_OTHER": "00" * 31}, "32 bytes"),
    "no directory": ({"VERTEX_KEYSTORE": ""}, "VERTEX_KEYSTORE"),
    "an unknown kind": ({"VERTEX_KEYSTORE_KIND": "kms"}, "files, pkcs11, vault"),
    "pkcs11 without a token": ({"VERTEX_KEYSTORE_KIND": "pkcs11"}, "VERTEX_PKCS11_TOKEN"),
    "vault without TLS": (
        {"VERTEX_KEYSTORE_KIND": "vault", "VERTEX_VAULT_URL": "http://vault", "INSECURE_HTTP": False},
        "https://",
    ),
    "vault with the API's path": (
        {"VERTEX_KEYSTORE_KIND": "vault", "VERTEX_VAULT_URL": "https://vault/v1/"},
        "remove /v1",
    ),
    "vault without a token": (
        {"VERTEX_KEYSTORE_KIND": "vault", "VERTEX_VAULT_URL": "https://vault"},
        "VERTEX_VAULT_TOKEN, or VERTEX_VAULT_ROLE_ID",
    ),
}


@pytest.mark.parametrize(("changed", "message"), REFUSED.values(), ids=REFUSED)
def test_invalid_settings_are_refused(
    settings: Settings, tmp_path: Path, changed: dict[str, Any], message: str
) -> None:
    valid = {"VERTEX_KEYSTORE": str(tmp_path / "keystore"), "VERTEX_MASTER_KEY": MASTER.hex()}
    for name, value in {**valid, **changed}.items():
        setattr(settings, name, value)
    with pytest.raises(KeystoreClosed, match=message):
        keystore()


@pytest.mark.parametrize("setting", ["VERTEX_PKCS11_TOKEN", "VERTEX_PKCS11_MODULE"])
def test_mistyped_setting_of_a_token_is_named(tokens, use, settings, tmp_path, setting) -> None:
    use(Pkcs11(tmp_path / "keystore"))
    setattr(settings, setting, getattr(settings, setting) + "x")
    with pytest.raises(KeystoreUnavailable, match=f"check {setting}"):
        keystore()


def test_reprs_contain_no_secret(vault: Any) -> None:
    place = Vault(vault)
    store = place.open()
    printed = "".join(map(repr, (store, store.keys, place.client(), place.client()._access, Fault)))
    assert place.role["VERTEX_VAULT_SECRET_ID"] not in printed
    assert MASTER.hex() not in printed
