"""Tests of the OpenAPI document, which must describe every route with its errors, and of the page that shows it."""

import json
import re
from io import StringIO
from pathlib import Path
from typing import Any

import pytest
from django.core.management import call_command
from django.http import HttpResponse
from django.test import Client
from drf_spectacular.validation import validate_schema

from keys.notifications.webhooks import signing
from keys.notifications.webhooks.events import EVENTS, TEST
from tests import contract
from tests.api import Api
from vertex.error_types import ERROR_STATUS
from vertex.openapi import refuses

# Operations that a worker carries out. They accept an Idempotency-Key, and can answer before the work is done (202).
CREATING = (
    {
        route.replace("{s}", scheme)
        for scheme in ("ecdsa", "ed25519", "bip340")
        for route in (
            "get /{s}/create",
            "post /{s}/keygen",
            "post /{s}/sign",
            "post /{s}/batch-sign",
            "post /{s}/refresh",
            "post /{s}/reshare",
            "post /{s}/reshare/existing-party",
            "post /{s}/reshare/new-party",
            "post /{s}/reshare/departing-party",
            "delete /{s}/delete-key-share/{key_id}",
            "post /{s}/import/key-importer",
            "post /{s}/import/import-key-share-recipient",
            "post /{s}/backup/import-key-share",
        )
    }
    | {"post /keys/{key_id}/agree"}
    | {"post /party-list", "post /moves", "post /kits", "post /wallets/bitcoin/psbt"}
)
# Operations that return a secret. They never answer 202, because no later call may return the secret.
RETURNING_SECRETS = {
    route.replace("{s}", scheme)
    for scheme in ("ecdsa", "ed25519", "bip340")
    for route in ("post /{s}/export/full", "get /{s}/backup/export-key-share/{key_id}", "post /keys/{key_id}/backup")
}
CREATING_IMMEDIATELY = {
    "post /admin/policies/add-built-in-rule",
    "post /admin/policies/add-external-rule",
    "post /admin/policies/create-policy",
    "post /create-room",
    "get /admin/create-user",
    "get /admin/generate-api-key",
    "post /address-book",
    "post /webhooks",
    "post /api-keys",
}
# Changes that a second operator may have to approve. They can answer 202.
PROPOSING = {
    f"post /admin/policies/{name}"
    for name in (
        "attach-policy-to-key",
        "detach-policy-from-key",
        "remove-rule-from-policy",
        "set-default-user-policy",
        "set-refresh-schedule",
    )
} | {"post /admin/change-key-owner"}
CHECKED_IN = Path(__file__).resolve().parent.parent.parent / "docs" / "openapi.json"


@pytest.mark.check
def test_document_is_generated_without_warnings() -> None:
    call_command("spectacular", "--format=openapi-json", "--fail-on-warn", stdout=StringIO())


@pytest.fixture(scope="module")
def document() -> dict[str, Any]:
    response = Client().get("/schema")
    assert response.status_code == 200
    return dict(json.loads(response.content))


def test_file_in_the_repository_matches_the_served_document() -> None:
    assert CHECKED_IN.read_bytes() == Client().get("/schema").content, "run `make schema` and check the difference"


def operations(document: dict[str, Any]) -> dict[str, dict[str, Any]]:
    paths = document["paths"].items()
    return {f"{method} {path}": operation for path, methods in paths for method, operation in methods.items()}


def served() -> set[str]:
    """Return every operation that the API's views implement, such as `post /ecdsa/sign`."""
    found = set()
    for path, route in contract.routes():
        view = route.callback.view_class
        names = [name for name in view.http_method_names if name != "options" and hasattr(view, name)]
        found |= {f"{name} {path}" for name in names}
    return found


def test_every_operation_is_documented(document: dict[str, Any]) -> None:
    assert document["openapi"].startswith("3.1")
    validate_schema(document)
    assert operations(document).keys() == served() - {"get /docs"}
    assert all(0 < len(operation["summary"]) <= 60 for operation in operations(document).values())
    tags = {tag["name"] for tag in document["tags"]}
    assert {tag for operation in operations(document).values() for tag in operation["tags"]} == tags


