"""Vault's Transit API: tokens, the names of keys, the fields of a request, and what the rules see of it."""

import io
from base64 import b64decode, b64encode
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any
from unittest.mock import Mock
from urllib.parse import quote

import pytest
from django.db import transaction
from solders.signature import Signature

from audit.models import Decision
from keys.calls import operations
from keys.models import KeyShare, Operation
from keys.policies.check import Permit, use_permits
from peers.models import PeerParty
from peers.signing import calls
from peers.signing.requests import Request
from tests.api import Api, error_of
from tests.keys.factories import new_active_key
from tests.keys.policed import bind, decide_waiting_call, rule
from tests.peers.made import new_peer
from tests.transactions.solana import samples as s
from tests.vertex.test_logs import written
from vertex import liveness
from vertex.errors import ApiError
from vertex.rates import Rate

__all__ = ["written"]
BASE = "/wallets/transit/v1"
LOGIN, PAYMENT = f"POST {BASE}/auth/approle/login", s.message(s.transfer(s.BOB, 5))
INVALID, UNKNOWN = (400, "bad_request_params"), (400, "key_id_not_exists")
ERASED = {"state": "erased", "sealed_share": None, "data_key": None}


def new_key(owner: Api, address: str = s.SIGNER, **fields: Any) -> KeyShare:
    return new_active_key(owner, **{"scheme": "ed25519", "public_key": s.raw(address), "name": "Payroll", **fields})


def body_for(message: bytes, **fields: Any) -> dict[str, Any]:
    return {"input": b64encode(message).decode(), **fields}


def refusal(response: Any) -> tuple[int, str]:
    """Return the status and type of an error, which must also have Vault's form."""
    body = response.json()
    assert body["errors"] == [f"{body['err_type']}: {body['err_msg']}"]
    return error_of(response)


@dataclass
class Vault:
    """A client of Vault, and a quorum that signs with a local key. `shares` has the share of each signature."""

    owner: Api
    key: KeyShare
    shares: list[KeyShare] = field(default_factory=list)

    def call(self, method: str, path: str, body: Any = None, **headers: str) -> Any:
        return Api(None).call(f"{method} {BASE}/transit/{path}", body, x_vault_token=self.owner.token, **headers)

    def read(self, key: str) -> Any:
        return self.call("GET", f"keys/{quote(key)}")

    def sign(self, message: bytes = PAYMENT, key: str = s.SIGNER, **fields: Any) -> Any:
        return self.call("POST", f"sign/{quote(key)}", body_for(message, **fields))

    def plan(self, key: KeyShare, opened: list[Request], holders: Any) -> None:
        for request in opened:
            operations.finish_each({request.id: self._outcome(KeyShare.objects.get(id=key.id), request)})

    def _outcome(self, key: KeyShare, request: Request) -> dict[str, str] | ApiError:
        if request.row.decision is not None:
            return ApiError("policy_validation_failed", "operators must approve", decision_id=request.row.decision)
        permit = Permit.from_data(key, request.row.item["permit"])
        with transaction.atomic():
            use_permits([permit])
        self.shares.append(key)
        return {"signature": bytes(s.keypair("signer").sign_message(permit.call.message)).hex()}


@pytest.fixture
def vault(transactional_db: None, alice: Api, monkeypatch: pytest.MonkeyPatch) -> Vault:
    made = Vault(alice, new_key(alice))
    PeerParty.objects.create(party=bytes(32), peer=new_peer("beta"))
    monkeypatch.setattr(calls, "plan", made.plan)
    return made


def is_signed(response: Any, message: bytes = PAYMENT) -> bool:
    assert response.status_code == 200, response.json()
    data = response.json()["data"]
    prefix, _, signature = data["signature"].rpartition(":")
    assert (prefix, data["key_version"]) == ("vault:v1", 1)
    return Signature(b64decode(signature, validate=True)).verify(s.key(s.SIGNER), message)


