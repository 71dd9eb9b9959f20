"""Tests that a request may name a key by its public key, and of the share that the public key then means."""

import re
import uuid
from collections.abc import Callable, Iterator
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock
from uuid import UUID

import pytest
from coincurve import PublicKey as Point
from django.db import transaction
from django.utils import timezone
from rest_framework import serializers

from audit.models import Decision, Event
from keys.models import KeyShare, Operation
from keys.selectors import share_id_of, share_of_user
from keys.sessions import relays
from keys.validation.fields import StrictKeyIdField
from keys.validation.key_ids import PublicKey
from keys.views import policies
from keys.views.base import ApiView
from keys.views.request_check import declared
from mpc.identity import encode_keygen_id
from tests import contract
from tests.api import Api, error_of
from tests.keys.factories import NO_KEY, PUBLIC, new_active_key
from tests.keys.policed import bind, policy_of, rule
from vertex.auth import IsAdmin
from vertex.postgres import rows

pytestmark = pytest.mark.long

X = PUBLIC[2:]
STORED = {"ecdsa": PUBLIC, "bip340": PUBLIC, "ed25519": "58" + "66" * 31}
SHOWN = STORED | {"bip340": X}
AMBIGUOUS = (400, "bad_request_params")
KEY_FIELD = re.compile(r"(^|_)key_ids?$")
PARTIES = [encode_keygen_id(bytes([n] * 32)) for n in range(3)]


@pytest.fixture(autouse=True)
def relay(monkeypatch: pytest.MonkeyPatch) -> Mock:
    made = Mock()
    monkeypatch.setattr(relays, "relay", lambda address: made)
    return made


def generations(api: Api, *states: str, scheme: str = "ecdsa") -> list[KeyShare]:
    """Return the shares of one key, oldest first, in these states."""
    shares: list[KeyShare] = []
    for number, state in enumerate(states, 1):
        gone = {"sealed_share": None, "data_key": None} if state in ("erased", "discarded") else {}
        public_key = bytes.fromhex(STORED[scheme])
        share = new_active_key(api, state=state, generation=number, scheme=scheme, public_key=public_key, **gone)
        if shares:
            share.identity, share.predecessor = shares[0].identity, shares[-1]
            share.save()
        shares.append(share)
    return shares


def ids_in(response: Any) -> set[str]:
    return set(re.findall(r"[0-9a-f-]{36}", response.json()["err_msg"]))


# All routes


def key_fields(field: Any, name: str = "") -> Iterator[Any]:
    """Yield the fields at any depth whose names mean a key's id."""
    if isinstance(field, serializers.Serializer):
        for inner, each in field.fields.items():
            yield from key_fields(each, inner)
    elif hasattr(field, "child"):
        yield from key_fields(field.child, name)
    elif KEY_FIELD.search(name) and "api_key" not in name:
        yield field


def routes_with_key_ids() -> Iterator[tuple[str, Any, Any]]:
    """Yield the route, the view and the declared serializers of each operation that takes a key's id."""
    for path, pattern in contract.routes():
        view: Any = pattern.callback
        if issubclass(getattr(view, "cls", object), ApiView):
            for method in (each.upper() for each in view.cls.http_method_names if hasattr(view.cls, each)):
                wanted = declared(view.cls, method)
                if "{key_id}" in path or [*key_fields(wanted.body), *key_fields(wanted.query)]:
                    yield f"{method} {path}", view, wanted


ROUTES = {route: (view, wanted) for route, view, wanted in routes_with_key_ids()}
# A list's filter finds all of the caller's keys with that public key, or none. The other routes need exactly one.
LOOKUPS = {route: each for route, each in ROUTES.items() if route != "GET /reshares"}
# Values for the required fields of these routes. A field that is missing here fails the tests of its route.
VALUES: dict[str, Any] = {
    "action": "backup",
    "chain_code": "00" * 32,
    "derivation_path": [1],
    "export_to": PARTIES[0],
    "hash_algo": "sha256",
    "importer_keygen_id": PARTIES[0],
    "keygen_ids": PARTIES,
    "msg": "00" * 32,
    "name": "a name",
    "new_threshold": 2,
    "num_parties": 3,
    "parties": ["a", "b"],
    "private_key": "01" * 32,
    "psbt": "cHNidP8=",
    "receipts": [],
    "room_uuid": str(uuid.uuid4()),
    "threshold": 2,
}


