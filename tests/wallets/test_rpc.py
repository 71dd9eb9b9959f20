"""The route of Ethereum's JSON-RPC: tokens, the envelope, parameters, and the methods that only read or sign."""

import json
from base64 import b64encode

import pytest

from audit.models import Decision
from tests.api import Api, error_of
from tests.keys.policed import bind, decide_waiting_call, rule
from tests.vertex.nasty import BODIES, VALUES, with_field
from tests.wallets.pool import ETHER, GWEI, SENDER
from tests.wallets.scene import FRIEND, PAYMENT, SILENCE, URL, Scene, refusing, scene
from transactions.ethereum import keccak256, recover_address, text_message, typed_data_message
from vertex.rates import Rate
from wallets.models import Payment

__all__ = ["scene"]
CHAIN_ID = {"id": 0, "method": "eth_chainId"}
WHOLE = PAYMENT | {"nonce": "0x7", "gas": "0x5208", "maxFeePerGas": hex(20 * GWEI), "maxPriorityFeePerGas": "0x1"}
TYPED = {
    "types": {"Order": [{"name": "amount", "type": "uint256"}]},
    "primaryType": "Order",
    "domain": {"name": "Pool", "chainId": 1},
    "message": {"amount": 2**256 - 1},
}


def basic(text: str) -> str:
    return f"Basic {b64encode(text.encode()).decode()}"


def signer_of(message: bytes, signature: str) -> str:
    raw = bytes.fromhex(signature[2:])
    return recover_address(keccak256(message), int.from_bytes(raw[:32]), int.from_bytes(raw[32:64]), raw[64] - 27)


def test_token_is_raw_or_bearer_or_the_password_of_basic(alice: Api) -> None:
    for header in (alice.token, f"Bearer {alice.token}", basic(f"x:{alice.token}"), basic(f":{alice.token}")):
        answer = alice.call(URL, CHAIN_ID, authorization=header, content_type="")
        assert answer.json() == {"jsonrpc": "2.0", "id": 0, "result": "0x1"}


def test_wrong_token_gets_no_challenge_and_other_routes_take_no_basic(alice: Api) -> None:
    for header in ("", basic("x:wrong"), basic(alice.token), "Basic ä!", "Basic /w=="):
        answer = alice.call(URL, CHAIN_ID, authorization=header, origin="https://example.com")
        assert error_of(answer) == (401, "access_denied")
        assert not {"www-authenticate", "access-control-allow-origin"} & set(map(str.lower, answer.headers))
    assert alice.call("GET /keys", authorization=basic(f"x:{alice.token}")).status_code == 401


ENVELOPES = {
    "no JSON": (b"{", -32700),
    "a name twice": (b'{"id": 1, "method": "eth_chainId", "method": "eth_accounts"}', -32700),
    "too deep": (b"[" * 100_000, -32700),
    "an empty array": (b"[]", -32600),
    "a number": (b"1", -32600),
    "no id": (b'{"method": "eth_sendTransaction"}', -32600),
    "another version": (b'{"jsonrpc": "1.0", "id": 1, "method": "eth_chainId"}', -32600),
    "params by name": (b'{"id": 1, "method": "eth_chainId", "params": {"a": 1}}', -32602),
    "a node's own method": (b'{"id": 1, "method": "anvil_setBalance"}', -32601),
    "no node": (b'{"id": 1, "method": "eth_blockNumber"}', -32003),
}


@pytest.mark.parametrize("case", ENVELOPES)
def test_fault_after_authentication_is_http_200(alice: Api, case: str) -> None:
    answer = alice.call(URL, raw=ENVELOPES[case][0])
    error = answer.json()["error"]
    assert (answer.status_code, error["code"]) == (200, ENVELOPES[case][1])
    assert error["message"].startswith(f"{error['data']['err_type']}: ")