def test_key_is_found_by_its_address_its_hex_or_its_name(vault: Vault) -> None:
    new_key(vault.owner, s.ALICE, name="Another")
    new_active_key(vault.owner, name="Payroll")  # an ECDSA key's name is no rival
    for name in (s.SIGNER, s.raw(s.SIGNER).hex(), "Payroll"):
        data = vault.read(name).json()["data"]
        assert (data["name"], data["type"], data["supports_signing"]) == (name, "ed25519", True)
        assert b64decode(data["keys"][str(data["latest_version"])]["public_key"]) == s.raw(s.SIGNER)
        assert is_signed(vault.sign(key=name))


def test_key_is_found_by_each_unicode_form_of_its_name(vault: Vault) -> None:
    forms = [f"{each} \U0001f469\u200d\U0001f4bb" for each in ("L\u00f6hne", "Lo\u0308hne")]
    for stored in forms:
        KeyShare.objects.filter(id=vault.key.id).update(name=stored)
        assert all(is_signed(vault.sign(key=name)) for name in forms)
    new_key(vault.owner, s.ALICE, name=forms[0])
    found = [b64decode(vault.read(name).json()["data"]["keys"]["1"]["public_key"]) for name in forms]
    assert found == [s.raw(s.ALICE), s.raw(s.SIGNER)], "a program that names one of two stored forms keeps its key"


def test_only_the_users_own_ed25519_keys_are_found(vault: Vault, new_user: Callable[[str], Api]) -> None:
    new_key(new_user("bob"), s.BOB, name="Of Bob")
    new_key(vault.owner, s.ALICE, name=s.MINT)
    new_key(vault.owner, s.TABLE, name="")
    other = new_active_key(vault.owner, name="For Bitcoin", scheme="bip340")
    for name in (s.BOB, "Of Bob", s.MINT, "For Bitcoin", other.public_key[1:].hex(), "payroll", " ", "a\0"):
        assert refusal(vault.read(name)) == refusal(vault.sign(key=name)) == UNKNOWN, name


def test_name_of_two_keys_is_refused_until_one_is_gone(vault: Vault) -> None:
    rival = new_key(vault.owner, s.ALICE)
    answer = vault.sign(key="Payroll")
    assert refusal(answer) == refusal(vault.read("Payroll")) == INVALID
    assert s.ALICE in answer.json()["err_msg"]
    KeyShare.objects.filter(id=rival.id).update(**ERASED)
    assert is_signed(vault.sign(key="Payroll"))


def test_address_and_name_follow_a_reshare(vault: Vault) -> None:
    old = KeyShare.objects.filter(id=vault.key.id)
    new = new_key(vault.owner, state="quarantined", generation=2, predecessor=vault.key, name="")
    KeyShare.objects.filter(id=new.id).update(identity=vault.key.identity)
    assert all(is_signed(vault.sign(key=name)) for name in (s.SIGNER, "Payroll"))
    old.update(**ERASED)
    assert vault.read("Payroll").json()["data"]["supports_signing"] is True
    assert is_signed(vault.sign()), "the call is accepted for the incoming share"
    KeyShare.objects.filter(id=new.id).update(state="active")
    assert all(is_signed(vault.sign(key=name)) for name in (s.SIGNER, "Payroll"))
    assert vault.shares == [vault.key, vault.key, new, new, new]


def test_requests_of_vaults_clients_all_sign_the_input_itself(vault: Vault) -> None:
    as_hvac = {"hash_algorithm": "sha2-512", "key_version": 1, "prehashed": False, "marshaling_algorithm": "asn1"}
    as_command = {"key_version": "0", "prehashed": "false", "context": "", "signature_algorithm": "pss"}
    assert is_signed(vault.sign(**as_hvac))
    assert is_signed(vault.call("PUT", "sign/Payroll/sha2-256", body_for(PAYMENT, **as_command), content_type=""))
    form = "application/x-www-form-urlencoded"
    assert is_signed(vault.call("POST", "sign/Payroll", body_for(b"Hello"), content_type=form), b"Hello")
    assert is_signed(vault.owner.call(f"POST {BASE}/transit/sign/Payroll", body_for(PAYMENT)))


