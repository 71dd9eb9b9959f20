"""Tests of requests as people type them: an ordinary one has the result of a clean one, any other a clear refusal."""

import json
from unittest.mock import Mock
from urllib.parse import quote

import pytest
from django.core.handlers.wsgi import WSGIRequest

from keys.views import protocols
from tests.api import error_of, row_counts
from tests.keys.factories import CHILD, new_active_key
from tests.keys.views.test_bad_input import IDS, UUID, VALID
from vertex import asgi

SIGN, EDDSA, KEYGEN = VALID["POST /ecdsa/sign"], VALID["POST /ed25519/sign"], VALID["POST /ecdsa/keygen"]
ITEM = {"msg": "00", "hash_algo": "sha256"}
BATCH = {"key_id": UUID, "room_uuid": UUID, "sign_requests": [ITEM]}
ROOM = {"key_id": UUID, "room_uuid": UUID}
HOOK = {"url": "https://127.0.0.1/hook"}


def message_of(response):
    assert error_of(response) == (400, "bad_request_params"), response.content
    return response.json()["err_msg"]


REFUSED = [
    ("POST /ecdsa/sign", SIGN | {"path": "m/7"}, "Its name is `derivation_path`"),
    ("POST /ecdsa/sign", SIGN | {"taproot_tweak": "ab" * 32}, "Only BIP340"),
    ("POST /ecdsa/sign", SIGN | {"expected_public_key": "02" * 33}, "doesn't check"),
    *(
        ("POST /ecdsa/sign", ROOM | ITEM | typed, "`derivation_path`")
        for typed in (
            {"options": {"path": "m/1"}},
            {"derivation_index": 1},
            {"addressIndex": 0},
            {"child_index": 1},
            {"derivaton_pth": [1]},
            {"wallet": "m/44/60"},
            {"derivation_path": None, "signing_path": [1]},
        )
    ),
    ("POST /ecdsa/batch-sign", BATCH | {"child_index": 1}, "inside each item of `sign_requests`"),
    ("POST /ecdsa/batch-sign", BATCH | {"options": {"path": "m/1"}}, "inside each item of `sign_requests`"),
    ("POST /ecdsa/sign", ROOM | ITEM | {"prehashed": True}, "`hash_algo` to `none`"),
    ("POST /ecdsa/sign", SIGN | {"simulate": True}, "no dry run"),
    ("POST /ecdsa/sign", SIGN | {"options": {"simulate": True}}, "no dry run"),
    ("POST /ecdsa/sign", SIGN | {"is_dry_run": True}, "no dry run"),
    ("POST /ecdsa/sign", SIGN | {"dryRun": True}, "no dry run"),
    ("POST /ecdsa/sign", SIGN | {"options": {"dry_run": True}}, "no dry run"),
    ("POST /ecdsa/sign?dry-run=true", SIGN, "no dry run"),
    (f"DELETE /ecdsa/delete-key-share/{UUID}?dry_run=1", None, "no dry run"),
    ("POST /ecdsa/sign?derivationPath=m/7", SIGN, "Send `derivation_path` in the JSON body"),
    ("POST /ecdsa/sign", SIGN | {"idempotency_key": "1"}, "header `Idempotency-Key`"),
    ("POST /ecdsa/sign", SIGN | {"hash_algo": "sha3"}, "one of keccak256, none, sha256, sha256d"),
    ("POST /ecdsa/sign", SIGN | {"msg": "0x00\nff"}, "msg: Character 5 (U+000A) is not a hex digit"),
    ("POST /ecdsa/sign", SIGN | {"msg": "00f"}, "odd"),
    ("POST /ecdsa/sign", SIGN | {"key_id": f"{UUID}\u200b"}, "Character 37 (U+200B ZERO WIDTH SPACE)"),
    ("POST /ecdsa/sign", SIGN | {"room_uuid": f'"{UUID}"'}, "Character 1 (U+0022 QUOTATION MARK)"),
    ("POST /ecdsa/sign", SIGN | {"derivation_path": [0] * 17}, "at most 16 steps"),
    ("POST /ecdsa/sign", SIGN | {"derivation_path": "m" + "/0" * 33}, "at most 16 steps"),
    ("POST /ecdsa/sign", SIGN | {f"x{n}": 0 for n in range(101)}, "at most 100 unknown fields"),
    ("POST /ed25519/sign", EDDSA | {"msg": "00" * 65_537}, "at most 65,536 bytes"),
    ("POST /ed25519/sign", EDDSA | {"hash_algo": "sha256"}, "sign `msg` directly"),
    ("POST /bip340/sign", EDDSA | {"taproot_tweak": ""}, "Its name is `tweak`"),
    ("POST /ecdsa/derive-pubkey", {"key_id": UUID, "derivation_path": [], "tweak": "ab" * 32}, "Only BIP340"),
    ("POST /ecdsa/batch-sign", BATCH | {"derivation_path": [7]}, "inside each item of `sign_requests`"),
    ("POST /ecdsa/batch-sign", BATCH | {"options": {"derivationPath": [7]}}, "inside each item of `sign_requests`"),
    ("POST /ecdsa/batch-sign?derivation_path=m/7", BATCH, "inside each item of `sign_requests`"),
    ("POST /ecdsa/batch-sign", BATCH | {"tweak": "ab" * 32}, "Only BIP340"),
    ("POST /ecdsa/keygen", KEYGEN | {"threshhold": 3}, "Its name is `threshold`"),
    ("POST /ecdsa/keygen", KEYGEN | {"private_key": "11" * 32}, "import/key-importer"),
    ("POST /ecdsa/keygen", KEYGEN | {"policy_id": UUID}, "attach-policy-to-key"),
    ("POST /ecdsa/import/import-key-share-recipient", KEYGEN | {"chain_code": "11" * 32}, "import/key-importer"),
    ("POST /ecdsa/export/full", ROOM | {"export_to": IDS[0], "derivation_path": [0]}, "root key"),
    ("POST /api-keys", {"ttl": 60}, "Its name is `expires_in`"),
    *(("POST /api-keys", {name: 1}, "`expires_in`") for name in ("expires_in_days", "keyExpiry", "ttl_seconds")),
    ("POST /api-keys", {"read_only": True}, "no scope"),
    ("POST /api-keys", {"scopes": ["read"]}, "no scope"),
    ("POST /webhooks", HOOK | {"events": {"share.active": False}}, "must be a JSON list"),
    ("POST /webhooks", HOOK | {"event_types": ["x"]}, "Its name is `events`"),
    ("GET /keys?" + "a=1&" * 1001, None, "more than 1000 parameters"),
    ("GET /keys?page=2", None, "`next`"),
    ("GET /keys?limit=1&limit=2", None, "given twice"),
]
OTHER = UUID[:-1] + "0"
DEFAULT, CREATE = "POST /admin/policies/set-default-user-policy", "POST /admin/policies/create-policy"
RULE = {"name": "x", "kind": "ethereum", "parameters": {"chain_ids": [1], "max_value": "1"}}
REFUSED_FOR_ADMINS = [
    *(
        (DEFAULT, {"user_id": UUID, name: OTHER}, "`policy_id`")
        for name in ("new_policy_id", "policies", "user_policy_id", "id", "default")
    ),
    (DEFAULT, {"user_id": UUID, "default": "strict"}, "`policy_id`"),
    (f"{DEFAULT}?id={OTHER}", {"user_id": UUID}, "`policy_id`"),
    *((CREATE, {"name": "x", name: [UUID]}, "`rules`") for name in ("policy_rules", "ruleset", "conditions", "denies")),
    (CREATE, {"name": "x", "rules": [], "checks": [{"kind": "ethereum"}]}, "`rules`"),
    ("POST /admin/policies/add-built-in-rule", RULE | {"max_value_per_week": "1"}, "inside `parameters`"),
    (f"GET /admin/generate-api-key?user_id={UUID}&expires_in_hours=1", None, "`expires_in`"),
    (f"GET /admin/generate-api-key?user_id={UUID}&read_only=true", None, "no scope"),
    (f"GET /admin/generate-api-key?user_id={UUID}", {"ttl_seconds": 60}, "send that in the query"),
    ("GET /admin/create-user?expires_in_days=1", None, "doesn't expire"),
    (f"GET /admin/generate-api-key?user_id={UUID}&expires_in=3.000", None, "only with digits"),
    (f"GET /admin/generate-api-key?user_id={UUID}", {"expires_in": 60}, "Send `expires_in` in the query"),
    ("GET /admin/create-user?expires_in=60", None, "doesn't expire"),
    (f"DELETE /admin/delete-user?user_id={UUID}", {"user_id": UUID[:-1] + "0"}, "given twice"),
    (f"GET /audit/events?key_id={UUID}", None, "Its name is `subject`"),
]


