"""Tests of the keystore in Vault: its requests, the answers that prove a deletion, and its logins."""

import ssl
from pathlib import Path
from typing import Any

import certifi
import pytest

from keystore import JournalChanged, KeystoreClosed, KeystoreUnavailable
from keystore.sealing import MasterKeys
from keystore.vault import VaultKeystore, VaultPlaces
from keystore.vault_http import VaultAccess, VaultClient
from tests.keystore.providers import MASTER, SECRET, Vault
from tests.keystore.vault_server import Fault, VaultServer, refusal
from tests.saved import saved_forms

NAME = "acceptor/01/02"


def open_store(server: VaultServer, **access: Any) -> VaultKeystore:
    return VaultKeystore(VaultClient(VaultAccess(server.url, **access)), VaultPlaces(prefix="one"), MasterKeys(MASTER))


@pytest.fixture
def store(vault: VaultServer) -> VaultKeystore:
    return open_store(vault, token="root")


def test_keys_cannot_be_exported_and_are_deleted_completely(vault: VaultServer, store: VaultKeystore) -> None:
    ref = store.keys.make()
    key = vault.transit.keys[f"one-{ref}"]
    assert (key.kind, key.exportable, key.allow_plaintext_backup) == ("aes256-gcm96", False, False)
    assert not key.deletion_allowed, "it is allowed only when the key is to be destroyed"
    vault.requests.clear()
    store.keys.destroy(ref)
    path = f"transit/keys/one-{ref}"
    assert vault.requests[1:4] == [f"POST {path}/config", f"DELETE {path}", f"GET {path}"]
    assert f"one-{ref}" not in vault.transit.keys


def test_vault_receives_no_plaintext(vault: VaultServer, store: VaultKeystore, monkeypatch: Any) -> None:
    seen: list[str] = []
    answer = vault._answer
    monkeypatch.setattr(vault, "_answer", lambda *args: (seen.append(str(args)), answer(*args))[1])
    ref = store.keys.make()
    sealed = store.keys.wrap(ref, b"S" * 64, b"")
    assert store.keys.unwrap(ref, sealed, b"") == b"S" * 64
    store.journal.create(NAME, b"S" * 64)
    assert len(seen) >= 4
    assert not any("SSSS" in each or "U1NTU1NT" in each for each in seen)


@pytest.mark.parametrize(("meanwhile", "swapped"), [(b"one", True), (b"another", False)])
def test_swap_compares_contents_and_not_versions(
    vault: VaultServer, store: VaultKeystore, monkeypatch: pytest.MonkeyPatch, meanwhile: bytes, swapped: bool
) -> None:
    """Let another client write the record while `swap` runs. If the contents stay the same, `swap` must succeed."""
    store.journal.create(NAME, b"one")
    records, write = store.journal._records, store.journal._records.write
    writes: list[int] = []

    def late(name: str, version: int, value: bytes) -> bool:
        writes.append(version)
        if len(writes) == 1:
            open_store(vault, token="root").journal.replace(NAME, meanwhile)
        return write(name, version, value)

    monkeypatch.setattr(records, "write", late)
    if swapped:
        store.journal.swap(NAME, b"one", b"two")
    else:
        with pytest.raises(JournalChanged):
            store.journal.swap(NAME, b"one", b"two")
    assert writes == ([1, 2] if swapped else [1])
    assert store.journal.read(NAME) == (b"two" if swapped else meanwhile)


def test_all_versions_of_a_record_are_destroyed(vault: VaultServer, store: VaultKeystore) -> None:
    store.journal.create(NAME, b"old")
    store.journal.replace(NAME, b"new")
    secret = vault.kv.secrets["one/journal/acceptor.01.02"]
    assert (secret.current, list(secret.versions)) == (2, [2])
    store.journal.destroy(NAME)
    assert "one/journal/acceptor.01.02" not in vault.kv.secrets


def test_record_deleted_by_somebody_else_is_reported_as_an_error(vault: VaultServer, store: VaultKeystore) -> None:
    store.journal.create(NAME, b"promised")
    vault.kv.answer("DELETE", ["data", "one", "journal", "acceptor.01.02"], {}, False)
    with pytest.raises(KeystoreUnavailable, match="deleted by somebody else"):
        store.journal.read(NAME)
    with pytest.raises(KeystoreUnavailable):
        store.journal.swap(NAME, None, b"nothing was promised")


MOUNTS = {
    "keys that are created when they are used": ("transit", {"disable_upsert": False}, "disable_upsert=true"),
    "writes without check-and-set": ("kv", {"cas_required": False}, "cas_required=true"),
    "old versions that are kept": ("kv", {"max_versions": 10}, "max_versions=1"),
}


@pytest.mark.parametrize(("mount", "config", "message"), MOUNTS.values(), ids=MOUNTS)
def test_mount_with_unsuitable_settings_is_refused(
    vault: VaultServer, mount: str, config: dict[str, Any], message: str
) -> None:
    vault.transit.disable_upsert = config.get("disable_upsert", True)
    vault.kv.config |= config if mount == "kv" else {}
    with pytest.raises(KeystoreClosed, match=message):
        open_store(vault, token="root")
    assert vault.kv.secrets == {}
    assert vault.transit.keys == {}


