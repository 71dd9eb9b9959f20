"""The vertex signs what the chain's node takes. It refuses beforehand only on the word of the node."""

import pytest

from tests.wallets.cases import NAMED, ONCE, SEND, UNSURE
from tests.wallets.pool import ETHER, GWEI, NODES, SENDER
from tests.wallets.scene import BUSY, FRIEND, OTHER, PAYMENT, URL, refusing, scene
from wallets.models import Payment

pytestmark = pytest.mark.long

__all__ = ["scene"]
DATA, TIP = "0x" + "11" * 1_000, "maxPriorityFeePerGas"


def deployment(size, **more):
    return {"to": None, "data": "0x" + "00" * size, **more}


def sweep(spare):
    return NAMED | {"nonce": None, "value": hex(100 * ETHER - 21_000 * 20 * GWEI - spare)}


CHEAP = {"maxFeePerGas": hex(20 * GWEI)}
MEMO = {"to": OTHER, "data": "0x01"}
ROOMY = CHEAP | {"gas": hex(2_000_000)}
# For each node: the words of a refusal, its request, and the nearest request that passes.
BORDERS = {
    "geth": [
        ("max initcode size", deployment(50_000, **ROOMY), deployment(49_152, **ROOMY)),
        ("max initcode size", deployment(49_153), deployment(49_152)),
        ("intrinsic gas too low", {"data": DATA, "gas": hex(40_000)}, {"data": DATA}),
        ("intrinsic gas too low", {"data": DATA, "gas": hex(60_999)}, {"data": DATA, "gas": hex(61_000)}),
        ("intrinsic gas too low", {"gas": 0}, {"gas": 21_000}),
        ("exceeds the configured cap", ROOMY | {"maxFeePerGas": 500 * GWEI + 1}, ROOMY | {"maxFeePerGas": 500 * GWEI}),
    ],
    "glamsterdam": [
        ("intrinsic gas too low", {"to": SENDER, "gas": 11_999}, {"to": SENDER, "gas": 12_000}),
        ("intrinsic gas too low", {"value": 0, "gas": 14_999}, {"value": 0, "gas": 15_000}),
        ("204,600", {"gas": 21_000}, {"gas": 204_600}),
        ("21,000", {"gas": 20_999}, {"gas": 21_000}),
        ("intrinsic gas too low", MEMO | {"gas": 30_000}, MEMO | {"gas": 204_640}),
        ("block gas limit", CHEAP | {"gas": 30_000_001}, CHEAP | {"gas": 25_000_000}),
        ("max initcode size", deployment(131_073, **ROOMY), deployment(50_000, **ROOMY)),
    ],
    "op-geth": [("insufficient funds", sweep(10**13 - 1), sweep(10**13))],
    "nitro": [("intrinsic gas too low", {"gas": hex(21_000)}, {"gas": hex(30_000), TIP: "0x0"})],
}
# Rules that no node states: the node, a request that it refuses, the remedy, and the setting of a node that takes it.
UNSTATED = {
    "a tip of 0": ("geth", {TIP: 0}, "speed-up", {"least_tip": 0}),
    "Polygon's least tip": ("bor", {TIP: GWEI}, "speed-up", {"least_tip": 1}),
    "Besu's cap on gas": ("besu", CHEAP | {"gas": 25_000_000}, "speed-up", {"fork": "prague"}),
    "the cap on gas": ("geth", CHEAP | {"gas": 25_000_000}, "speed-up", {"fork": "prague"}),
    "the size": ("nitro", {"data": "0x" + "00" * 95_000}, "cancel", {"max_size": 128 << 10}),
}


@pytest.mark.parametrize("node", BORDERS)
def test_refusal_before_signing_is_at_the_nodes_border(scene, node):
    scene.become(node)
    for words, refused, passing in BORDERS[node]:
        Payment.objects.update(due_at=None)  # so that an identical request is a new payment
        assert (scene.pay(**refused), words in scene.error["message"]) == ("executor_result", True), words
        assert scene.pay(**passing) == scene.signed[-1].hash, scene.error
        assert (scene.signed, scene.out_of_gas) == (scene.mined, set())


@pytest.mark.parametrize("rule", UNSTATED)
def test_node_judges_a_rule_that_it_does_not_state(scene, rule):
    node, request, remedy, lenient = UNSTATED[rule]
    scene.become(node)
    assert (scene.pay("A", **request), scene.advice) == (UNSURE, "replace")
    scene.order(remedy, scene.error["data"]["payment_id"])
    assert scene.mined == [scene.signed[1]]
    scene.become(node, **lenient)
    assert scene.pay("B", **request) == scene.mined[1].hash


def test_margin_on_an_estimate_causes_no_refusal(scene):
    scene.base_fee = scene.tip = 1
    for fork, estimate, gas in (("osaka", 16_000_000, 2**24), ("glamsterdam", 20_000_000, 25_000_000)):
        scene.fork, scene.lies["eth_estimateGas"] = fork, lambda truth, estimate=estimate: hex(estimate)
        assert (scene.pay(fork, data="0x01"), scene.mined[-1].transaction.gas) == (scene.signed[-1].hash, gas)


def test_named_gas_passes_a_call_that_depends_on_an_unmined_one(scene):
    scene.contracts = (FRIEND,)
    for key, early in ("A", refusing("execution reverted")), ("B", lambda truth: hex(100_000)):
        scene.lies["eth_estimateGas"] = lambda truth, lie=early: lie(truth) if FRIEND in str(truth.args) else truth()
        assert scene.pay(key, data="0x12345678", gas=hex(90_000)) == scene.mined[-1].hash


@pytest.mark.parametrize("node", NODES)
def test_proposed_tip_is_one_that_the_node_takes(scene, node):
    scene.become(node)
    assert (scene.pay(), scene.mined[0].prices[1]) == (scene.mined[0].hash, max(scene.tip, 1))
    scene.become(node, proposes_from_the_past=True, least_tip=1)
    for key, lie in ("A", refusing("method not found")), ("B", lambda truth: "0x0"):
        scene.lies["eth_maxPriorityFeePerGas"] = lie
        assert scene.pay(key) == scene.mined[-1].hash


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
        assert "chain id in decimal" in answer.content.decode(), end