def test_ambiguous_request_is_refused_with_its_cause_and_stores_nothing(alice, admin):
    before = row_counts()
    for caller, table in ((alice, REFUSED), (admin, REFUSED_FOR_ADMINS)):
        for route, body, cause in table:
            assert cause in message_of(caller.call(route, body)), (route, cause)
    assert row_counts() == before


@pytest.fixture
def received(alice, monkeypatch):
    """A function that makes a call, and returns the arguments that its service receives."""
    service = Mock()
    monkeypatch.setattr("peers.views.plans.start_keygen", service)
    for name in ("start_signing", "start_batch"):
        monkeypatch.setattr(protocols, name, service)

    def call(route, body, **headers):
        response = alice.call(route, body, **{"prefer": "respond-async"} | headers)
        assert response.status_code == 202, (body, response.content)
        if service.call_args.args:
            party, request = service.call_args.args
            return request, party.user, party.key_id, party.scheme, party.room.uuid
        return {name: value for name, value in service.call_args.kwargs.items() if name not in PER_CALL}  # a batch

    return call


PER_CALL = ("operation", "deadline")
ORDINARY = [
    ("POST /ecdsa/sign", SIGN, {"key_id": f" {UUID.upper()}\r\n", "room_uuid": f"{UUID}\n", "msg": " 0X00FF\n"}),
    ("POST /ecdsa/sign", SIGN, {"hash_algo": "SHA256 ", "derivation_path": "m/0/1\n"}),
    ("POST /ecdsa/sign", SIGN, {"comment": "rent", "message": "rent", "public_key": "02", "metadata": {"tweak": 1}}),
    ("POST /ecdsa/sign", SIGN, {"tweak": None, "dry_run": False, "derivationPath": [0, 1]}),
    ("POST /ecdsa/sign", SIGN, {"address_index": 1, "simulate": False, "prehashed": False}),
    ("POST /ecdsa/sign", SIGN | {"hash_algo": "none", "msg": "11" * 32}, {"prehashed": True}),
    ("POST /ed25519/sign", EDDSA, {"hash_algo": "None", "tweak": ""}),
    ("POST /ecdsa/batch-sign", BATCH, {"hash_algo": "sha256", "derivation_path": None, "message": "payroll"}),
    ("POST /ecdsa/keygen", KEYGEN, {"keygen_id": IDS[2], "others_keygen_ids": [f"{IDS[0]}\n", IDS[1]]}),
]


