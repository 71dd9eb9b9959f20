"""Tests of the keystore in Vault: its requests, the answers that prove a deletion, and its logins."""

import re
import ssl
import subprocess
import time
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any
from uuid import uuid4

import certifi
import pytest

from cluster import vault as servers
from keys.safeguards.keystore_watch import check_keystore
from keystore import JournalChanged, KeyGone, KeystoreClosed, KeystoreUnavailable, vault_http
from keystore.sealing import MasterKeys
from keystore.vault import VaultKeystore, VaultPlaces
from keystore.vault_http import VaultAccess, VaultClient
from keystore.vault_paths import path_of
from node import doctor, health
from tests.keystore.providers import MASTER, SECRET, Vault
from tests.keystore.vault_proxy import NOTHING, Fault, VaultProxy, refusal
from tests.saved import saved_forms
from tests.vaults import need_vault

pytestmark = pytest.mark.long

NAME = "acceptor/01/02"
RECORD = f"one/records/{path_of(NAME)}"
MANUAL = (Path(__file__).parents[2] / "docs/run/keystore.md").read_text().partition("### Vault")[2].split("\n## ")[0]


def open_store(server: VaultProxy, prefix: str = "one", **access: Any) -> VaultKeystore:
    places = VaultPlaces(servers.TRANSIT, servers.KV, prefix)
    return VaultKeystore(VaultClient(VaultAccess(server.url, **access)), places, MasterKeys(MASTER))


@pytest.fixture
def place(vault: VaultProxy) -> Vault:
    return Vault(vault)


@pytest.fixture
def store(place: Vault) -> VaultKeystore:
    return place.open()


def test_documented_commands_and_policy_make_a_keystore(vault: VaultProxy) -> None:
    for mount in (servers.TRANSIT, servers.KV):
        vault.real.root.delete(f"sys/mounts/{mount}")
    [commands], [policy] = (re.findall(rf"```{language}\n(.*?)```", MANUAL, re.DOTALL) for language in ("sh", "hcl"))
    assert policy == servers.POLICY
    login = {"VAULT_ADDR": vault.real.url, "VAULT_TOKEN": vault.real.root_token, "PATH": str(vault.real.program.parent)}
    subprocess.run(["/bin/sh", "-ec", commands], env=vault.real.environment | login, check=True, capture_output=True)
    store = Vault(vault, "vertex-1").open()
    assert store.keys.list() == store.journal.list("") == []


def test_keys_cannot_be_exported_and_are_deleted_completely(vault: VaultProxy, store: VaultKeystore) -> None:
    ref = store.keys.make()
    path = f"vertex-transit/keys/one-{ref}"
    key = vault.data(path)
    assert (key["type"], key["exportable"], key["allow_plaintext_backup"]) == ("aes256-gcm96", False, False)
    assert not key["deletion_allowed"], "it is allowed only when the key is to be destroyed"
    store.keys.destroy(ref)
    assert vault.data(path) is None


def test_key_is_deleted_even_if_a_standby_does_not_know_it_yet(vault: VaultProxy, store: VaultKeystore) -> None:
    ref = store.keys.make()
    path = f"vertex-transit/keys/one-{ref}"
    vault.fault = lambda request: NOTHING if request == f"GET {path}" else None
    store.keys.destroy(ref)
    assert vault.data(path) is None


def test_vault_receives_no_plaintext(vault: VaultProxy, store: VaultKeystore) -> None:
    vault.bodies.clear()
    ref = store.keys.make()
    sealed = store.keys.wrap(ref, b"S" * 64, b"")
    assert store.keys.unwrap(ref, sealed, b"") == b"S" * 64
    store.journal.create(NAME, b"S" * 64)
    assert len(list(filter(None, vault.bodies))) == 4
    assert not any(b"SSSSSSSS" in each or b"U1NTU1NT" in each for each in vault.bodies)


