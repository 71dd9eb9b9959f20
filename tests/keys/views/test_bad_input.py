"""Tests that send invalid values in every field of every request body. Each request must get the documented error and
create no rows.
"""

import hashlib
import json
from typing import Any
from unittest.mock import Mock

import pytest

from keys.calls import wakes
from keys.calls.sealed_secrets import AnswerKey
from keys.models import BoxKey, KeyShare
from keys.policies.check import Permit
from keys.policies.request import GuardedCall
from keys.sessions import services
from keys.signing import start as signing
from keys.views import protocols, rooms
from mpc.identity import encode_keygen_id
from peers.views import plans
from tests import contract
from tests.api import Api, error_of, row_counts
from tests.keys.factories import new_key
from tests.life import MemoryRelay

pytestmark = pytest.mark.long

REFUSED = (400, "bad_request_params")
UUID = "3b7c2a52-0d5c-4b5e-9a3c-6c8f5d1c2e11"
IDS = [encode_keygen_id(bytes([n] * 32)) for n in (1, 2, 3)]
DEEP: Any = []
for _ in range(200):
    DEEP = [DEEP]

SIGN: dict[str, Any] = {
    "key_id": UUID,
    "msg": "00ff",
    "room_uuid": UUID,
    "derivation_path": [0, 1],
    "extra_data": "00",
    "relay_address": None,
}
VALID: dict[str, dict[str, Any]] = {
    "POST /ecdsa/keygen": {
        "key_id": UUID,
        "num_parties": 3,
        "threshold": 2,
        "others_keygen_ids": IDS[:2],
        "room_uuid": UUID,
        "relay_address": None,
    },
    "POST /ecdsa/sign": SIGN | {"hash_algo": "sha256"},
    "POST /ed25519/sign": SIGN,
    "POST /bip340/sign": SIGN | {"tweak": "ab" * 32},
    "POST /ecdsa/derive-pubkey": {"key_id": UUID, "derivation_path": [0, 1]},
    "POST /ed25519/derive-pubkey": {"key_id": UUID, "derivation_path": [0, 1]},
    "POST /bip340/derive-tweak-pubkey": {"key_id": UUID, "derivation_path": [0, 1], "tweak": "ab" * 32},
    "POST /create-room": {"room_size": 3},
}
NEVER_VALID: list[Any] = [
    True,
    1.5,
    {},
    {"a": 1},
    [None],
    [[]],
    DEEP,
    "\x00",
    "💥",
    "x" * 5000,
    -1,
    2**31,
    2**63,
    2**64,
    10**100,
]
NOT_TEXT: list[Any] = [*NEVER_VALID, 0, 1, "", " ", []]
NOT_A_NUMBER: list[Any] = [*NEVER_VALID, "3", "", 3.0, [], 1e300]
NOT_UUID: list[Any] = [*NOT_TEXT, "x", UUID[:-1], UUID + "0", int(UUID.replace("-", ""), 16), f"{{{UUID}}}x"]
NOT_HEX: list[Any] = [
    *(value for value in NOT_TEXT if value != ""),
    "0",
    "0x0",
    "xyz1",
    "00 ff",
    "0x 00",
    "００",
]
NOT_PATH: list[Any] = [
    *NEVER_VALID,
    0,
    "",
    "0/1",
    "m/",
    "m//1",
    "m/x",
    "m/0'",
    "m/-1",
    [2**31],
    [-1],
    [1.0],
    [True],
    ["x"],
    ["0'"],
    [""],
    ["1", None],
    [10**40],
    [0] * 17,
    "m" + "/0" * 17,
]
NOT_IDS: list[Any] = [
    *NEVER_VALID,
    [],
    "",
    IDS[0],
    [1],
    [None],
    [[IDS[0]]],
    {"0": IDS[0]},
    [IDS[0], IDS[0]],
    IDS[:1] * 100,
]
INVALID: dict[str, list[Any]] = {
    "key_id": [*(value for value in NOT_UUID if not isinstance(value, str)), None],
    "room_uuid": [*NOT_UUID, None],
    "num_parties": [*[v for v in NOT_A_NUMBER if type(v) is not int], None],
    "threshold": [*[v for v in NOT_A_NUMBER if type(v) is not int], None],
    "others_keygen_ids": [*NOT_IDS, None],
    "relay_address": [
        value for value in NOT_TEXT if not isinstance(value, str) or len(value) > 200 or not value.strip()
    ],
    "msg": [*NOT_HEX, None],
    "hash_algo": [*NOT_TEXT, None, "md5", "SHA-256"],
    "derivation_path": NOT_PATH,
    "extra_data": NOT_HEX,
    "tweak": [*NOT_HEX, "00", "ab" * 31, "ab" * 33],
    "room_size": [*NOT_A_NUMBER, None, 0, 65],
}
OPTIONAL = {"relay_address", "extra_data", "tweak"}