def sample(field: Any, values: dict[str, Any], name: str = "") -> Any:
    """Return a valid value of a field. For a serializer it has the required fields, the room and all key ids."""
    if name in values:
        return values[name]
    if hasattr(field, "with_rooms"):  # tests/peers/plans has the other way
        return sample(field.with_rooms(), values)
    if isinstance(field, serializers.Serializer):
        wanted = {*(each for each, inner in field.fields.items() if inner.required), "room_uuid", "keygen_ids"}
        if "RefreshSerializer" in type(field).__name__:
            wanted.remove("keygen_ids")
        return {
            each: sample(inner, values, each)
            for each, inner in field.fields.items()
            if each in wanted or any(key_fields(inner, each))
        }
    if hasattr(field, "child"):
        return [sample(field.child, values, name)]
    return values["key_id" if KEY_FIELD.search(name) else name]


def answer(route: str, key_id: str, user: Api, admin: Api) -> tuple[int, str]:
    """Return the status and the body of a route's answer to a valid call, and undo the call."""
    view, wanted = ROUTES[route]
    with transaction.atomic():
        values = VALUES | {"key_id": key_id, "policy_id": str(policy_of().id), "user_id": str(UUID(int=1))}
        query = (
            "&".join(f"{name}={value}" for name, value in sample(wanted.query, values).items()) if wanted.query else ""
        )
        response = (admin if IsAdmin in view.cls.permission_classes else user).call(
            route.replace("{key_id}", key_id) + (f"?{query}" if query else ""),
            sample(wanted.body, values) if wanted.body else None,
            **({"prefer": "respond-async"} if "Prefer" in wanted.headers else {}),
        )
        stored = list(Operation.objects.values_list("arguments", "result"))
        transaction.set_rollback(True)
    body = response.json()
    if response.status_code in (200, 202) and isinstance(body, dict):  # these fields differ from call to call
        body = {name: body[name] for name in body.keys() - {"operation_id", "move_id", "created_at"}}
    return response.status_code, f"{sorted(body.items()) if isinstance(body, dict) else body} {stored}"


def scheme_of(route: str) -> str:
    return next((scheme for scheme in STORED if f" /{scheme}/" in route), "ecdsa")


def test_walk_finds_ids_in_paths_bodies_lists_and_items() -> None:
    some = {"GET /keys/{key_id}", "POST /bip340/batch-sign", "POST /party-list", "POST /moves"}
    assert some | {"POST /admin/policies/attach-policy-to-key"} <= ROUTES.keys()


def test_every_field_for_a_key_id_takes_a_public_key() -> None:
    others = [
        route
        for route, (_, wanted) in ROUTES.items()
        for field in (*key_fields(wanted.body), *key_fields(wanted.query))
        if not isinstance(field, StrictKeyIdField)
    ]
    assert others == []


def test_every_route_answers_a_public_key_like_its_shares_id(alice: Api, admin: Api, monkeypatch) -> None:
    now = timezone.now()  # a report states when it was written
    monkeypatch.setattr("reshare.services.write_proof.clock", SimpleNamespace(now=lambda: now))
    # Erased shares end each call before a protocol begins.
    keys = {scheme: generations(alice, "erased", "erased", scheme=scheme)[-1] for scheme in STORED}
    for route in ROUTES:
        by_id = answer(route, str(keys[scheme_of(route)].id), alice, admin)
        assert not re.search("key_id_not_exists|internal_problem", by_id[1]), (route, by_id)
        assert answer(route, SHOWN[scheme_of(route)], alice, admin) == by_id, route


def test_every_route_refuses_the_public_key_of_two_keys_and_lists_them(alice: Api, admin: Api) -> None:
    keys = {scheme: [generations(alice, "active", scheme=scheme)[0] for _ in range(2)] for scheme in STORED}
    for route in LOOKUPS:
        _, body = answer(route, SHOWN[scheme_of(route)], alice, admin)
        assert "bad_request_params" in body, (route, body)
        assert all(str(key.id) in body for key in keys[scheme_of(route)]), (route, body)


def test_no_route_finds_another_users_public_key(alice: Api, bob: Api, admin: Api) -> None:
    for scheme in STORED:
        generations(bob, "active", scheme=scheme)
    for route, (view, _) in LOOKUPS.items():
        if IsAdmin not in view.cls.permission_classes:
            assert "key_id_not_exists" in answer(route, SHOWN[scheme_of(route)], alice, admin)[1], route