def test_list_reads_only_small_folders_of_its_own_kind(vault: VaultProxy, store: VaultKeystore) -> None:
    shares = [f"share/{number:064x}/{number:064x}" for number in range(200)]
    for name in (*shares, NAME):
        store.journal.create(name, b"")
    vault.requests.clear()
    assert store.journal.list("acceptor/") == [NAME]
    assert [request.split("/")[3:5] for request in vault.requests] == [["records", "acceptor"]] * 2
    vault.requests.clear()
    assert store.journal.list("share/") == shares
    assert max(len(vault.listed(request.removeprefix("GET "))) for request in vault.requests[1:]) < 8


def test_list_may_take_longer_than_other_calls(vault: VaultProxy, place: Vault) -> None:
    store = place.open()
    ref = store.keys.make()
    store._client._access = replace(store._client._access, timeout=0.5)
    vault.fault = lambda request: time.sleep(0.7) if request.endswith(("/keys", ref)) else None
    with pytest.raises(KeystoreUnavailable, match="ReadTimeout"):
        store.keys.exists(ref)
    assert store.keys.refs_of_any_keystore() == {ref}  # one call, the list


@pytest.mark.parametrize(("meanwhile", "swapped"), [(b"one", True), (b"another", False)])
def test_swap_compares_contents_and_not_versions(
    place: Vault, store: VaultKeystore, monkeypatch: pytest.MonkeyPatch, meanwhile: bytes, swapped: bool
) -> None:
    """Let another client write the record while `swap` runs. If the contents stay the same, `swap` must succeed."""
    store.journal.create(NAME, b"one")
    records, write = store.journal._records, store.journal._records.write
    writes: list[int] = []

    def late(name: str, version: int, value: bytes) -> bool:
        writes.append(version)
        if len(writes) == 1:
            place.open().journal.replace(NAME, meanwhile)
        return write(name, version, value)

    monkeypatch.setattr(records, "write", late)
    if swapped:
        store.journal.swap(NAME, b"one", b"two")
    else:
        with pytest.raises(JournalChanged):
            store.journal.swap(NAME, b"one", b"two")
    assert writes == ([1, 2] if swapped else [1])
    assert store.journal.read(NAME) == (b"two" if swapped else meanwhile)


def test_all_versions_of_a_record_are_destroyed(vault: VaultProxy, store: VaultKeystore) -> None:
    store.journal.create(NAME, b"old")
    store.journal.replace(NAME, b"new")
    assert list(vault.data(f"vertex-kv/metadata/{RECORD}")["versions"]) == ["2"]
    assert vault.data(f"vertex-kv/data/{RECORD}?version=1") is None
    store.journal.destroy(NAME)
    assert vault.data(f"vertex-kv/metadata/{RECORD}") is None


def test_record_deleted_by_somebody_else_is_reported_as_an_error(vault: VaultProxy, store: VaultKeystore) -> None:
    store.journal.create(NAME, b"promised")
    vault.real.root.delete(f"vertex-kv/data/{RECORD}").raise_for_status()
    with pytest.raises(KeystoreUnavailable, match="deleted by somebody else"):
        store.journal.read(NAME)
    with pytest.raises(KeystoreUnavailable):
        store.journal.swap(NAME, None, b"nothing was promised")


def test_record_whose_deletion_vault_has_broken_off_counts_as_destroyed(
    vault: VaultProxy, store: VaultKeystore
) -> None:
    names = ["share/01", "share/02", "share/03"]
    with vault.half_deleted():
        for name in names:
            store.journal.create(name, b"old")
    assert [store.journal.read(name) for name in names] == [None] * 3
    store.journal.destroy(names[0])
    store.journal.create(names[1], b"new")
    store.journal.swap(names[2], None, b"new")
    assert {name: store.journal.read(name) for name in store.journal.list("")} == dict.fromkeys(names[1:], b"new")