def wrong_bodies(route: str, field: str) -> list[dict[str, Any]]:
    body = VALID[route]
    wrong = [{**body, field: value} for value in INVALID[field]]
    if field not in OPTIONAL and not (route.endswith("/sign") and field in ("derivation_path", "room_uuid")):
        wrong.append({name: value for name, value in body.items() if name != field})
    return wrong


@pytest.mark.parametrize(("route", "field"), [(route, field) for route, body in VALID.items() for field in body])
def test_invalid_field_is_refused_and_nothing_is_stored(
    alice: Api, monkeypatch: pytest.MonkeyPatch, route: str, field: str
) -> None:
    accepted = Mock(side_effect=AssertionError("the request was accepted"))
    for module, name in ((plans, "start_keygen"), (protocols, "start_signing"), (rooms, "relay")):
        monkeypatch.setattr(module, name, accepted)
    before = row_counts()
    for body in wrong_bodies(route, field):
        assert error_of(alice.call(route, body)) == REFUSED, body
    assert row_counts() == before


def arguments_of_service(
    alice: Api, monkeypatch: pytest.MonkeyPatch, route: str, body: dict[str, Any]
) -> dict[str, Any]:
    """Make a valid API call, and return the arguments that the service function behind it receives."""
    service = Mock()
    monkeypatch.setattr(plans, "start_keygen", service)
    monkeypatch.setattr(protocols, "start_signing", service)
    assert alice.call(route, body, prefer="respond-async").status_code == 202
    party, request = service.call_args.args
    return vars(party) | (request if isinstance(request, dict) else vars(request))


def signing_parameters(monkeypatch: pytest.MonkeyPatch, arguments: dict[str, Any]) -> dict[str, Any]:
    """Return the parameters that a worker receives for this signing request."""
    monkeypatch.setattr(
        signing, "policy_check", lambda share, action, fields, **more: Permit(GuardedCall(share, action, {}))
    )
    key = KeyShare(scheme=arguments["scheme"], state="active")
    parameters = signing.check_request(share=key, fields=arguments).params
    return {name: value for name, value in parameters.items() if name != "permit"}


@pytest.mark.parametrize(
    ("changed", "digest"),
    [
        ({}, "06eb7d6a69ee19e5fbdf749018d3d2abfa04bcbd1365db312eb86dc7169389b8"),
        ({"msg": "0x00FF"}, "06eb7d6a69ee19e5fbdf749018d3d2abfa04bcbd1365db312eb86dc7169389b8"),
        ({"hash_algo": "SHA256"}, "06eb7d6a69ee19e5fbdf749018d3d2abfa04bcbd1365db312eb86dc7169389b8"),
        ({"hash_algo": "Keccak256", "msg": ""}, "c5d2460186f7233c927e7db2dcc703c0e500b653ca82273b7bfad8045d85a470"),
        ({"hash_algo": "none", "msg": "ab" * 32}, "ab" * 32),
    ],
)
def test_worker_receives_the_hash_of_the_message(
    alice: Api, monkeypatch: pytest.MonkeyPatch, changed: dict[str, str], digest: str
) -> None:
    arguments = arguments_of_service(alice, monkeypatch, "POST /ecdsa/sign", VALID["POST /ecdsa/sign"] | changed)
    assert signing_parameters(monkeypatch, arguments) == {"digest": digest, "path": [0, 1]}
    room = arguments["room"]
    assert (room.uuid, room.relay_address, arguments["scheme"]) == (UUID, None, "ecdsa")
    assert arguments["user"] == alice.user


