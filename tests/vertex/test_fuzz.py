"""Tests that send invalid values in every field of every request. The API must refuse them as documented.

No answer may be a 5xx error. Routes, fields and schemas come from the OpenAPI document. `Api.call` compares every
answer with this document.
"""

import json
import os
import uuid
from typing import Any
from urllib.parse import quote

import jsonschema_rs
import pytest
from coincurve import PrivateKey
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from django.conf import settings as configured
from nacl.bindings import crypto_scalarmult_ed25519_base_noclamp
from pytest_django import Settings

from keys.calls.sealed_secrets import AnswerKey
from keys.models import BoxKey, KeyShare, Node, Operation, PartyIdentity
from keys.sessions import relays, rooms, services
from keys.views import rooms as views
from keys.views.request_check import declared
from mpc.identity import encode_keygen_id
from peers.models.kits import CustodianChallenge
from reshare.models import Reshare
from tests import contract
from tests.api import Api, error_of
from tests.life import MemoryRelay
from tests.peers.made import new_keys, new_own_card, new_peer
from tests.transactions.bitcoin import samples
from tests.vertex.nasty import BODIES, HEADERS, TEXTS, VALUES, example, with_field
from transactions.bitcoin import Wallet
from vertex.celery import app
from vertex.kits import custodians

pytestmark = pytest.mark.long

ONE = bytes([1, *bytes(31)])
PEM = (
    ec.derive_private_key(1, ec.SECP256R1())
    .public_key()
    .public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
    .decode()
)
POINTS = {
    "ecdsa": PrivateKey(bytes(31) + b"\x01").public_key.format(),
    "ed25519": crypto_scalarmult_ed25519_base_noclamp(ONE),
    "bip340": PrivateKey(bytes(31) + b"\x01").public_key.format(),
}


def operations() -> dict[str, tuple[str, str]]:
    """Return the method and path of each operation, by its `operationId`.

    Include only one signature scheme, because all schemes share their views.
    """
    views = {path: route.callback.view_class for path, route in contract.routes()}
    found = {}
    for path, methods in contract.strict_document()["paths"].items():
        for method, operation in methods.items():
            found.setdefault((views[path], method), (operation["operationId"], method, path))
    return {name: (method, path) for name, method, path in found.values()}


OPERATIONS = operations()
WITH_BODY = {
    name: (method, path)
    for name, (method, path) in OPERATIONS.items()
    if "requestBody" in contract.strict_document()["paths"][path][method]
}


def ways_of(method: str, path: str) -> list[Any]:
    """Return the names of the fields of each way to make a call, or `[None]` if there is one way."""
    body = declared(dict(contract.routes())[path].callback.view_class, method.upper()).body
    return [set(way().fields) for way in (body.with_rooms, body.by_names)] if hasattr(body, "by_names") else [None]


WALLETS = [name for name, (_, path) in WITH_BODY.items() if path.startswith("/wallets/ethereum/")]  # in JSON-RPC
WAYS = [(name, way) for name, at in WITH_BODY.items() if name not in WALLETS for way in range(len(ways_of(*at)))]


def new_custodian() -> dict[str, Any]:
    """Return the fields that enrol a custodian whose challenge is open."""
    key = AnswerKey().public
    return {
        "name": key.hex(),
        "public_key": custodians.public_text(key),
        "fingerprint": custodians.fingerprint(key),
        "code": CustodianChallenge.objects.create(key=key, code=custodians.new_code()).code,
        "owner": None,
    }


