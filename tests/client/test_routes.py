"""Tests that both kinds of client, blocking and asynchronous, have the same method for every route of the API."""

import asyncio
import inspect
import json
import re
from pathlib import Path
from typing import Any

import pytest
from vertex_client import AsyncQuorum, AsyncVertex, Quorum, ToSign, Vertex
from vertex_client.answers import SCHEMES, Receipts
from vertex_client.calls import Call, Route
from vertex_client.routes import Routes

from tests.client.vertices import ADMIN_TOKEN, API_KEY, URL, Memory, key_share, ok
from vertex.kits.files import KIT, block

OPENAPI = json.loads((Path(__file__).resolve().parents[2] / "docs/openapi.json").read_text())
TO_SIGN = ToSign("K", b"\x00\xff", "R", "sha256", [0, 1], None, b"\x01")
TAPROOT = ToSign("K", b"", "R", tweak=b"")
PART: dict[str, Any] = {"keygen_ids": ["i"], "new_threshold": 2, "room_uuid": "R"}
MADE: dict[str, Any] = {"num_parties": 2, "threshold": 2, "keygen_ids": ["i", "j"], "room_uuid": "R"}
RECEIPTS = Receipts(("00",), None)
POLICIES = "/admin/policies"

# For each client method: a call of it, the request line that it must send, and the body.
TABLE: dict[str, tuple[Call[Any], str, Any]] = {
    "create_room": (Vertex.create_room(3), "POST /create-room", {"room_size": 3}),
    "create": (Vertex.create("ecdsa"), "GET /ecdsa/create", None),
    "keygen": (Vertex.keygen("ecdsa", "K", **MADE), "POST /ecdsa/keygen", MADE | {"key_id": "K"}),
    "export_id": (Vertex.export_id("ecdsa", "K"), "GET /ecdsa/export-id/K", None),
    "keys": (Vertex.keys(limit=5, after="x"), "GET /keys?limit=5&after=x", None),
    "key": (Vertex.key("K"), "GET /keys/K", None),
    "rename_key": (Vertex.rename_key("K", "Cold wallet"), "POST /keys/K/name", {"name": "Cold wallet"}),
    "register_account": (Vertex.register_account("K", [0, 7]), "POST /keys/K/accounts", {"derivation_path": [0, 7]}),
    "accounts": (Vertex.accounts("K", limit=5, after="3"), "GET /keys/K/accounts?limit=5&after=3", None),
    "approve_reshare": (
        Vertex.approve_reshare("K", keygen_ids=["A", "B"], new_threshold=2),
        "POST /keys/K/approve-reshare",
        {"keygen_ids": ["A", "B"], "new_threshold": 2},
    ),
    "lift_bans": (Vertex.lift_bans("K", reason="mended"), "POST /keys/K/lift-bans", {"reason": "mended"}),
    "key_receipts": (Vertex.key_receipts("K"), "GET /keys/K/receipts", None),
    "send_key_receipts": (
        Vertex.send_key_receipts("K", RECEIPTS),
        "POST /keys/K/receipts",
        {"receipts": ["00"], "preimage": None},
    ),
    "delete_key_share": (Vertex.delete_key_share("ecdsa", "K"), "DELETE /ecdsa/delete-key-share/K", None),
    "operation": (Vertex.operation("O"), "GET /operations/O", None),
    "cancel_operation": (Vertex.cancel_operation("O", reason="r"), "POST /operations/O/cancel", {"reason": "r"}),
    "operations": (Vertex.operations(), "GET /operations", None),
    "sign": (
        Vertex.sign("ecdsa", TO_SIGN),
        "POST /ecdsa/sign",
        {
            "key_id": "K",
            "msg": "00ff",
            "room_uuid": "R",
            "hash_algo": "sha256",
            "derivation_path": [0, 1],
            "extra_data": "01",
        },
    ),
    "sign_ecdsa": (
        Vertex.sign_ecdsa(
            ToSign("K", b"m", document={"types": {}}, recipient_path=(0, 1), payment={"id": "P", "max_fee": 10**20})
        ),
        "POST /ecdsa/sign",
        {
            "key_id": "K",
            "msg": "6d",
            "document": {"types": {}},
            "recipient_path": [0, 1],
            "payment": {"id": "P", "max_fee": str(10**20)},
        },
    ),
    "sign_ed25519": (
        Vertex.sign_ed25519(ToSign("K", b"m", "R")),
        "POST /ed25519/sign",
        {"key_id": "K", "msg": "6d", "room_uuid": "R"},
    ),
    "sign_bip340": (
        Vertex.sign_bip340(TAPROOT),
        "POST /bip340/sign",
        {"key_id": "K", "msg": "", "room_uuid": "R", "tweak": ""},
    ),
    "batch_sign": (
        Vertex.batch_sign("ecdsa", [TO_SIGN, TO_SIGN]),
        "POST /ecdsa/batch-sign",
        {"sign_requests": [TO_SIGN.body()] * 2},
    ),
    "sign_psbt": (
        Vertex.sign_psbt("K", b"psbt\xff", signers=["b"], extra_data=b"\x01"),
        "POST /wallets/bitcoin/psbt",
        {"key_id": "K", "psbt": "cHNidP8=", "signers": ["b"], "extra_data": "01"},
    ),
    "derive_ecdsa": (
        Vertex.derive_ecdsa("K", [1]),
        "POST /ecdsa/derive-pubkey",
        {"key_id": "K", "derivation_path": [1]},
    ),
    "derive_ed25519": (
        Vertex.derive_ed25519("K", []),
        "POST /ed25519/derive-pubkey",
        {"key_id": "K", "derivation_path": []},
    ),
    "derive_bip340": (
        Vertex.derive_bip340("K", [], b""),
        "POST /bip340/derive-tweak-pubkey",
        {"key_id": "K", "derivation_path": [], "tweak": ""},
    ),
    "reshare_existing": (
        Vertex.reshare_existing("ecdsa", "K", **PART, deletions_required=3),
        "POST /ecdsa/reshare/existing-party",
        PART | {"key_id": "K", "deletions_required": 3},
    ),
    "reshare_departing": (
        Vertex.reshare_departing("ecdsa", "K", **PART),
        "POST /ecdsa/reshare/departing-party",
        PART | {"key_id": "K"},
    ),
    "reshare_joining": (
        Vertex.reshare_joining("ecdsa", "K", **PART, old_threshold=2, expected_pubkey="02"),
        "POST /ecdsa/reshare/new-party",
        PART | {"key_id": "K", "old_threshold": 2, "expected_pubkey": "02"},
    ),
    "refresh": (
        Vertex.refresh("ecdsa", "K", room_uuid="R"),
        "POST /ecdsa/refresh",
        {"key_id": "K", "room_uuid": "R"},
    ),
    "reshares": (Vertex.reshares(), "GET /reshares", None),
    "reshare": (Vertex.reshare("I"), "GET /reshares/I", None),
    "confirm_deletion": (
        Vertex.confirm_deletion("I", reason="r", exports_destroyed=True),
        "POST /reshares/I/confirm-deletion",
        {"reason": "r", "exports_destroyed": True},
    ),
    "abort": (Vertex.abort("I"), "POST /reshares/I/abort", {}),
    "override": (Vertex.override("I", accept_key_loss=True), "POST /reshares/I/override", {"accept_key_loss": True}),
    "waive": (Vertex.waive("I", checked_with_holders=True), "POST /reshares/I/waive", {"checked_with_holders": True}),
    "decide": (
        Vertex.decide("I", "carry", statement_hash="aa"),
        "POST /reshares/I/carry",
        {"statement_hash": "aa"},
    ),
    "reshare_receipts": (Vertex.reshare_receipts("I"), "GET /reshares/I/receipts", None),
    "send_reshare_receipts": (
        Vertex.send_reshare_receipts("I", RECEIPTS),
        "POST /reshares/I/receipts",
        {"receipts": ["00"], "preimage": None},
    ),
    "export_full": (
        Vertex.export_full("ecdsa", "K", export_to="i", room_uuid="R"),
        "POST /ecdsa/export/full",
        {"key_id": "K", "export_to": "i", "room_uuid": "R"},
    ),
    "party_list": (Vertex.party_list(["K"]), "POST /party-list", {"key_ids": ["K"]}),
    "ask_move": (
        Vertex.ask_move([{"key_id": "K", "keygen_ids": ["i"], "new_threshold": 2}], ["list"]),
        "POST /moves",
        {"keys": [{"key_id": "K", "keygen_ids": ["i"], "new_threshold": 2}], "party_lists": ["list"]},
    ),
    "moves": (Vertex.moves(limit=5), "GET /moves?limit=5", None),
    "report": (Vertex.report(key_id="K", start="2026-01-01"), "GET /report?key_id=K&from=2026-01-01", None),
    "move": (Vertex.move("I"), "GET /moves/I", None),
    "approve_move": (Vertex.approve_move("I", reason="known"), "POST /moves/I/approve", {"reason": "known"}),
    "pause_move": (Vertex.pause_move("I"), "POST /moves/I/pause", {}),
    "generate_key": (
        Vertex.generate_key("ecdsa", ("a", "b"), 2, name="Cold"),
        "POST /ecdsa/keygen",
        {"parties": ["a", "b"], "threshold": 2, "name": "Cold"},
    ),
    "refresh_key": (Vertex.refresh_key("ecdsa", "K"), "POST /ecdsa/refresh", {"key_id": "K"}),
    "change_quorum": (
        Vertex.change_quorum("ecdsa", "K", ["a", "b"], 2, absent=["c"]),
        "POST /ecdsa/reshare",
        {"key_id": "K", "parties": ["a", "b"], "new_threshold": 2, "absent": ["c"]},
    ),
    "move_keys": (Vertex.move_keys("c", "d", key_ids=["K"]), "POST /moves", {"from": "c", "to": "d", "key_ids": ["K"]}),
    "continue_move": (Vertex.continue_move("I", absent=["c"]), "POST /moves/I/continue", {"absent": ["c"]}),
    "custodians": (Vertex.custodians(), "GET /custodians", None),
    "custodian_challenge": (Vertex.custodian_challenge("P"), "POST /custodian-challenges", {"public_key": "P"}),
    "enrol_custodian": (
        Vertex.enrol_custodian("I", "P", owner=None, fingerprint="f", code="c"),
        "POST /custodians",
        {"name": "I", "public_key": "P", "owner": None, "fingerprint": "f", "code": "c"},
    ),
    "remove_custodian": (Vertex.remove_custodian("I"), "DELETE /custodians/I", None),
    "make_kits": (Vertex.make_kits(["K"], threshold=3), "POST /kits", {"key_ids": ["K"], "threshold": 3}),
    "kit_files": (Vertex.kit_files(key_id="K"), "GET /kit-files?key_id=K", None),
    "download_kits": (Vertex.download_kits(plan_id="I"), "GET /kit-files/download?plan_id=I", None),
    "standing_approvals": (Vertex.standing_approvals(), "GET /standing-approvals", None),
    "end_standing_approval": (Vertex.end_standing_approval("I"), "DELETE /standing-approvals/I", None),
    "import_key": (
        Vertex.import_key("ecdsa", "K", private_key="01", **MADE),
        "POST /ecdsa/import/key-importer",
        MADE | {"key_id": "K", "private_key": "01"},
    ),
    "import_share": (
        Vertex.import_share("ecdsa", "K", **MADE, expected_pubkey="02"),
        "POST /ecdsa/import/import-key-share-recipient",
        MADE | {"key_id": "K", "expected_pubkey": "02"},
    ),
    "backup_share_as_operator": (Vertex.backup_share_as_operator("K"), "POST /keys/K/backup", {}),
    "backup_share": (Vertex.backup_share("ecdsa", "K"), "GET /ecdsa/backup/export-key-share/K", None),
    "restore_share": (
        Vertex.restore_share("ecdsa", key_share="s", export_type="encrypted"),
        "POST /ecdsa/backup/import-key-share",
        {"key_share": "s", "export_type": "encrypted"},
    ),
    "agree_to_share": (Vertex.agree_to_share("K", reason="gone"), "POST /keys/K/agree", {"reason": "gone"}),
    "create_user": (Vertex.create_user("n m"), "GET /admin/create-user?name=n+m", None),
    "generate_api_key": (Vertex.generate_api_key("U"), "GET /admin/generate-api-key?user_id=U", None),
    "users": (Vertex.users(limit=2), "GET /admin/list-users?limit=2", None),
    "api_keys": (Vertex.api_keys("U"), "GET /admin/list-api-keys?user_id=U", None),
    "revoke_api_key": (Vertex.revoke_api_key("p"), "DELETE /admin/revoke-api-key", {"api_key": "p"}),
    "change_key_owner": (
        Vertex.change_key_owner("K", "U"),
        "POST /admin/change-key-owner",
        {"key_id": "K", "user_id": "U"},
    ),
    "delete_user": (Vertex.delete_user("U"), "DELETE /admin/delete-user", {"user_id": "U"}),
    "system_keys": (Vertex.system_keys(), "GET /admin/list-all-system-keys", None),
    "user_keys": (Vertex.user_keys("U"), "GET /admin/list-all-user-keys?user_id=U", None),
    "events": (Vertex.events(after=7), "GET /audit/events?after=7", None),
    "audit_head": (Vertex.audit_head(), "GET /audit/head", None),
    "identity_pubkey": (Vertex.identity_pubkey(), "GET /identity-pubkey", None),
    "live": (Vertex.live(), "GET /health/live", None),
    "started": (Vertex.started(), "GET /health/started", None),
    "ready": (Vertex.ready(), "GET /health/ready", None),
    "version": (Vertex.version(), "GET /version", None),
    "metrics": (Vertex.metrics(), "GET /metrics", None),
    "schema": (Vertex.schema(), "GET /schema", None),
    "add_external_rule": (
        Vertex.add_external_rule(name="n", url="u", pubkey="p", jwt_alg="ES256"),
        f"POST {POLICIES}/add-external-rule",
        {"name": "n", "url": "u", "pubkey": "p", "jwt_alg": "ES256"},
    ),
    "add_built_in_rule": (
        Vertex.add_built_in_rule(name="n", kind="rate", parameters={"calls": 1, "seconds": 60}),
        f"POST {POLICIES}/add-built-in-rule",
        {"name": "n", "kind": "rate", "parameters": {"calls": 1, "seconds": 60}},
    ),
    "list_rules": (Vertex.list_rules(), f"GET {POLICIES}/list-all-rules", None),
    "delete_rule": (Vertex.delete_rule("r"), f"DELETE {POLICIES}/delete-rule", {"rule_id": "r"}),
    "create_policy": (
        Vertex.create_policy("n", ["r"], callers=["b"], callers_sign_anything=True),
        f"POST {POLICIES}/create-policy",
        {"name": "n", "rules": ["r"], "callers": ["b"], "callers_sign_anything": True},
    ),
    "evaluate_policies": (
        Vertex.evaluate_policies("K", "sign", {"msg": "00"}),
        "POST /policies/evaluate",
        {"key_id": "K", "action": "sign", "request": {"msg": "00"}},
    ),
    "decisions": (
        Vertex.decisions(limit=5, state="void", kind="move"),
        "GET /decisions?limit=5&state=void&kind=move",
        None,
    ),
    "decision": (Vertex.decision("I"), "GET /decisions/I", None),
    "approve": (Vertex.approve("I", reason="known"), "POST /decisions/I/approve", {"reason": "known"}),
    "approvals": (Vertex.approvals(limit=5), "GET /approvals?limit=5", None),
    "deny": (Vertex.deny("I", reason="unknown"), "POST /approvals/I/deny", {"reason": "unknown"}),
    "reject": (Vertex.reject("I"), "POST /decisions/I/reject", {}),
    "stopped": (Vertex.stopped(), "GET /admin/stop", None),
    "stop": (Vertex.stop(reason="r"), "POST /admin/stop", {"reason": "r"}),
    "start": (Vertex.start(), "POST /admin/start", {}),
    "own_api_keys": (Vertex.own_api_keys(), "GET /api-keys", None),
    "new_own_api_key": (Vertex.new_own_api_key(expires_in=5), "POST /api-keys", {"expires_in": 5}),
    "revoke_own_api_key": (Vertex.revoke_own_api_key("K"), "DELETE /api-keys/K", None),
    "attach_received_policy": (
        Vertex.attach_received_policy("K"),
        f"POST {POLICIES}/attach-received-policy",
        {"key_id": "K"},
    ),
    "set_refresh_schedule": (
        Vertex.set_refresh_schedule("P", None, confirms_refresh=True),
        f"POST {POLICIES}/set-refresh-schedule",
        {"policy_id": "P", "refresh_every_days": None, "confirms_refresh": True},
    ),
    "remove_grants_from_policy": (
        Vertex.remove_grants_from_policy("P"),
        f"POST {POLICIES}/remove-grants-from-policy",
        {"policy_id": "P"},
    ),
    "list_policies": (Vertex.list_policies(), f"GET {POLICIES}/list-all-policies", None),
    "delete_policy": (Vertex.delete_policy("p"), f"DELETE {POLICIES}/delete-policy", {"policy_id": "p"}),
    "add_rule_to_policy": (
        Vertex.add_rule_to_policy("p", "r"),
        f"POST {POLICIES}/add-rule-to-policy",
        {"policy_id": "p", "rule_id": "r"},
    ),
    "remove_rule_from_policy": (
        Vertex.remove_rule_from_policy("p", "r"),
        f"POST {POLICIES}/remove-rule-from-policy",
        {"policy_id": "p", "rule_id": "r"},
    ),
    "attach_policy_to_key": (
        Vertex.attach_policy_to_key("p", "K"),
        f"POST {POLICIES}/attach-policy-to-key",
        {"policy_id": "p", "key_id": "K"},
    ),
    "detach_policy_from_key": (
        Vertex.detach_policy_from_key("K"),
        f"POST {POLICIES}/detach-policy-from-key",
        {"key_id": "K"},
    ),
    "set_default_user_policy": (
        Vertex.set_default_user_policy("U", None),
        f"POST {POLICIES}/set-default-user-policy",
        {"user_id": "U", "policy_id": None},
    ),
    "card": (Vertex.card(), "GET /card", None),
    "peers": (Vertex.peers(), "GET /peers", None),
    "peer": (Vertex.peer("I"), "GET /peers/I", None),
    "accept_peer": (Vertex.accept_peer("b", "c", digits="1"), "POST /peers", {"name": "b", "card": "c", "digits": "1"}),
    "suspend_peer": (Vertex.suspend_peer("I", reason="r"), "POST /peers/I/suspend", {"reason": "r"}),
    "resume_peer": (Vertex.resume_peer("I"), "POST /peers/I/resume", {}),
    "renewal": (Vertex.renewal(), "GET /renewal", None),
    "prepare_renewal": (Vertex.prepare_renewal(), "POST /renewal", {}),
    "switch_card": (Vertex.switch_card(was_stolen=False), "POST /renewal/switch", {"was_stolen": False}),
    "continue_renewal": (Vertex.continue_renewal(), "POST /renewal/continue", {}),
    "limit_peer": (Vertex.limit_peer("I"), "POST /peers/I/limit", {}),
    "record_relay_revoked": (Vertex.record_relay_revoked("I"), "POST /peers/I/relay-revoked", {}),
    "remove_peer": (Vertex.remove_peer("I"), "DELETE /peers/I", None),
    "ledger": (Vertex.ledger(), "GET /ledger", None),
    "key_ledger": (Vertex.key_ledger("K"), "GET /keys/K/ledger", None),
    "ledger_receipts": (Vertex.ledger_receipts("K"), "GET /keys/K/ledger/receipts", None),
    "send_ledger_receipts": (
        Vertex.send_ledger_receipts({"format": "f", "entries": []}),
        "POST /ledger/receipts",
        {"format": "f", "entries": []},
    ),
    "state_destroyed": (Vertex.state_destroyed("I", reason="r"), "POST /ledger/I/destroyed", {"reason": "r"}),
    "add_drills": (Vertex.add_drills("text"), "POST /ledger/drills", {"drills": "text"}),
    "state_uncopied": (Vertex.state_uncopied("2026-01-31"), "POST /ledger/uncopied", {"before": "2026-01-31"}),
    "record_holder_lost": (Vertex.record_holder_lost("c"), "POST /ledger/lost", {"holder": "c"}),
    "record_stolen": (Vertex.record_stolen("I", reason="r"), "POST /ledger/I/stolen", {"reason": "r"}),
    "record_refused": (Vertex.record_refused("I", reason="r"), "POST /ledger/I/refused", {"reason": "r"}),
    "record_holder_stolen": (Vertex.record_holder_stolen("c"), "POST /ledger/stolen", {"holder": "c"}),
    "record_holder_refused": (Vertex.record_holder_refused("c"), "POST /ledger/refused", {"holder": "c"}),
    "record_holder_found": (Vertex.record_holder_found("c"), "POST /ledger/found", {"holder": "c"}),
    "record_lost": (Vertex.record_lost("I", reason="r"), "POST /ledger/I/lost", {"reason": "r"}),
    "payment_history": (Vertex.payment_history(chain=1), "GET /payments?chain=1", None),
    "payments": (Vertex.payments(state="stuck"), "GET /wallets/payments?state=stuck", None),
    "payment": (Vertex.payment("I"), "GET /wallets/payments/I", None),
    "speed_up_payment": (Vertex.speed_up_payment("I"), "POST /wallets/payments/I/speed-up", {}),
    "cancel_payment": (
        Vertex.cancel_payment("I", gas=3, max_fee_per_gas=2, max_priority_fee_per_gas=0),
        "POST /wallets/payments/I/cancel",
        {"gas": 3, "max_fee_per_gas": "2", "max_priority_fee_per_gas": "0"},
    ),
    "address_book": (Vertex.address_book(), "GET /address-book", None),
    "name_address": (
        Vertex.name_address("USDC", "0x35", chain=1, decimals=0),
        "POST /address-book",
        {"name": "USDC", "address": "0x35", "chain": 1, "decimals": 0},
    ),
    "remove_address": (Vertex.remove_address("I"), "DELETE /address-book/I", None),
    "create_webhook": (Vertex.create_webhook("u"), "POST /webhooks", {"url": "u", "events": []}),
    "webhooks": (Vertex.webhooks(), "GET /webhooks", None),
    "webhook": (Vertex.webhook("W"), "GET /webhooks/W", None),
    "delete_webhook": (Vertex.delete_webhook("W"), "DELETE /webhooks/W", None),
    "deliveries": (Vertex.deliveries("W"), "GET /webhooks/W/deliveries", None),
    "test_webhook": (Vertex.test_webhook("W"), "POST /webhooks/W/test", {}),
}
ROUTES = {name for name, member in inspect.getmembers_static(Routes) if isinstance(member, Route)}