# Which share


@pytest.mark.parametrize(
    ("states", "meant"),
    [
        pytest.param(["retiring", "quarantined"], 0, id="during a reshare"),
        pytest.param(["erased", "superseded", "active"], 2, id="after two reshares"),
        pytest.param(["active", "discarded", "parked"], 0, id="after aborted reshares"),
        pytest.param(["superseded", "quarantined"], 1, id="none can sign"),
        pytest.param(["erased", "erased", "discarded"], 1, id="deleted"),
    ],
)
def test_public_key_means_the_share_that_signs_or_else_the_newest(alice: Api, states: list[str], meant: int) -> None:
    shares = generations(alice, *states)
    assert alice.call(f"GET /keys/{PUBLIC}").json()["key_id"] == str(shares[meant].id)


def test_erased_and_discarded_keys_make_no_key_ambiguous(alice: Api) -> None:
    (live,), _, _ = (generations(alice, state) for state in ("active", "erased", "discarded"))
    assert alice.call(f"GET /keys/{PUBLIC}").json()["key_id"] == str(live.id)


@pytest.mark.parametrize(
    ("states", "meant"),
    [
        pytest.param(["retiring", "quarantined"], 0, id="during the reshare"),
        pytest.param(["active", "parked"], 0, id="after an abort"),
        pytest.param(["superseded", "active"], 1, id="before the erasure"),
        pytest.param(["retiring", "active"], None, id="both can sign"),
    ],
)
def test_public_key_of_a_vertex_that_joins_again_means_the_share_that_signs(alice: Api, admin: Api, states, meant):
    shares = [generations(alice, state)[0] for state in states]
    assert alice.call(f"GET /keys/{PUBLIC}").json().get("key_id") == (None if meant is None else str(shares[meant].id))
    for route in ("POST /admin/policies/attach-policy-to-key", "DELETE /ecdsa/delete-key-share/{key_id}"):
        assert "several keys have this public key" in answer(route, PUBLIC, alice, admin)[1], route


def test_admin_chooses_among_the_keys_of_all_users(
    alice: Api, bob: Api, admin: Api, new_operator: Callable[..., Any]
) -> None:
    mine, other = generations(alice, "retiring", "quarantined")[0], generations(bob, "parked")[0]
    assert alice.call(f"GET /keys/{PUBLIC}").json()["key_id"] == str(mine.id)
    refused = admin.call(f"GET /keys/{PUBLIC}")
    assert (error_of(refused), ids_in(refused)) == (AMBIGUOUS, {str(mine.id), str(other.id)})
    assert error_of(new_operator("nina")[1].call(f"GET /keys/{PUBLIC}")) == NO_KEY


UNCOMPRESSED = Point(bytes.fromhex(PUBLIC)).format(compressed=False).hex()


@pytest.mark.parametrize(
    ("route", "text", "scheme"),
    [
        pytest.param("keys", f"%200X{PUBLIC.upper()}%20", "ecdsa", id="prefix, upper case and white space"),
        pytest.param("keys", UNCOMPRESSED, "ecdsa", id="uncompressed"),
        pytest.param("keys", X, "bip340", id="x-only"),
        pytest.param("keys", SHOWN["ed25519"], "ed25519", id="Ed25519"),
        pytest.param("keys", UNCOMPRESSED[:-8] + "00000000", None, id="not on the curve"),
        pytest.param("keys", f"{int(PUBLIC[:2]) ^ 1:02}{X}", None, id="other parity"),
        pytest.param("keys", PUBLIC[:-1], None, id="a digit is missing"),
        pytest.param("ecdsa/export-id", X, None, id="BIP340 key at a route of ECDSA"),
        pytest.param("ed25519/export-id", X, None, id="BIP340 key at a route of Ed25519"),
        pytest.param("bip340/export-id", PUBLIC, None, id="ECDSA key at a route of BIP340"),
    ],
)
def test_forms_of_a_public_key(alice: Api, route: str, text: str, scheme: str | None) -> None:
    keys = {each: generations(alice, "active", scheme=each)[0] for each in STORED}
    response = alice.call(f"GET /{route}/{text}")
    if scheme is None:
        assert error_of(response) == NO_KEY
    else:
        assert response.json()["key_id"] == str(keys[scheme].id)