class World:
    """Database rows that requests can refer to: active and new keys, a reshare, and an operation."""

    def __init__(self, alice: Api, relay: MemoryRelay) -> None:
        self.alice, self.relay = alice, relay
        new_own_card()
        new_peer("gamma")
        Node.objects.create(keystore_id="none", public_pem=PEM, sealed_secret=b"sealed", data_key="none")
        self.card = new_keys().card("beta")
        self.peers = [os.urandom(32) for _ in range(2)]
        self.active = {scheme: self._share(scheme, "active") for scheme in POINTS}
        self.created = {scheme: self._share(scheme, "created") for scheme in POINTS}
        old = self.active["ecdsa"]
        self.reshare = Reshare.objects.create(
            user=alice.user, identity=old.identity, role="existing", old_share=old, scheme="ecdsa", new_threshold=2
        )
        BoxKey.objects.create(public=AnswerKey().public, sealed_secret=b"sealed", data_key="none")
        self.operation = Operation.objects.create(user=alice.user, caller="x", action="x", deadline="2100-01-01T00:00Z")

    def _share(self, scheme: str, state: str) -> KeyShare:
        identity = PartyIdentity.objects.create(public=os.urandom(32))
        made: dict[str, Any] = {}
        if state == "active":
            parties = sorted(each.hex() for each in (bytes(identity.public), *self.peers))
            made = {"gid": os.urandom(32), "threshold": 2, "parties": parties, "chain_code": bytes(32)}
            made |= {"public_key": POINTS[scheme], "sealed_share": b"sealed", "data_key": "none"}
        return KeyShare.objects.create(user=self.alice.user, identity=identity, scheme=scheme, state=state, **made)

    def valid_values(self, path: str) -> dict[str, Any]:
        """Return valid values for the fields and parameters of a route."""
        scheme = path.split("/")[1]
        making = ("/keygen", "/new-party", "/key-importer", "/import-key-share-recipient")
        keys = self.created if path.endswith(making) else self.active
        ids = [encode_keygen_id(each) for each in self.peers]
        return {
            "key_id": str(keys.get(scheme, self.active["ecdsa"]).id),
            "room_uuid": self.relay.create_room(3),
            "num_parties": 3,
            "private_key": bytes([2] * 32).hex(),
            "others_keygen_ids": ids,
            "keygen_ids": ids,
            "name": "Payroll" if path == "/address-book" else str(self.reshare.id),
            "address": "0x" + "11" * 20,
            "operation_id": str(self.operation.id),
            "user_id": str(uuid.uuid4()),
            "pubkey": PEM,
            "psbt": samples.text(samples.psbt(Wallet(POINTS["ecdsa"], bytes(32), False, "main"))),
            "card": self.card,
            "parties": [configured.VERTEX_NAME, "gamma"],
            "from": configured.VERTEX_NAME,
            "to": "gamma",
            "all_keys": True,
            **(new_custodian() if path in ("/custodians", "/custodian-challenges") else {}),
        }


@pytest.fixture
def world(alice: Api, monkeypatch: pytest.MonkeyPatch, settings: Settings) -> World:
    settings.VERTEX_WEBHOOK_HOSTS = settings.VERTEX_RULE_HOSTS = ["rules.example"]
    relay = MemoryRelay()
    for module in (services, relays, rooms, views):
        monkeypatch.setattr(module, "relay", lambda url: relay)
    monkeypatch.setattr(
        services.connection, "close", lambda: None
    )  # don't close the connection, because that would end the test's transaction
    monkeypatch.setattr(app, "send_task", lambda *args, **valid_values: None)
    return World(alice, relay)


def operation_of(method: str, path: str) -> dict[str, Any]:
    return dict(contract.strict_document()["paths"][path][method])


def request_schema(method: str, path: str) -> dict[str, Any]:
    body = operation_of(method, path)["requestBody"]["content"]["application/json"]["schema"]
    return contract.dereferenced(body)


def caller_of(alice: Api, admin: Api, method: str, path: str) -> Api:
    """Return the client that may call this route: the admin's for admin routes, otherwise a user's."""
    return admin if "you_have_to_be_admin" in str(operation_of(method, path)["responses"]["400"]) else alice


def fill(path: str, good: dict[str, Any], **other: str) -> str:
    for name, value in {**good, **other}.items():
        path = path.replace("{" + name + "}", quote(str(value).encode("utf-8", "surrogatepass"), safe=""))
    return path


def check_answer(response: Any, sent: object, *, refused: bool = False) -> None:
    """Check that the answer is a success or a documented error. If `refused` is set, require an error."""
    assert response.status_code < 500, (sent, response.content)
    if response.status_code >= 400:
        error_of(response)
    assert response.status_code >= 400 or not refused, ("accepted", sent, response.content)


def allowed(validator: Any, raw: bytes) -> bool:
    """Return whether a body is JSON that the request's schema allows. A field with `null` may count as omitted."""
    try:
        body = json.loads(raw)
        nulls = [name for name, value in body.items() if value is None] if isinstance(body, dict) else []
        without_one = ({name: value for name, value in body.items() if name != null} for null in nulls)
        return any(map(validator.is_valid, (body, *without_one)))
    except (ValueError, RecursionError):
        return False