def test_the_table_has_every_method() -> None:
    assert TABLE.keys() == ROUTES


@pytest.mark.parametrize("name", TABLE)
def test_each_method_sends_the_right_request(name: str) -> None:
    call, line, body = TABLE[name]
    vertex = Memory([]).client()
    request = vertex.access.request(call)
    assert f"{request.method} {str(request.url).removeprefix(URL)}" == line
    assert Memory([], [request]).bodies == ([] if body is None else [body])
    assert request.headers["Authorization"] == (ADMIN_TOKEN if call.as_admin else API_KEY)
    assert ("Idempotency-Key" in request.headers) == call.creates


def example(schema: dict[str, Any]) -> Any:
    """Return an example value that fits a schema of docs/openapi.json and contains every field."""
    if "$ref" in schema:
        return example(OPENAPI["components"]["schemas"][schema["$ref"].rpartition("/")[2]])
    for alternatives in ("oneOf", "anyOf", "allOf"):
        if alternatives in schema:
            return example(schema[alternatives][0])
    kind = schema.get("type")
    match kind[0] if isinstance(kind, list) else kind:
        case "object":
            return {name: example(each) for name, each in schema.get("properties", {}).items()}
        case "array":
            return [example(schema["items"])]
        case "string":
            return schema.get("enum", ["2026-01-01T00:00:00Z"])[0]
        case "boolean":
            return True
        case _:
            return 1


