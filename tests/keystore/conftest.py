"""Fixtures with keystores of each kind, a real Vault, and the tokens of SoftHSM."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from keystore import Keystore
from tests import packages
from tests.keystore.providers import Files, Pkcs11, Provider, Vault, create_softhsm_tokens, empty_token
from tests.keystore.vault_proxy import VaultProxy
from tests.vaults import empty_vault

SOFTHSM_AT: list[Path] = []  # a global, because pytest runs the fixture `tokens` once for each folder that imports it


@pytest.fixture(scope="session")
def tokens(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The directory with SoftHSM's tokens. All tests of a process share it, because SoftHSM reads its configuration
    only once.
    """
    packages.need("softhsm2")
    if not SOFTHSM_AT:
        SOFTHSM_AT.append(tmp_path_factory.mktemp("softhsm"))
        create_softhsm_tokens(SOFTHSM_AT[0])
    return SOFTHSM_AT[0]


@pytest.fixture
def vault() -> Iterator[VaultProxy]:
    """A real Vault with the storage `file` and new mounts, behind a proxy that can make requests fail."""
    with closing(VaultProxy(empty_vault("file"))) as proxy:
        yield proxy


@pytest.fixture(
    params=[
        "files",
        pytest.param("pkcs11", marks=pytest.mark.check),
        pytest.param("vault", marks=pytest.mark.check),
        pytest.param("vault-on-raft", marks=pytest.mark.long),
    ]
)
def provider(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Provider]:
    """A keystore with empty storage. Each test that uses it runs with files, PKCS#11, and Vault on two storages."""
    root = tmp_path / "keystore"
    if request.param == "files":
        yield Files(root)
    elif request.param == "vault":
        yield Vault(request.getfixturevalue("vault"))
    elif request.param == "vault-on-raft":
        with closing(VaultProxy(empty_vault("raft"))) as proxy:
            yield Vault(proxy)
    else:
        request.getfixturevalue("tokens")
        yield Pkcs11(root)
        empty_token()


@pytest.fixture
def store(provider: Provider) -> Keystore:
    return provider.open()