def test_record_that_is_missed_only_once_does_not_count_as_destroyed(vault: VaultProxy, store: VaultKeystore) -> None:
    store.journal.create(NAME, b"promised")
    replies = iter([refusal(500, "1 error occurred:\n\t* could not find version data\n\n")])
    vault.fault = lambda request: next(replies, None)
    with pytest.raises(KeystoreUnavailable):
        store.journal.read(NAME)


MOUNTS = {
    "keys that are created when they are used": ("vertex-transit/config/keys", "disable_upsert", False, "true"),
    "writes without check-and-set": ("vertex-kv/config", "cas_required", False, "true"),
    "old versions that are kept": ("vertex-kv/config", "max_versions", 10, "1"),
    "records that expire": ("vertex-kv/config", "delete_version_after", "720h", "0s"),
}


@pytest.mark.parametrize(("path", "setting", "wrong", "right"), MOUNTS.values(), ids=MOUNTS)
def test_mount_with_unsuitable_settings_is_refused(vault, place, path, setting, wrong, right) -> None:
    vault.real.post(path, **{setting: wrong})
    with pytest.raises(KeystoreClosed, match=f"{setting}={right}.* at {path}"):
        place.open()
    assert vault.listed("vertex-kv/metadata") == vault.listed("vertex-transit/keys") == []
    vault.real.post(path, **{setting: right})
    assert place.open().keys.list() == []


def test_mount_of_kv_version_1_is_named_even_after_its_settings_were_written(vault, place) -> None:
    vault.real.root.delete("sys/mounts/vertex-kv")
    vault.real.post("sys/mounts/vertex-kv", type="kv")
    for _ in range(2):
        with pytest.raises(KeystoreClosed, match="KV version 2"):
            place.open()
        vault.real.post("vertex-kv/config", cas_required="true", max_versions="1")


def test_only_one_of_two_first_workers_makes_the_keystore(vault, place, monkeypatch: pytest.MonkeyPatch) -> None:
    from keystore.vault import Header

    first = place.open()
    read = Header.read_id
    answers = iter([None])  # at first, the second worker finds no keystore
    with monkeypatch.context() as patch:
        patch.setattr(Header, "read_id", lambda self: next(answers, read(self)))
        second = place.open()
    assert second.id == first.id
    assert vault.listed("vertex-transit/keys") == [f"one-keystore-{first.id}"]


# --- tests of what `/health/ready` and `doctor` notice ----------------------------------------------------------------


def as_worker(settings, values) -> None:
    for name, value in (values | {"VERTEX_MASTER_KEY": MASTER.hex(), "VERTEX_NAME": uuid4().hex}).items():
        setattr(settings, name, value)


STATES = {
    "records that expire": ("vertex-kv/config", {"delete_version_after": "1h"}, "set delete_version_after=0s"),
    "sealed": ("sys/seal", {}, "Vault is sealed; unseal it"),
    "decryption is forbidden": (
        "sys/policies/acl/one",
        {"policy": servers.POLICY.replace("vertex-1", "one").replace("/decrypt/", "/other/")},
        "permission denied, for POST vertex-transit/decrypt/one-",
    ),
}


@pytest.mark.parametrize(("path", "body", "advice"), STATES.values(), ids=STATES)
def test_readiness_and_doctor_notice_a_change_in_vault(vault, place, settings, monkeypatch, path, body, advice) -> None:
    as_worker(settings, place.settings())
    monkeypatch.setattr(health, "CHECKS", {"keystore": health.CHECKS["keystore"]})
    assert check_keystore(failed_before=False)
    vault.real.post(path, **body)
    try:
        assert not check_keystore(failed_before=False)
    finally:
        vault.real.unseal()
        vault.real.post("vertex-kv/config", delete_version_after="0s")
        vault.real.post("sys/policies/acl/one", policy=servers.POLICY.replace("vertex-1", "one"))
    assert health.Readiness().failing() == ["keystore"]
    assert any(advice in fault.what for fault in doctor.CHECKS["processes"]())
    assert check_keystore(failed_before=True)
    assert health.Readiness().failing() == []