@pytest.mark.parametrize("name", TABLE)
def test_documented_answers_can_be_read(name: str) -> None:
    call, line, _ = TABLE[name]
    method, path = line.partition("?")[0].split()
    matching = (route for route in OPENAPI["paths"] if re.fullmatch(re.sub(r"\{\w+\}", "[^/]+", route), path))
    operation = OPENAPI["paths"][next(matching)][method.lower()]
    for status in {"200", "202"} & operation["responses"].keys():
        for content in operation["responses"][status]["content"].values():
            schema = content["schema"]
            if (name, status) == ("move_keys", "200"):  # the first alternative is the answer to `ask_move`
                schema = OPENAPI["components"]["schemas"]["MoveOrMoved"]["oneOf"][1]
            answer = block(KIT, b"kit") if name == "download_kits" else example(schema)
            # Most 202 answers have no result to read.
            if "operation_id" not in answer or name in ("change_quorum", "move_keys"):
                call.read(answer)


def normal(line: str) -> str:
    line = re.sub(r"\?.*", "", line)
    for scheme in SCHEMES:
        line = line.replace(f"/{scheme}/", "/{s}/")
    return re.sub(r"/(K|O|I|W|\{(?!s\})\w+\})(?=/|$)", "/{}", line)


def documented() -> set[str]:
    """Return each route of the API as `METHOD /path`."""
    return {normal(f"{method.upper()} {path}") for path, methods in OPENAPI["paths"].items() for method in methods}