def test_every_webhook_is_documented_with_its_headers(document: dict[str, Any]) -> None:
    assert document.get("webhooks", {}).keys() == {*EVENTS, TEST}
    signed = signing.headers(bytes(32), message_id="msg_1", timestamp=1, payload=b"")
    for webhook in document["webhooks"].values():
        assert {header["name"] for header in webhook["post"]["parameters"]} == signed.keys()


def types_of(operation: dict[str, Any]) -> set[str]:
    """Return the error types that an operation can return with status 400."""
    [_, narrowed] = operation["responses"]["400"]["content"]["application/json"]["schema"]["allOf"]
    return set(narrowed["properties"]["err_type"]["enum"])


def test_operation_lists_exactly_its_own_error_types(document: dict[str, Any]) -> None:
    found = operations(document)
    for operation in found.values():
        assert all(ERROR_STATUS[name] == 400 for name in types_of(operation))
    assert types_of(found["get /version"]) == {"bad_request_params"}
    assert types_of(found["get /audit/events"]) == {"bad_request_params", "you_have_to_be_admin"}
    derive = {"bad_request_params", "key_id_not_exists", "key_operation_before_keygen"}
    assert types_of(found["post /ecdsa/derive-pubkey"]) == derive
    sign = derive | {"executor_result", "reshare_conflict", "reshare_not_complete", "share_erased", "share_superseded"}
    sign |= {"may_be_signed", "policy_validation_failed", "vertex_stopped"}
    assert types_of(found["post /ed25519/sign"]) == sign
    assert set(document["components"]["schemas"]["ErrTypeEnum"]["enum"]) == set(ERROR_STATUS)


@pytest.mark.parametrize(
    ("route", "statuses"),
    [
        ("get /version", "200 400 413 500"),
        ("get /health/ready", "200 400 413 500 503"),
        ("get /keys/{key_id}", "200 400 401 413 429 500 503"),
        ("get /operations/{operation_id}", "200 400 401 404 413 429 500 503"),
        ("post /ecdsa/sign", "200 202 400 401 413 415 429 500 503"),
        ("delete /ecdsa/delete-key-share/{key_id}", "200 202 400 401 404 413 415 429 500 503"),
        ("get /audit/head", "200 202 400 401 413 429 500 503"),
    ],
)
def test_operation_lists_exactly_the_statuses_that_it_can_answer(
    document: dict[str, Any], route: str, statuses: str
) -> None:
    assert set(operations(document)[route]["responses"]) == set(statuses.split())


def test_headers_of_answers_are_documented(document: dict[str, Any]) -> None:
    answers = operations(document)["get /ecdsa/create"]["responses"]
    assert answers["200"]["headers"].keys() == {"Cache-Control", "X-Request-Id"}
    assert answers["202"]["headers"].keys() == {"Cache-Control", "X-Request-Id", "Location"}
    shared = document["components"]["responses"]
    assert "Retry-After" in shared["NotReady"]["headers"]
    assert "WWW-Authenticate" in shared["AccessDenied"]["headers"]


def test_undocumented_error_type_can_not_be_declared() -> None:
    with pytest.raises(ValueError, match="no_such_type"):
        refuses("no_such_type")


@pytest.mark.parametrize(
    ("change", "complaint"),
    [
        ({"status": 418}, "undocumented status"),
        ({"headers": {"Content-Type": "application/json"}}, "Cache-Control"),
        ({"content": {"err_msg": "m", "err_type": "share_erased"}}, "share_erased"),
        ({"content": {"err_msg": "m"}}, "err_type"),
        ({"content": {"err_msg": "m", "err_type": "bad_request_params", "more": 1}}, "more"),
    ],
)
def test_check_of_all_answers_finds_undocumented_ones(change: dict[str, Any], complaint: str) -> None:
    headers = {"Content-Type": "application/json", "Cache-Control": "no-store", "X-Request-Id": "1"}
    parts = {"status": 400, "headers": headers, "content": {"err_msg": "m", "err_type": "bad_request_params"}}

    def answer(parts: dict[str, Any]) -> HttpResponse:
        return HttpResponse(json.dumps(parts["content"]), status=parts["status"], headers=parts["headers"])

    contract.check("GET", "/keys", answer(parts))
    with pytest.raises(AssertionError, match=complaint):
        contract.check("GET", "/keys/?limit=1", answer(parts | change))


