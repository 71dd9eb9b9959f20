"""Tests that a refused login never locks a role in Vault, and that readiness shows a keystore that fails."""

from concurrent.futures import ThreadPoolExecutor
from uuid import uuid4

import pytest
from django.conf import settings as configured
from django.core.management import call_command

from keys.safeguards.keystore_watch import check_keystore
from keystore import KeystoreUnavailable, keystore, opening
from node import doctor, health
from tests.keystore.providers import MASTER, Vault
from tests.keystore.vault_proxy import Fault, refusal
from vertex import liveness

LOGIN = "POST auth/approle/login"
COUNTER_RESET = 15 * 60  # Vault forgets failed logins after so many seconds without one
ROLE = "auth/approle/role/one"


@pytest.fixture(autouse=True)
def _app_role(vault, settings):
    own = {"VERTEX_NAME": uuid4().hex, "VERTEX_MASTER_KEY": MASTER.hex(), "INSECURE_HTTP": True}
    for name, value in (Vault(vault).settings() | own).items():
        setattr(settings, name, value)


def new_worker():
    opening._open.cache_clear()
    return keystore()


def failure(call):
    with pytest.raises(KeystoreUnavailable) as error:
        call()
    return str(error.value)


def revoke(vault, *stores):
    """Revoke the configured secret id, and the tokens of these workers."""
    vault.real.post(f"{ROLE}/secret-id/destroy", secret_id=configured.VERTEX_VAULT_SECRET_ID)
    for store in stores:
        vault.real.post("auth/token/revoke", token=store._client._token)
    vault.requests.clear()


def allow(vault, secret_id=None):
    """Let Vault accept a secret id, by default the configured one."""
    vault.real.post(f"{ROLE}/custom-secret-id", secret_id=secret_id or configured.VERTEX_VAULT_SECRET_ID)


def let_pass(seconds, settings):
    redis = liveness.connection()
    for name in redis.keys(f"{settings.VERTEX_NAME}:*"):
        redis.expire(name, redis.ttl(name) - seconds)


def test_revoked_secret_id_is_tried_once_until_vault_has_forgotten_it(vault, settings):
    stores = [new_worker() for _ in range(3)]
    revoke(vault, *stores)
    with ThreadPoolExecutor(6) as threads:
        errors = list(threads.map(failure, [store.keys.list for store in stores * 4]))
    let_pass(COUNTER_RESET, settings)
    errors.append(failure(new_worker))
    assert vault.requests.count(LOGIN) == 1
    assert all("invalid role or secret ID" in error and "VERTEX_VAULT_SECRET_ID" in error for error in errors)
    allow(vault)
    let_pass(60, settings)
    assert [store.keys.list() for store in stores] == [[]] * 3


def test_new_secret_id_in_the_file_is_tried_at_once(vault, tmp_path, monkeypatch):
    (tmp_path / "id").write_text(configured.VERTEX_VAULT_SECRET_ID)
    monkeypatch.setenv("VERTEX_VAULT_SECRET_ID_FILE", str(tmp_path / "id"))
    store = new_worker()
    revoke(vault, store)
    failure(store.keys.list)
    (tmp_path / "id").write_text("")
    assert "VERTEX_VAULT_SECRET_ID" in failure(store.keys.list)
    allow(vault, "new")
    (tmp_path / "id").write_text("new\r\n", encoding="utf-16")
    assert store.keys.list() == []
    assert vault.requests.count(LOGIN) == 2


def test_new_token_in_the_file_is_used(vault, tmp_path, monkeypatch, settings):
    first, renewed = (vault.real.post("auth/token/create", policies=["one"])["auth"]["client_token"] for _ in range(2))
    settings.VERTEX_VAULT_TOKEN, settings.VERTEX_VAULT_ROLE_ID = first, ""
    store = new_worker()
    vault.real.post("auth/token/revoke", token=first)
    (tmp_path / "token").write_text(f"{renewed}\n")
    monkeypatch.setenv("VERTEX_VAULT_TOKEN_FILE", str(tmp_path / "token"))
    assert store.keys.list() == []


def test_many_wrong_secret_ids_stop_before_the_lockout(vault, settings):
    for number in range(7):
        settings.VERTEX_VAULT_SECRET_ID = f"wrong {number}"
        error = failure(new_worker)
    assert vault.requests.count(LOGIN) == 4
    assert "4 logins" in error
    allow(vault)
    login = {"role_id": settings.VERTEX_VAULT_ROLE_ID, "secret_id": settings.VERTEX_VAULT_SECRET_ID}
    assert vault.real.post("auth/approle/login", **login)["auth"]["client_token"], "Vault has not locked the role"


def test_command_ends_the_wait(vault):
    revoke(vault)
    failure(new_worker)
    allow(vault)
    failure(new_worker)
    call_command("keystore_retry")
    assert new_worker().keys.list() == []


@pytest.mark.parametrize("fault", [refusal(503, "Vault is sealed"), Fault.LOST], ids=["sealed", "no answer"])
def test_outage_of_vault_causes_no_wait(vault, fault):
    vault.fault = lambda request: fault
    for _ in range(5):
        failure(new_worker)
    vault.fault = lambda request: None
    assert new_worker().keys.list() == []


@pytest.mark.parametrize(("forbidden", "logins"), [("transit", 1), ("GET", 2)], ids=["one path", "lookup-self too"])
def test_forbidden_call_does_not_log_in_each_time(vault, forbidden, logins):
    store = new_worker()
    vault.fault = lambda request: refusal(403, "permission denied") if forbidden in request else None
    assert all("permission denied" in failure(store.keys.list) for _ in range(6))
    assert vault.requests.count(LOGIN) == logins


def test_readiness_shows_a_keystore_while_it_fails(vault, monkeypatch):
    monkeypatch.setattr(health, "CHECKS", {"keystore": health.CHECKS["keystore"]})
    assert check_keystore(failed_before=False)
    assert health.Readiness().failing() == []
    revoke(vault, keystore())
    assert not check_keystore(failed_before=False)
    assert health.Readiness().failing() == ["keystore"]
    assert any("keystore_retry" in fault.what for fault in doctor.CHECKS["processes"]())
    allow(vault)
    call_command("keystore_retry")
    assert check_keystore(failed_before=True)
    assert health.Readiness().failing() == []