@pytest.mark.parametrize("parity", [2, 3])
def test_bip340_key_is_found_whatever_its_parity(alice: Api, parity: int) -> None:
    key = new_active_key(alice, scheme="bip340", public_key=bytes([parity]) + bytes.fromhex(X))
    assert alice.call(f"GET /keys/{X}").json()["key_id"] == str(key.id)


@pytest.mark.parametrize("states", [("retiring", "quarantined"), ("superseded", "active")], ids="-".join)
@pytest.mark.parametrize(
    "route",
    [
        "DELETE /ecdsa/delete-key-share/{key_id}",
        "POST /keys/{key_id}/agree",
        "POST /keys/{key_id}/lift-bans",
        "POST /moves",
    ],
)
def test_call_that_destroys_or_confirms_a_share_chooses_no_generation(
    alice: Api, admin: Api, route: str, states: tuple[str, ...]
) -> None:
    erased, *shares = generations(alice, "erased", *states)
    status, body = answer(route, PUBLIC, alice, admin)
    assert (status, "bad_request_params" in body, str(erased.id) in body) == (400, True, False)
    assert all(str(share.id) in body for share in shares)


@pytest.mark.parametrize("later", [["active"], ["retiring", "quarantined"]], ids=["other share", "ambiguous"])
def test_repeated_call_gets_its_first_answer_whatever_the_public_key_means_now(alice: Api, later: list[str]) -> None:
    generations(alice, "erased")
    route = f"DELETE /ecdsa/delete-key-share/{PUBLIC}"
    assert alice.call(route, idempotency_key="once").json() == {}
    generations(alice, *later)
    assert alice.call(route, idempotency_key="once").json() == {}
    assert (Operation.objects.count(), Event.objects.filter(action="share.deletion_asked").count()) == (1, 0)


# What the others see


def test_decision_and_relay_name_the_share(alice: Api, relay: Mock) -> None:
    key = generations(alice, "erased", "active")[1]
    bind(key, rule("operator_approval"))
    body = {"key_id": PUBLIC, "room_uuid": str(uuid.uuid4())}
    first = alice.call("POST /ecdsa/refresh", body).json()["decision_id"]
    assert relay.refuse.call_args.kwargs["party"] == key.identity.public.hex()
    assert Decision.objects.get().statement["request"]["key_id"] == str(key.id)
    assert alice.call("POST /ecdsa/refresh", body | {"key_id": str(key.id)}).json()["decision_id"] == first


def test_report_of_an_invalid_call_names_the_party(alice: Api, relay: Mock) -> None:
    (key,) = generations(alice, "active")
    alice.call("POST /ecdsa/sign", {"key_id": PUBLIC, "room_uuid": str(uuid.uuid4()), "msg": "no hex"})
    assert relay.refuse.call_args.kwargs["party"] == key.identity.public.hex()


def test_rules_of_a_dry_run_see_the_shares_id(alice: Api, monkeypatch: pytest.MonkeyPatch) -> None:
    (key,) = generations(alice, "active")
    monkeypatch.setattr(policies, "explain", explain := Mock(return_value=[]))
    alice.call("POST /policies/evaluate", {"key_id": PUBLIC, "action": "backup", "request": {"key_id": PUBLIC}})
    assert explain.call_args.kwargs["fields"] == {"key_id": key.id}


def test_event_of_a_forbidden_call_names_the_share(alice: Api, new_operator: Callable[..., Any]) -> None:
    (key,) = generations(alice, "active")
    new_operator("vera", "viewer")[1].call(f"POST /keys/{PUBLIC}/lift-bans", {})
    assert Event.objects.get(action="authority.refused").subject == str(key.id)


def test_public_key_costs_one_query_and_a_uuid_no_further_one(
    alice: Api, monkeypatch: pytest.MonkeyPatch, django_assert_num_queries: Any
) -> None:
    key, user = generations(alice, "erased", "active")[1], alice.user
    assert user is not None
    monkeypatch.setattr(rows, "_run", run := Mock(wraps=rows._run))  # Django doesn't count these queries
    with django_assert_num_queries(0):
        found = share_of_user(user=user, key_id=PublicKey(bytes.fromhex(PUBLIC)), scheme="ecdsa")
        assert (found.id, bytes(found.identity.public), found.user) == (key.id, key.identity.public, user)
        assert share_id_of(Mock(user=user), key.id) == key.id
    assert run.call_count == 1