def test_only_open_routes_are_documented_without_a_token(document: dict[str, Any]) -> None:
    found = operations(document)
    assert found["post /ecdsa/sign"]["security"] == [{"token": []}]
    assert found["get /health/live"].get("security", [{}]) == [{}]
    assert document["components"]["securitySchemes"]["token"]["name"] == "Authorization"


def test_fields_of_a_request_are_documented(document: dict[str, Any]) -> None:
    keygen = document["components"]["schemas"]["KeygenRequest"]
    assert operations(document)["post /ecdsa/keygen"]["requestBody"]["required"]
    ways = [{*keygen["required"], *way["required"]} for way in keygen["allOf"][0]["anyOf"]]
    assert ways == [{"key_id", "room_uuid", "num_parties", "threshold"}, {"parties", "threshold"}]
    assert {"others_keygen_ids", "keygen_ids", "relay_address"} <= set(keygen["properties"])


def test_documentation_page_loads_files_only_from_its_vertex(anonymous: Api) -> None:
    page = anonymous.call("GET /docs")
    assert page.status_code == 200
    sources = re.findall(r'(?:src|href)="([^"]+)"', page.content.decode())
    assert any("swagger-ui" in source for source in sources)
    assert all(source.startswith("/") for source in sources)
    assert "script-src 'self';" in page.headers["Content-Security-Policy"]
    assert '"validatorUrl": null' in anonymous.call("GET /docs?script=").content.decode()
    script = next(source for source in sources if source.endswith("bundle.js"))
    assert anonymous.call(f"GET {script}").status_code == 200


def test_sign_requests_are_documented_for_each_scheme(document: dict[str, Any]) -> None:
    schemas = document["components"]["schemas"]
    shared = {"key_id", "room_uuid", "room_size", "relay_address", "signers", "msg", "derivation_path", "extra_data"}
    shared.add("request_signatures")
    assert set(schemas["EcdsaSignRequest"]["properties"]) == shared | {
        "hash_algo",
        "document",
        "recipient_path",
        "payment",
    }
    assert set(schemas["Ed25519SignRequest"]["properties"]) == shared | {"recipient_path"}
    assert set(schemas["Bip340SignRequest"]["properties"]) == shared | {"tweak"}
    assert set(schemas["Bip340SignRequest"]["required"]) == {"key_id", "msg"}
    assert set(schemas["Bip340DeriveRequest"]["properties"]) == {"key_id", "derivation_path", "tweak"}
    found = operations(document)
    for scheme in ("ed25519", "bip340"):
        answer = found[f"post /{scheme}/sign"]["responses"]["200"]["content"]["application/json"]["schema"]
        assert answer == {"$ref": "#/components/schemas/SchnorrAnswer"}


def test_creating_operations_accept_an_idempotency_key_and_slow_ones_a_wait_preference(
    document: dict[str, Any],
) -> None:
    found = operations(document)
    headers = {
        route: {each["name"] for each in operation.get("parameters", ()) if each["in"] == "header"}
        for route, operation in found.items()
    }
    keyed = {route for route, names in headers.items() if "Idempotency-Key" in names}
    paying = {"post /wallets/ethereum/{chain_id}", "post /wallets/ethereum/{chain_id}/geth"}
    paying |= {"post /wallets/payments/{payment}/speed-up", "post /wallets/payments/{payment}/cancel"}
    transit = {route for route in found if "/transit/sign/" in route}
    assert keyed == CREATING | CREATING_IMMEDIATELY | RETURNING_SECRETS | paying | transit
    assert {route for route, names in headers.items() if "Prefer" in names} == CREATING | {"get /audit/head"}
    waiting = {route for route, operation in found.items() if "202" in operation["responses"]}
    decided = {"post /custodians", "post /peers", "post /peers/{name}/resume", "post /renewal/switch"}
    assert waiting == CREATING | {"get /audit/head"} | decided | PROPOSING