def test_ordinary_request_has_the_result_of_a_clean_one(received):
    for route, clean, typed in ORDINARY:
        assert received(route, clean | typed) == received(route, clean), typed
    clean = received("POST /ecdsa/keygen", KEYGEN)
    assert received("POST /ecdsa/keygen?vertex=0&format=json&threshold=2", KEYGEN) == clean
    others = {"prefer": "Respond-Async, wait=5, return=minimal", "referer": "x", "x_trace_id": "1"}
    assert received("POST /ecdsa/keygen", KEYGEN, **others) == clean


def test_near_miss_of_a_header_is_refused(alice):
    for name in ("IdempotencyKey", "X-Idempotency-Key", "Idempotence-Key"):
        assert "use Idempotency-Key" in message_of(alice.call("POST /ecdsa/sign", SIGN, **{name: "1"}))
    for value in ("respond_async", "async", "respond-async; wait=5", "respond-async wait=5", "wait:5", "timeout=5"):
        assert "Prefer: use" in message_of(alice.call("POST /ecdsa/sign", SIGN, prefer=value)), value


def test_header_with_an_underscore_is_refused_although_the_server_drops_it(alice):
    headers = [(b"authorization", alice.token.encode()), (b"idempotency_key", b"1")]
    scope = {"method": "GET", "raw_path": b"/ecdsa/create", "query_string": b"", "http_version": "1.1"}
    scope |= {"server": ("testserver", 80), "client": ("127.0.0.1", 1), "scheme": "http", "headers": headers}
    request = WSGIRequest(asgi._environ(scope) | {"wsgi.input": Mock()})
    request.resolver_match = Mock(route="ecdsa/create")
    answer = protocols.Create.as_view(scheme="ecdsa")(request).data
    assert all(name in answer["err_msg"] for name in ("idempotency_key is unknown", "Idempotency-Key"))