def test_only_one_of_two_first_workers_makes_the_keystore(vault: VaultServer, monkeypatch: pytest.MonkeyPatch) -> None:
    from keystore.vault import Header

    first = open_store(vault, token="root")
    read = Header.read_id
    answers = iter([None])  # at first, the second worker finds no keystore
    with monkeypatch.context() as patch:
        patch.setattr(Header, "read_id", lambda self: next(answers, read(self)))
        second = open_store(vault, token="root")
    assert second.id == first.id
    assert [name for name in vault.transit.keys if "keystore" in name] == [f"one-keystore-{first.id}"]


FAILED_REQUESTS: dict[str, Any] = {
    "no such mount": refusal(404, 'no handler for route "transit/keys/x". route entry not found.'),
    "a proxy's 404": (404, {"message": "no Route matched"}),
    "forbidden": refusal(403, "permission denied"),
    "sealed": refusal(503, "Vault is sealed"),
    "overloaded": refusal(429, "request rate limit exceeded"),
    "a standby": (307, {}),
    "replica is behind": refusal(412, "required index state not present"),
    "internal error": refusal(500, "internal error"),
    "an error with status 200": (200, {"errors": ["what?"]}),
    "the request is lost": Fault.LOST,
    "the answer is lost": Fault.UNANSWERED,
    "no answer in time": Fault.HANGS,
}


@pytest.mark.parametrize("fault", FAILED_REQUESTS.values(), ids=FAILED_REQUESTS)
def test_failed_request_is_not_taken_for_a_deletion(vault: VaultServer, fault: Any) -> None:
    place = Vault(vault, "one", timeout=0.2)
    store = place.open()
    ref = store.keys.make()
    sealed = store.keys.wrap(ref, SECRET, b"")
    store.journal.create(NAME, b"old")
    # Only requests about this test's key and record fail, so that no other error hides a mistake.
    ours = (ref, "acceptor", "GET transit/keys")
    vault.fault = lambda request: (
        fault if any(each in request and "-keystore-" not in request for each in ours) else None
    )
    calls = [
        lambda: store.keys.unwrap(ref, sealed, b""),
        lambda: store.keys.wrap(ref, SECRET, b""),
        lambda: store.journal.read(NAME),
        lambda: store.journal.swap(NAME, b"old", b"new"),
        lambda: store.keys.list(),
    ]
    if fault != FAILED_REQUESTS["an error with status 200"]:
        calls.append(lambda: store.keys.exists(ref))
    for call in calls:
        with pytest.raises(KeystoreUnavailable):
            call()
    vault.fault = lambda request: None
    assert store.keys.unwrap(ref, sealed, b"") == SECRET


def test_deletion_that_vault_did_not_do_is_reported_as_an_error(vault: VaultServer, store: VaultKeystore) -> None:
    ref = store.keys.make()
    store.journal.create(NAME, b"old")
    vault.fault = lambda request: (204, None) if request.startswith("DELETE") else None
    with pytest.raises(KeystoreUnavailable, match="still has the key"):
        store.keys.destroy(ref)
    with pytest.raises(KeystoreUnavailable, match="still has the record"):
        store.journal.destroy(NAME)
    vault.fault = lambda request: None
    assert store.keys.exists(ref)
    assert store.journal.read(NAME) == b"old"


# --- tests of logins to Vault ---------------------------------------------------------------------------------------


def test_app_role_logs_in_again_only_if_its_token_has_expired(vault: VaultServer) -> None:
    store = open_store(vault, role_id="role", secret_id="secret")
    ref = store.keys.make()
    assert vault.requests.count("POST auth/approle/login") == 1
    vault.tokens.discard("worker")
    vault.roles["role", "secret"] = "worker 2"
    assert store.keys.exists(ref)
    assert vault.requests.count("POST auth/approle/login") == 2
    vault.tokens.clear()
    vault.roles.clear()
    with pytest.raises(KeystoreUnavailable, match="invalid role or secret"):
        store.keys.exists(ref)


def test_a_token_that_is_refused_is_not_tried_again(vault: VaultServer) -> None:
    with pytest.raises(KeystoreUnavailable, match="permission denied"):
        open_store(vault, token="not this one")
    assert len(vault.requests) == 1


def test_saved_ca_file_is_trusted_alone(vault: VaultServer, tmp_path: Path) -> None:
    authority = ssl.create_default_context(cafile=certifi.where()).get_ca_certs(binary_form=True)[0]
    for form, data in saved_forms(ssl.DER_cert_to_PEM_cert(authority)).items():
        (tmp_path / "ca").write_bytes(data)
        client = VaultClient(VaultAccess(vault.url, token="root", ca=str(tmp_path / "ca")))
        assert client._http._transport._pool._ssl_context.get_ca_certs(binary_form=True) == [authority], form
    (tmp_path / "ca").write_text("\n")
    with pytest.raises(KeystoreClosed, match="is empty; check VERTEX_VAULT_CA"):
        open_store(vault, token="root", ca=str(tmp_path / "ca"))


def test_vault_that_cannot_be_reached_is_unavailable(vault: VaultServer) -> None:
    vault.close()
    with pytest.raises(KeystoreUnavailable, match="does not answer"):
        open_store(vault, token="root")


@pytest.mark.parametrize("prefix", ["", "A", "a/b", "../x", "a" * 65])
def test_invalid_prefix_is_refused(vault: VaultServer, prefix: str) -> None:
    with pytest.raises(KeystoreClosed, match="prefix"):
        Vault(vault, prefix).open()
    assert vault.requests == []