def test_every_documented_route_has_a_method() -> None:
    ours = {normal(line) for _, line, _ in TABLE.values()}
    ours |= {normal(f"POST /reshares/I/{word}") for word in ("supersede", "carry", "agree", "discard")}
    ours.add(normal(f"POST {Vertex.approve(approval_id='I').path}"))
    other_names = {"GET /{s}/export/exportId/{}"}
    assert len(documented()) > 40
    for_wallets = {"POST /wallets/ethereum/{}", "POST /wallets/ethereum/{}/geth"}
    for_wallets |= {route for route in documented() if "/wallets/transit/" in route}  # Vault's clients call these
    assert documented() - ours - other_names - {"GET /schema"} == for_wallets


def public(kind: type) -> set[str]:
    return {name for name in dir(kind) if not name.startswith("_")}


def test_both_kinds_of_client_have_the_same_methods() -> None:
    assert public(Vertex) - {"asynchronous"} == public(AsyncVertex)
    for name in public(AsyncVertex):
        blocking, asynchronous = getattr(Vertex, name), getattr(AsyncVertex, name)
        if callable(blocking):
            assert inspect.signature(blocking).parameters == inspect.signature(asynchronous).parameters, name


def test_both_kinds_of_quorum_have_the_same_methods() -> None:
    one_vertex = {"vertex", "call_each", "ask", "room"}
    assert public(AsyncQuorum) - one_vertex == public(Quorum) - {"run", "add", "remove"}
    for name in public(AsyncQuorum) - one_vertex - {"close"}:
        assert inspect.signature(getattr(Quorum, name)) == inspect.signature(getattr(AsyncQuorum, name)), name
        assert getattr(Quorum, name).__doc__ == getattr(AsyncQuorum, name).__doc__