@pytest.mark.django_db
def test_doctor_notices_the_address_of_a_standby(settings, tmp_path) -> None:
    need_vault()
    with (
        closing(servers.Vault(tmp_path / "active", "raft")) as active,
        closing(servers.Vault(tmp_path / "standby", "raft", leader=active)) as standby,
    ):
        active.mount()
        as_worker(settings, active.role("one"))
        assert list(doctor._keystore()) == []
        settings.VERTEX_VAULT_URL = standby.url
        [fault] = doctor._keystore()
    assert "standby" in fault.what
    assert "active node" in fault.mend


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
def test_failed_request_is_not_taken_for_a_deletion(vault: VaultProxy, fault: Any, monkeypatch: Any) -> None:
    monkeypatch.setattr(vault_http, "_LIST_SECONDS", 0.0)
    store = Vault(vault).open()
    ref = store.keys.make()
    sealed = store.keys.wrap(ref, SECRET, b"")
    store.journal.create(NAME, b"old")
    # Only requests about this test's key and record fail, so that no other error hides a mistake.
    ours = (ref, "acceptor", "GET vertex-transit/keys")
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
    with monkeypatch.context() as patch:
        patch.setattr(store._client, "_access", replace(store._client._access, timeout=0.2))
        for call in calls:
            with pytest.raises(KeystoreUnavailable):
                call()
    vault.fault = lambda request: None
    assert store.keys.unwrap(ref, sealed, b"") == SECRET


def test_deletion_that_vault_did_not_do_is_reported_as_an_error(vault: VaultProxy, store: VaultKeystore) -> None:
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


def test_app_role_logs_in_again_only_if_its_token_has_ended(vault: VaultProxy, store: VaultKeystore) -> None:
    ref, gone = store.keys.make(), store.keys.make()
    store.keys.destroy(gone)
    with pytest.raises(KeyGone):
        store.keys.wrap(gone, SECRET, b"")  # the policy answers this with status 403
    assert vault.requests.count("POST auth/approle/login") == 1
    vault.real.post("auth/token/revoke", token=store._client._token)
    assert store.keys.exists(ref)
    assert vault.requests.count("POST auth/approle/login") == 2


def test_a_token_that_is_refused_is_not_tried_again(vault: VaultProxy) -> None:
    with pytest.raises(KeystoreUnavailable, match="permission denied"):
        open_store(vault, token="not this one")
    assert len(vault.requests) == 1


def test_saved_ca_file_is_trusted_alone(vault: VaultProxy, tmp_path: Path) -> None:
    authority = ssl.create_default_context(cafile=certifi.where()).get_ca_certs(binary_form=True)[0]
    for form, data in saved_forms(ssl.DER_cert_to_PEM_cert(authority)).items():
        (tmp_path / "ca").write_bytes(data)
        client = VaultClient(VaultAccess(vault.url, token="root", ca=str(tmp_path / "ca")))
        assert client._http._transport._pool._ssl_context.get_ca_certs(binary_form=True) == [authority], form
    (tmp_path / "ca").write_text("\n")
    with pytest.raises(KeystoreClosed, match="is empty; check VERTEX_VAULT_CA"):
        open_store(vault, token="root", ca=str(tmp_path / "ca"))


def test_vault_that_cannot_be_reached_is_unavailable(vault: VaultProxy) -> None:
    vault.close()
    with pytest.raises(KeystoreUnavailable, match="not responding"):
        open_store(vault, token="root")


@pytest.mark.parametrize("prefix", ["", "A", "a/b", "../x", "a" * 65])
def test_invalid_prefix_is_refused(vault: VaultProxy, prefix: str) -> None:
    with pytest.raises(KeystoreClosed, match="prefix"):
        open_store(vault, prefix, token="root")
    assert vault.requests == []