FIELDS = [
    *(("prehashed", True), ("prehashed", "true"), ("context", "AQ=="), ("signature_context", "AQ==")),
    *(("key_version", 2), ("batch_input", [body_for(b"a")]), ("marshaling_algorithm", "jws")),
    *(("hash_algorithm", "none"), ("derivation_path", [1]), ("of_a_later_release", 1)),
    *(("input", value) for value in (None, 5, "AQ", "A Q==", "-_8=", "ä", b64encode(bytes(65_537)).decode())),
]


def test_field_that_would_change_the_signature_is_refused(vault: Vault) -> None:
    for name, value in FIELDS:
        answer = vault.call("POST", "sign/Payroll", body_for(PAYMENT) | {name: value})
        assert refusal(answer) == INVALID, name
        assert answer.json()["err_msg"].startswith(f"{name}: ")
    for method in ("POST", "PUT"):
        for path in ("/none", "?prehashed=true", "?context=AQ"):
            assert refusal(vault.call(method, f"sign/Payroll{path}", body_for(PAYMENT))) == INVALID, (method, path)
    assert vault.shares == []


def test_rules_judge_the_input_and_their_refusal_reaches_the_client(vault: Vault) -> None:
    asset = {"chain": "solana", "max_fee": "10000", "max_amount": "100", "approve_above": "10"}
    bind(vault.key, rule("transfers", assets=[asset], recipients=[s.BOB]))
    assert is_signed(vault.sign())
    refused = vault.sign(s.message(s.transfer(s.ALICE, 5)))
    assert refusal(refused) == (400, "policy_validation_failed")
    assert s.ALICE in refused.json()["errors"][0]
    large = s.message(s.transfer(s.BOB, 50))
    assert vault.sign(large).json()["decision_id"] == str(Decision.objects.get(state="proposed").id)
    decide_waiting_call(approve=True)
    assert is_signed(vault.sign(large), large)
    assert len(vault.shares) == 2


def test_idempotency_key_replays_the_signature_and_refuses_a_rebuilt_message(vault: Vault) -> None:
    for method in ("POST", "PUT"):
        assert is_signed(vault.call(method, "sign/Payroll", body_for(PAYMENT), idempotency_key="pay"))
    rebuilt = vault.call("POST", "sign/Payroll", body_for(s.message(s.transfer(s.BOB, 6))), idempotency_key="pay")
    assert (refusal(rebuilt), rebuilt.json()["err_code"]) == (INVALID, "idempotency_key_reused")
    assert f"may have signed its message: see /operations/{Operation.objects.get().id}" in rebuilt.json()["err_msg"]
    assert len(vault.shares) == 1


def test_error_says_which_idempotency_key_to_use(vault: Vault, monkeypatch: pytest.MonkeyPatch) -> None:
    for err_type, retry_key in ("not_ready", "same"), ("executor_result", "new"):
        monkeypatch.setattr(vault, "_outcome", Mock(return_value=ApiError(err_type, "no quorum signed")))
        answer = vault.call("POST", "sign/Payroll", body_for(PAYMENT), idempotency_key="pay")
        assert (refusal(answer)[1], answer.json()["retry_key"]) == (err_type, retry_key)


@pytest.mark.parametrize("is_refused", [False, True])
def test_rebuilt_batch_is_warned_unless_all_its_requests_failed(
    vault: Vault, monkeypatch: pytest.MonkeyPatch, is_refused: bool
) -> None:
    def sign(*messages: str) -> Any:
        body = {"key_id": str(vault.key.id), "sign_requests": [{"msg": message} for message in messages]}
        return vault.owner.call("POST /ed25519/batch-sign", body, idempotency_key="pay")

    failure = ApiError("executor_result", "no quorum signed")
    outcomes = [failure, failure if is_refused else {"signature": "00" * 64}]
    monkeypatch.setattr(vault, "_outcome", lambda key, request: outcomes.pop())
    assert sign("01", "02").status_code == 200
    assert ("choose a new one" in sign("01", "03").json()["err_msg"]) == is_refused