# CI takes the routes that change a quorum.
@pytest.mark.parametrize(
    ("name", "way"),
    [
        pytest.param(name, way, marks=pytest.mark.check if "/reshare/" in WITH_BODY[name][1] else ())
        for name, way in WAYS
    ],
)
def test_body_with_invalid_values_is_refused(world: World, alice: Api, admin: Api, name: str, way: int) -> None:
    method, path = WITH_BODY[name]
    caller = caller_of(alice, admin, method, path)
    schema = request_schema(method, path)
    validator = jsonschema_rs.Draft202012Validator(schema | {"components": contract.strict_document()["components"]})
    good = world.valid_values(path)
    route = f"{method.upper()} {fill(path, good)}"
    base = {field: good.get(field, value) for field, value in example(schema, way).items()}
    fields = [field for field in schema["properties"] if field in (ways_of(method, path)[way] or schema["properties"])]
    base |= {field: good[field] for field in ("key_id", "room_uuid", "all_keys") if field in fields}
    assert validator.is_valid(base), base
    for field in fields:
        for value in VALUES:
            raw = with_field(base, field, value)
            response = caller.call(route, raw=raw, prefer="respond-async")
            check_answer(response, raw[-300:], refused=not allowed(validator, raw))
        without = {each: value for each, value in base.items() if each != field}
        check_answer(
            caller.call(route, without, prefer="respond-async"), without, refused=not validator.is_valid(without)
        )
    for raw in BODIES:
        check_answer(
            caller.call(route, raw=raw, prefer="respond-async"), raw[:40], refused=not allowed(validator, raw or b"{}")
        )
    if "room_uuid" in base:  # the calls above may have used the room, so make a new one
        base["room_uuid"] = world.relay.create_room(3)
    if path == "/custodians":  # they may also have enrolled the custodian
        base |= new_custodian()
    response = caller.call(route, base, prefer="respond-async")
    complaint = "" if response.status_code < 300 else response.json()["err_msg"]
    assert not complaint.startswith(tuple(f"{field}: " for field in schema["properties"])), (base, complaint)


OF_QUORUMS = {
    "/ecdsa/keygen": ("num_parties", "threshold"),
    "/ecdsa/import/import-key-share-recipient": ("num_parties", "threshold"),
    "/ecdsa/reshare/existing-party": ("new_threshold", "deletions_required"),
    "/ecdsa/reshare/departing-party": ("new_threshold", "deletions_required"),
    "/ecdsa/reshare/new-party": ("new_threshold", "deletions_required", "old_threshold"),
}


@pytest.mark.parametrize(("path", "field"), [(path, field) for path, fields in OF_QUORUMS.items() for field in fields])
def test_impossible_quorum_sizes_are_refused(world: World, alice: Api, path: str, field: str) -> None:
    """Send impossible quorum sizes. Integers get the error `bad_n_and_t_params`, other types `bad_request_params`."""
    fields = example(request_schema("post", path))
    base = {name: world.valid_values(path).get(name, value) for name, value in fields.items()}
    for value in (0, -1, 2**31, 2**63, 2**70, True, 1.5, "3"):
        expected = "bad_n_and_t_params" if type(value) is int else "bad_request_params"
        answer = alice.call(f"POST {path}", base | {field: value}, prefer="respond-async")
        assert error_of(answer) == (400, expected), (value, answer.content)


@pytest.mark.parametrize("name", OPERATIONS)
def test_invalid_parameters_and_paths_are_refused(world: World, alice: Api, admin: Api, name: str) -> None:
    method, path = OPERATIONS[name]
    caller = caller_of(alice, admin, method, path)
    good = world.valid_values(path)
    verb = method.upper()
    for parameter in operation_of(method, path).get("parameters", []):
        for text in TEXTS:
            if parameter["in"] == "path":
                check_answer(caller.call(f"{verb} {fill(path, good, **{parameter['name']: text})}", {}), text)
            elif parameter["in"] == "query":
                query = f"{parameter['name']}={quote(text.encode('utf-8', 'surrogatepass'))}"
                response = caller.call(f"{verb} {fill(path, good)}?{query}", prefer="respond-async")
                # No text in TEXTS is the id of an object, so a parameter that takes an id must be refused.
                check_answer(response, query, refused=parameter["schema"].get("format") == "uuid")


@pytest.mark.parametrize(
    ("method", "path"),
    [
        ("get", "/version"),
        ("get", "/keys"),
        ("get", "/ecdsa/create"),
        ("post", "/ecdsa/keygen"),
        ("delete", "/admin/delete-user"),
    ],
)
def test_invalid_headers_cause_no_server_error(
    world: World, alice: Api, admin: Api, settings: Any, method: str, path: str
) -> None:
    settings.VERTEX_SYNC_TIMEOUT = 0.01  # don't wait for an answer, because no worker runs
    caller = caller_of(alice, admin, method, path)
    for header, values in HEADERS.items():
        for value in values:
            sent = {"prefer": "respond-async", header: value}
            answer = caller.call(f"{method.upper()} {path}?a=%ff&a=%00&=", {}, **sent)
            if answer.status_code != 503 or error_of(answer) != (503, "not_ready"):
                check_answer(answer, sent)