@pytest.mark.parametrize(
    ("scheme", "changed", "expected"),
    [
        ("ed25519", {}, {"message": "00ff"}),
        ("ed25519", {"msg": ""}, {"message": ""}),
        ("ed25519", {"msg": "0x" + "ab" * 65_536}, {"message": "ab" * 65_536}),
        ("bip340", {}, {"message": "00ff", "tweak": "ab" * 32}),
        ("bip340", {"tweak": "0x"}, {"message": "00ff", "tweak": ""}),
        ("bip340", {"tweak": None, "derivation_path": None}, {"message": "00ff", "path": []}),
    ],
)
def test_worker_receives_the_whole_message_for_other_schemes(
    alice: Api, monkeypatch: pytest.MonkeyPatch, scheme: str, changed: dict[str, Any], expected: dict[str, Any]
) -> None:
    route = f"POST /{scheme}/sign"
    arguments = arguments_of_service(alice, monkeypatch, route, VALID[route] | changed)
    parameters = signing_parameters(monkeypatch, arguments)
    digest = hashlib.sha256(bytes.fromhex(expected["message"])).hexdigest()
    assert parameters == {"path": [0, 1], "tweak": None, "digest": digest} | expected
    room = arguments["room"]
    assert (arguments["scheme"], arguments["user"]) == (scheme, alice.user)
    assert (room.uuid, room.relay_address) == (UUID, None)


@pytest.mark.parametrize("scheme", ["ed25519", "bip340"])
def test_message_that_is_too_long_is_refused(alice: Api, scheme: str) -> None:
    body = VALID[f"POST /{scheme}/sign"] | {"msg": "ab" * 65_537}
    assert error_of(alice.call(f"POST /{scheme}/sign", body)) == REFUSED