def test_saved_body_has_the_result_of_a_clean_one(alice):
    text = json.dumps({"key_id": str(new_active_key(alice).id), "derivation_path": [1], "note": "é \\u0000"}, indent=1)
    for encoding in ("utf-8", "utf-8-sig", "utf-16", "utf-32"):
        raw = f"\n{text}\n\n".replace("\n", "\r\n").encode(encoding)
        assert alice.call("POST /ecdsa/derive-pubkey", raw=raw).json()["compressed"] == CHILD


INVALID_JSON = {
    b'{\n "a": "hunter2",\n}': "remove the comma",
    '{\n “a”: "hunter2"}'.encode(): "line 2, column 2: replace the curly quotes",
    b"{'a': 'hunter2'}": "line 1, column 2: use double quotes",
    b'{"a": "hunter2" // b\n}': "line 1, column 17: remove the comment",
    b'{"a": True}': "line 1, column 7: write true",
    b'{"a": "hunter2"\r\n "b": 1}': "line 2, column 2: expecting ',' delimiter",
    b'{"a": "hunter2\n"}': "line 1, column 15: a string has a line break",
    b'{"a": "hunter2"': "ends unexpectedly",
    b'{"a": NaN}': "NaN",
    b'"{\\"a\\": 1}"': "encoded twice",
    b'{"a": 1, "a": 2}': "twice: a",
    '{\n"a": "é"}'.encode("latin-1"): "line 2 is not UTF-8",
}


def test_invalid_json_is_refused_with_place_and_cause_but_no_content(alice):
    for raw, cause in INVALID_JSON.items():
        message = message_of(alice.call("POST /create-room", raw=raw))
        assert cause in message
        assert "hunter2" not in message


def test_id_in_a_path_may_have_white_space_but_no_invisible_character(alice):
    key = str(new_active_key(alice).id)
    assert alice.call(f"GET /keys/{key}%0D%20").json()["key_id"] == key
    assert "U+200B" in alice.call("GET /keys/" + quote(f"{key}\u200b")).json()["err_msg"]


def test_events_are_found_by_every_spelling_of_an_id(alice, admin):
    user = str(alice.user.id)
    clean = admin.call(f"GET /audit/events?subject={user}").json()["results"]
    assert clean
    for typed in (user.upper(), user.replace("-", ""), f"{user}%0D%0A"):
        assert admin.call(f"GET /audit/events?subject={typed}").json()["results"] == clean, typed


def test_console_without_slash_redirects(client):
    response = client.get("/console?next=1")
    assert (response.status_code, response["Location"]) == (302, "/console/?next=1")