def test_refusal_of_a_whole_array_answers_each_id(alice: Api, admin: Api, settings) -> None:
    array, settings.VERTEX_MAX_BATCH = [CHAIN_ID | {"id": each} for each in (0, "b")], 2
    answers = {
        "bad_request_params": admin.call(URL, array),
        "batch_too_large": alice.call(URL, [*array, CHAIN_ID]),
    }
    assert "decimal" in alice.call("POST /wallets/ethereum/0x1", CHAIN_ID).json()["error"]["message"]
    assert "Idempotency-Key" in alice.call(URL, CHAIN_ID, x_idempotency_key="1").json()["error"]["message"]
    settings.VERTEX_RATE = Rate(1, 3_600)
    alice.call(URL, CHAIN_ID)
    answers["too_many_requests"] = alice.call(URL, array)
    for err_type, answer in answers.items():
        found = [(each["id"], each["error"]["code"], each["error"]["data"]["err_type"]) for each in answer.json()]
        assert (answer.status_code, found[:2]) == (200, [(0, -32003, err_type), ("b", -32003, err_type)])
        assert b"too many requests" not in answer.content


def test_payments_error_has_no_words_after_which_foundry_repeats_it(scene: Scene) -> None:
    scene.lies["eth_sendRawTransaction"] = refusing("Rate limit: too many requests")
    scene.pay()
    assert "Rate-limit: too-many-requests" in scene.error["message"]
    assert "rate limit" not in json.dumps(scene.error).lower()


def test_reading_methods_get_the_nodes_answers_and_errors(scene: Scene) -> None:
    scene.lies = {"eth_call": refusing("reverted"), "eth_gasPrice": lambda truth: SILENCE}
    assert scene.rpc("eth_getBalance", SENDER, "latest")["result"] == hex(100 * ETHER)
    assert scene.rpc("eth_call", {})["error"] == {"code": -32000, "message": "reverted", "data": "0x08c379a0"}
    assert scene.rpc("eth_gasPrice")["error"]["data"]["err_type"] == "not_ready"
    scene.lies["eth_chainId"] = refusing("")
    assert [scene.rpc(each)["result"] for each in ("eth_chainId", "eth_requestAccounts")] == ["0x1", [SENDER]]


BAD_TRANSACTIONS = {
    "unknown field 'too'": {"to": None, "too": FRIEND, "data": "0x00"},
    "use value": {"valeu": "0x1"},
    "use gas": {"gasLimit": "0x5208"},
    "to is required": {"to": None},
    "from is required": {"from": None},
    "checksum": {"to": "0x" + "aA" * 20},
    "value must be a hex": {"value": "1000"},
    "nonce must be a hex": {"nonce": True},
    "nonce must be below": {"nonce": hex(2**63)},
    "even number of hex digits": {"data": "0x123"},
    "data and input differ": {"data": "0x01", "input": "0x02"},
    "this URL is for chain 1": {"chainId": "0x5"},
    "no transaction type": {"gasPrice": "0x1"},
    "type 0 doesn't": {"type": "0x0"},
    "type 4 is not supported": {"type": "0x4"},
    "EIP-7702": {"authorizationList": [{}]},
    "higher than maxFeePerGas": {"maxPriorityFeePerGas": hex(21 * GWEI)},
    "type 3 transaction": {"maxFeePerBlobGas": "0x1"},
    "`address` and `storageKeys`": {"accessList": [{"address": FRIEND}]},
}


def test_malformed_transaction_is_refused_by_name(scene: Scene) -> None:
    for words, changed in BAD_TRANSACTIONS.items():
        for method, code in (("eth_signTransaction", -32602), ("eth_sendTransaction", -32003)):
            error = scene.rpc(method, WHOLE | changed)["error"]
            assert (error["code"], words in error["message"]) == (code, True), error
    assert (scene.signed, Payment.objects.count()) == ([], 0)


def test_no_value_in_a_call_causes_an_internal_error(scene: Scene) -> None:
    calls = [with_field(CHAIN_ID, name, value) for name in ("id", "method", "params") for value in VALUES]
    for value in VALUES:
        for method in ("personal_sign", "eth_signTypedData_v4"):
            calls.append(with_field(CHAIN_ID | {"method": method}, "params", f'["{SENDER}", {value}]'))
        for name in ("from", "to", "value", "data", "type", "accessList", "blobVersionedHashes"):
            params = f"[{with_field(WHOLE | {'from': FRIEND}, name, value).decode()}]"
            calls.append(with_field(CHAIN_ID | {"method": "eth_signTransaction"}, "params", params))
    for raw in (*BODIES, *calls):
        answer = scene.api.call(URL, raw=raw)
        assert (answer.status_code in (200, 413), b"internal_problem" in answer.content) == (True, False), raw[:300]