def test_prefer_header_does_not_make_a_signature_asynchronous(vault: Vault) -> None:
    assert is_signed(vault.call("POST", "sign/Payroll", body_for(PAYMENT), prefer="respond-async"))


def test_login_returns_the_api_key_whatever_the_headers_have(alice: Api) -> None:
    for route in (LOGIN, LOGIN.replace("POST", "PUT")):
        answer = Api("old").call(route, {"role_id": "any", "secret_id": alice.token}, x_vault_token="old")
        assert answer.json()["auth"]["client_token"] == alice.token
    for body in ({"role_id": alice.token}, {"secret_id": [alice.token]}, {"secret_id": "wrong"}, None):
        assert refusal(alice.call(LOGIN, body)) == (401, "access_denied")


def test_only_an_api_key_is_a_token_and_only_for_these_routes(vault: Vault, admin: Api) -> None:
    read = f"GET {BASE}/transit/keys/Payroll"
    assert refusal(Api(None).call(read)) == (401, "access_denied")
    assert refusal(vault.owner.call(read, x_vault_token="wrong")) == (401, "access_denied")
    assert refusal(Api(None).call(read, x_vault_token=admin.token)) == INVALID
    assert refusal(Api(None).call(LOGIN, {"secret_id": admin.token})) == INVALID
    assert Api(None).call("GET /keys", x_vault_token=vault.owner.token).status_code == 401


def test_failed_logins_count_as_wrong_tokens_and_no_token_is_logged(
    alice: Api, settings: Any, written: io.StringIO
) -> None:
    settings.VERTEX_GUESS_RATE, guest = Rate(2, 7200), Api(None)
    try:
        assert guest.call(LOGIN, {"secret_id": "hunter2"}).status_code == 401
        assert guest.call(f"GET {BASE}/transit/keys/a", x_vault_token="hunter2").status_code == 401
        assert refusal(guest.call(LOGIN, {"secret_id": "hunter2"})) == (429, "too_many_requests")
        assert Api("hunter2").call("GET /keys").status_code == 429
        assert guest.call(LOGIN, {"secret_id": alice.token}).status_code == 200
    finally:
        for name in liveness.connection().keys(f"{settings.VERTEX_NAME}:rate:2/7200:*"):
            liveness.connection().delete(name)
    assert written.getvalue().count("approle/login") >= 3
    assert not [token for token in ("hunter2", alice.token) if token in written.getvalue()]


@pytest.mark.parametrize("root", [BASE, "/v1/wallets/transit"])
def test_answers_have_the_fields_that_vaultrs_demands(vault: Vault, root: str) -> None:
    """The fields are those of its `EndpointResult`, `AuthInfo` and `ReadKeyResponse` that are not optional."""

    def has(found: dict[str, Any], **names: str) -> bool:
        return all(type(found[name]).__name__ == kind for kind, each in names.items() for name in each.split())

    call, token = Api(None).call, vault.owner.token
    unset = dict.fromkeys(("key_version", "hash_algorithm", "context", "prehashed", "marshaling_algorithm"))
    login = call(f"POST {root}/auth/approle/login", {"role_id": "a", "secret_id": token}, x_vault_token="")
    read = call(f"GET {root}/transit/keys/Payroll", x_vault_token=token)
    signed = call(f"POST {root}/transit/sign/Payroll", body_for(PAYMENT, **unset), x_vault_token=token)
    assert is_signed(signed)
    for answer in (login, read, signed):
        assert has(answer.json(), str="lease_id", int="lease_duration", bool="renewable")
        assert answer.json()["request_id"] == answer.headers["X-Request-Id"]
    auth, key = login.json()["auth"], read.json()["data"]
    assert has(auth, str="client_token accessor entity_id token_type", list="policies token_policies")
    assert has(auth, int="lease_duration", bool="renewable orphan")
    assert has(key, str="name type", bool="deletion_allowed derived exportable allow_plaintext_backup")
    assert has(key, int="min_decryption_version min_encryption_version")
    assert refusal(call(f"GET {root}/transit/keys/Payroll")) == (401, "access_denied")