@pytest.mark.parametrize("name", ["others_keygen_ids", "keygen_ids"])
def test_list_of_ids_is_accepted_under_two_names(alice: Api, monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    body = VALID["POST /ecdsa/keygen"].copy()
    ids = body.pop("others_keygen_ids")
    arguments = arguments_of_service(
        alice, monkeypatch, "POST /ecdsa/keygen", {**body, name: ids, "room_uuid": UUID.upper()}
    )
    assert {"keygen_ids": ids, "num_parties": 3, "threshold": 2}.items() <= arguments.items()
    assert arguments["room"].uuid == UUID
    both = {**body, "others_keygen_ids": ids, "keygen_ids": ids}
    assert error_of(alice.call("POST /ecdsa/keygen", both)) == REFUSED


@pytest.fixture
def key(alice: Api) -> KeyShare:
    return new_key(alice)


N_AND_T = (400, "bad_n_and_t_params")


@pytest.mark.parametrize(
    ("changed", "error"),
    [
        ({"threshold": 4}, N_AND_T),
        ({"threshold": 1}, N_AND_T),
        ({"threshold": 0}, N_AND_T),
        ({"threshold": -1}, N_AND_T),
        ({"num_parties": 1, "threshold": 1}, N_AND_T),
        ({"num_parties": 33}, N_AND_T),
        ({"num_parties": 2**70}, N_AND_T),
        ({"num_parties": 2}, REFUSED),
        ({"num_parties": 4}, REFUSED),
        ({"others_keygen_ids": [IDS[0], IDS[1][:-1] + ("0" if IDS[1][-1] != "0" else "1")]}, REFUSED),
        ({"others_keygen_ids": [IDS[0], IDS[1].upper()]}, REFUSED),
        ({"others_keygen_ids": [IDS[0], "vtx2" + IDS[1][4:]]}, REFUSED),
        ({"relay_address": "evil.example"}, REFUSED),
        ({"relay_address": "127.0.0.1:8900/path"}, REFUSED),
        ({"relay_address": "file:///etc/passwd"}, REFUSED),
        ({"relay_address": "http://user@127.0.0.1:8900"}, REFUSED),
        ({"relay_address": "http://[::1"}, REFUSED),
        ({"key_id": UUID}, (400, "key_id_not_exists")),
    ],
    ids=str,
)
def test_invalid_key_generation_is_refused(alice: Api, key: KeyShare, changed: dict[str, Any], error: Any) -> None:
    before = row_counts()
    body = VALID["POST /ecdsa/keygen"] | {"key_id": str(key.id)} | changed
    assert error_of(alice.call("POST /ecdsa/keygen", body)) == error
    assert row_counts() == before


def test_keygen_and_sign_are_refused_in_the_wrong_state(alice: Api, bob: Api, key: KeyShare) -> None:
    sign = VALID["POST /ecdsa/sign"] | {"key_id": str(key.id)}
    keygen = VALID["POST /ecdsa/keygen"] | {"key_id": str(key.id)}
    before = row_counts()
    assert error_of(alice.call("POST /ecdsa/sign", sign)) == (400, "key_operation_before_keygen")
    for route, body in (("POST /ecdsa/sign", sign), ("POST /ecdsa/keygen", keygen)):
        assert error_of(bob.call(route, body)) == (400, "key_id_not_exists")
    KeyShare.objects.filter(id=key.id).update(state="erased")
    assert error_of(alice.call("POST /ecdsa/sign", sign)) == (400, "share_erased")
    assert error_of(alice.call("POST /ecdsa/keygen", keygen)) == (400, "already_performed_keygen")
    assert row_counts() == before


# Each route that names a key gets those of these fields that it declares.
FIELDS: dict[str, Any] = {
    "room_uuid": UUID,
    "num_parties": 3,
    "threshold": 2,
    "new_threshold": 2,
    "parties": ["a", "b"],
    "others_keygen_ids": IDS,
    "msg": "00",
    "hash_algo": "sha256",
    "derivation_path": [],
    "private_key": "11" * 32,
    "export_to": IDS[0],
    "policy_id": UUID,
    "user_id": UUID,
    "action": "delete",
    "receipts": [],
    "name": "treasury",
    "sign_requests": [{"msg": "00", "hash_algo": "sha256"}],
}


def body_fields(operation):
    body = operation.get("requestBody", {"content": {"application/json": {"schema": {}}}})
    return contract.dereferenced(body["content"]["application/json"]["schema"]).get("properties", {})


def routes_that_name_a_key() -> list[tuple[str, bool]]:
    """Return each operation of the API that has a `key_id` in its path or body, and whether only admins may call it."""
    found = []
    for path, methods in contract.strict_document()["paths"].items():
        for method, operation in methods.items():
            if "{key_id}" in path or "key_id" in body_fields(operation):
                errors = operation["responses"]["400"]["content"]["application/json"]["schema"]
                found.append((f"{method.upper()} {path}", "you_have_to_be_admin" in str(errors)))
    return found


@pytest.mark.parametrize(("route", "for_admins"), routes_that_name_a_key())
def test_key_id_that_is_no_uuid_is_answered_like_an_unknown_key(
    alice: Api, admin: Api, monkeypatch: pytest.MonkeyPatch, route: str, for_admins: bool
) -> None:
    monkeypatch.setattr(services, "relay", lambda url: MemoryRelay())
    monkeypatch.setattr("keys.sessions.relays.relay", lambda url: MemoryRelay())
    monkeypatch.setattr(wakes, "wait_for", lambda operation_id, **_: None)  # don't wait for the batch
    BoxKey.objects.create(public=AnswerKey().public, sealed_secret=b"sealed", data_key="none")

    def answer(key_id: str) -> tuple[int, Any]:
        method, path = route.split()
        declared = body_fields(contract.strict_document()["paths"][path][method.lower()])
        body = {name: value for name, value in (FIELDS | {"key_id": key_id}).items() if name in declared} or None
        if path.endswith("/keygen"):  # only the way with a room names a key
            del body["parties"]
        if path.endswith("/approve-reshare"):
            body["keygen_ids"] = IDS
        if path.endswith("/psbt"):
            body["psbt"] = "cHNidP8A"
        if "batch" in route and "ecdsa" not in route:
            body["sign_requests"] = [{"msg": "00"}]
        response = (admin if for_admins else alice).call(route.replace("{key_id}", key_id), body)
        return response.status_code, json.loads(response.content)

    status, error = answer("nothing")
    assert (status, error) == answer(UUID)
    if "batch" in route:
        assert status == 200
        [error] = [each["Error"] for each in error]
    assert error["err_type"] == "key_id_not_exists"