LEGACY = {"maxFeePerGas": None, "maxPriorityFeePerGas": None, "gasPrice": "0x9"}
TYPES = [
    LEGACY | {"data": None, "accessList": []},
    LEGACY | {"accessList": [{"address": FRIEND, "storageKeys": ["0x" + "00" * 32]}]},
    {"from": SENDER.lower(), "data": "0x01", "input": "0x01", "gasPrice": None},
    {"blobFeeCap": "0x1", "blobVersionedHashes": ["0x01" + "00" * 31]},
]


def test_whole_transaction_of_each_type_is_signed_without_a_node(scene: Scene, settings) -> None:
    settings.VERTEX_ETHEREUM_NODES = {}
    for number, changed in enumerate(TYPES):
        assert scene.rpc("eth_signTransaction", WHOLE | changed)["result"] == f"0x{scene.signed[-1].raw.hex()}"
        call = {"id": 1, "method": "eth_signTransaction", "params": [WHOLE | changed]}
        answer, signed = scene.api.call(f"{URL}/geth", call).json()["result"], scene.signed[-1]
        assert (answer["raw"], answer["tx"]["hash"]) == (f"0x{signed.raw.hex()}", signed.hash)
        assert (answer["tx"]["type"], signed.transaction.nonce, signed.transaction.chain_id) == (hex(number), 7, 1)
    assert "nonce, gas, maxFeePerGas" in scene.rpc("eth_signTransaction", PAYMENT)["error"]["message"]


def test_signing_reserves_no_nonce_sends_nothing_and_skips_held_nonces(scene: Scene) -> None:
    scene.mines = False
    scene.pay()
    scene.rpc("eth_signTransaction", PAYMENT)
    scene.work()
    assert list(scene.pool) == [0]
    scene.pay("second")
    assert [each.transaction.nonce for each in scene.signed] == [0, 1, 1]


def test_approval_of_a_signed_transaction_survives_other_fees_and_passes_one_nonce(scene: Scene) -> None:
    bind(scene.key, rule("transfers", assets=[{"chain": 1, "max_fee": str(ETHER), "approve_above": "0"}]))
    assert scene.rpc("eth_signTransaction", PAYMENT)["error"]["data"]["decision_id"] == str(Decision.objects.get().id)
    decide_waiting_call(approve=True)
    scene.base_fee += GWEI
    scene.submit(scene.rpc("eth_signTransaction", PAYMENT)["result"] and scene.signed[0])
    assert "error" in scene.rpc("eth_signTransaction", PAYMENT)


def test_texts_always_get_their_prefix(scene: Scene) -> None:
    digest = "0x" + "ab" * 32
    for answer in (scene.rpc("personal_sign", digest, SENDER, ""), scene.rpc("eth_sign", SENDER, digest)):
        assert signer_of(text_message(b"\xab" * 32), answer["result"]) == SENDER
    assert scene.rpc("personal_sign", SENDER, "hello")["error"]["code"] == -32602
    assert scene.rpc("personal_sign", digest, FRIEND)["error"]["data"]["err_type"] == "key_id_not_exists"


def test_typed_data_is_an_object_or_a_string_for_this_chain(scene: Scene) -> None:
    text = json.dumps(TYPED)
    for method, given in (("eth_signTypedData", TYPED), ("eth_signTypedData_v4", text)):
        assert signer_of(typed_data_message(text.encode()), scene.rpc(method, SENDER, given)["result"]) == SENDER
    refused = {
        "chainId is 5": TYPED | {"domain": {"chainId": "0x5"}},
        "typed data was rejected": text.replace('"amount": ', '"amount": 1, "amount": '),
        "must be an object": [],
    }
    for words, given in refused.items():
        assert words in scene.rpc("eth_signTypedData_v4", SENDER, given)["error"]["message"]


def test_payment_to_a_registered_account_names_its_path(scene: Scene) -> None:
    bind(scene.key, rule("transfers", assets=[{"chain": 1, "max_fee": str(ETHER)}], recipients=[], own_accounts=True))
    near, far = (
        scene.api.call(f"POST /keys/{scene.key.id}/accounts", {"derivation_path": [0, index]}).json()["address"]
        for index in (99_999, 100_000)
    )
    assert [scene.pay(to=near), scene.pay(to=far)] == [scene.mined[0].hash, "policy_validation_failed"]
