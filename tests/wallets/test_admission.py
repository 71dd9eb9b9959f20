"""The vertex signs what the chain's node takes, and refuses the rest before it has a nonce."""

import pytest

from tests.wallets.cases import NAMED, ONCE, SEND, UNSURE
from tests.wallets.pool import ETHER, GWEI, NODES
from tests.wallets.scene import BUSY, PAYMENT, URL, refusing, scene

__all__ = ["scene"]
DATA, TIP = "0x" + "11" * 1_000, "maxPriorityFeePerGas"


def deployment(size, **more):
    return {"to": None, "data": "0x" + "00" * size, **more}


def sweep(spare):
    return NAMED | {"nonce": None, "value": hex(100 * ETHER - 21_000 * 20 * GWEI - spare)}


CHEAP = {"maxFeePerGas": hex(20 * GWEI)}
ROOMY = CHEAP | {"gas": hex(2_000_000)}
# For each node: the words of a refusal, its request, and the nearest request that passes.
BORDERS = {
    "geth": [
        ("gas limit too high", CHEAP | {"gas": hex(25_000_000)}, CHEAP | {"gas": hex(2**24)}),
        ("max initcode size", deployment(50_000, **ROOMY), deployment(49_152, **ROOMY)),
        ("max initcode size", deployment(49_153), deployment(49_152)),
        ("intrinsic gas too low", {"data": DATA, "gas": hex(40_000)}, {"data": DATA}),
        ("intrinsic gas too low", {"data": DATA, "gas": hex(60_999)}, {"data": DATA, "gas": hex(61_000)}),
        ("a tip of at least 1 wei", {TIP: "0x0"}, {TIP: "0x1"}),
        ("exceeds the configured cap", ROOMY | {"maxFeePerGas": 500 * GWEI + 1}, ROOMY | {"maxFeePerGas": 500 * GWEI}),
    ],
    "bor": [
        ("25,000,000,000 wei", {TIP: 25 * GWEI - 1}, {TIP: 25 * GWEI}),
        ("25,000,000,000 wei", {"maxFeePerGas": 24 * GWEI}, {"type": 0}),
    ],
    "op-geth": [("insufficient funds", sweep(10**13 - 1), sweep(10**13))],
    "nitro": [
        ("intrinsic gas too low", {"gas": hex(21_000)}, {"gas": hex(30_000), TIP: "0x0"}),
        ("oversized data", {"data": "0x" + "00" * 95_000}, {"data": "0x" + "00" * 94_800}),
    ],
}


@pytest.mark.parametrize("node", BORDERS)
def test_refusal_before_signing_is_at_the_nodes_border(scene, node):
    scene.become(node)
    for words, refused, passing in BORDERS[node]:
        assert (scene.pay(**refused), words in scene.error["message"]) == ("executor_result", True), words
        assert scene.pay(**passing) == scene.signed[-1].hash, scene.error
        assert scene.signed == scene.mined


def test_chain_without_a_cap_takes_more_gas(scene):
    scene.has_osaka = False
    assert scene.pay(**CHEAP, gas=hex(25_000_000)) == scene.mined[0].hash


def test_named_gas_passes_a_call_that_depends_on_an_unmined_one(scene):
    reverts = refusing("execution reverted")
    scene.lies["eth_estimateGas"] = lambda truth: reverts(truth) if PAYMENT["to"] in str(truth.args) else truth()
    assert scene.pay(data="0x12345678", gas=hex(90_000)) == scene.mined[0].hash


@pytest.mark.parametrize("node", NODES)
def test_proposed_tip_is_one_that_the_node_takes(scene, node):
    scene.become(node)
    assert (scene.pay(), scene.mined[0].prices[1]) == (scene.mined[0].hash, max(scene.tip, 1))
    scene.proposes_from_the_past = True
    for lie in (refusing("method not found"), lambda truth: "0x0"):
        scene.lies["eth_maxPriorityFeePerGas"] = lie
        assert scene.pay() == scene.mined[-1].hash


def test_chain_without_fees_needs_no_balance(scene):
    scene.become("geth", base_fee=0, tip=0, least_tip=0, funds=0)
    assert scene.pay(value="0x0") == scene.mined[0].hash


def test_rate_limit_is_a_reason_to_repeat(scene):
    for method in ("*", "eth_estimateGas", "eth_maxPriorityFeePerGas", "eth_getBalance"):
        scene.lies = {method: lambda truth: BUSY}
        assert (scene.pay(), scene.pay(**NAMED), scene.signed) == ("not_ready", "not_ready", [])
    assert scene.rpc("eth_getBalance")["error"]["code"] == 429
    scene.lies = {SEND: lambda truth: BUSY}
    assert (scene.pay(), scene.error["data"]["advice"]) == (UNSURE, "repeat")
    assert scene.shown(scene.signed[0].hash)["state"] == "pending"
    scene.lies = {}
    assert (scene.pay(), scene.paid()) == (scene.signed[0].hash, ONCE)


def test_array_asks_about_the_chain_and_the_account_once(scene):
    calls = [{"id": n, "method": "eth_sendTransaction", "params": [PAYMENT | {"value": n}]} for n in range(3)]
    scene.api.call(URL, calls)
    assert (len(scene.mined), len(scene.asked)) == (3, 7 + 2 * 3)


def test_node_of_another_chain_is_named_and_decides_nothing(scene, monkeypatch):
    scene.mines = False
    sent = scene.pay()
    scene.mine()
    monkeypatch.setattr("wallets.ethereum.chain._checked", {})
    scene.lies["eth_chainId"] = lambda truth: "0x5"
    assert "serves chain 5, not 1" in scene.rpc("eth_blockNumber")["error"]["message"]
    scene.work()
    assert scene.shown(sent)["state"] == "pending"


def test_url_without_a_chain_id_is_explained(alice):
    for end in ("", "/", "/geth", "//geth", "/mainnet", "/0x1"):
        answer = alice.call(f"POST /wallets/ethereum{end}", {"id": 1, "method": "eth_chainId"})
        assert "must end with the chain's id" in answer.content.decode(), end