def test_both_kinds_of_client_return_the_same_answer() -> None:
    memory = Memory([ok(key_share())])
    waited = memory.client().key("K")
    assert asyncio.run(memory.async_client().key("K")) == waited
    assert waited.parties == ("id-a", "id-b", "id-c")
    assert waited.created_at.isoformat() == "2026-11-25T12:00:00+00:00"
    assert [request.url.path for request in memory.requests] == ["/keys/K"] * 2


def test_an_id_stays_one_part_of_the_path() -> None:
    assert Vertex.key("../admin?x#y").path == "/keys/..%2Fadmin%3Fx%23y"


def test_admin_routes_are_called_with_the_admin_token() -> None:
    """Check all admin routes except those for webhooks, which users can call too."""
    demanded = {
        normal(f"{method.upper()} {path}")
        for path, methods in OPENAPI["paths"].items()
        for method, operation in methods.items()
        if not path.startswith("/webhooks") and "you_have_to_be_admin" in json.dumps(operation["responses"])
    }
    ours = {normal(line): call.as_admin for call, line, _ in TABLE.values()}
    assert "POST /keys/{}/lift-bans" in demanded
    for_users_too = {"POST /operations/{}/cancel", "POST /moves/{}/continue"}
    assert {line for line in demanded & ours.keys() if not ours[line]} == for_users_too
