"""Tests of limits while signers change. Each vertex counts a request when it releases its own signature share."""

import itertools
import time
from collections.abc import Callable

import pytest

from cluster.transfers import transfer
from tests.vertices.peers.companies import NAMES, Companies
from tests.vertices.peers.conftest import Wallets
from tests.vertices.peers.wallets import Body, Wallet, outcomes

pytestmark = pytest.mark.long

ETHER, DAY = 10**18, 86_400
LIMIT = {
    "chain_ids": [1],
    "max_fee": str(ETHER),
    "max_value_per_day": str(21 * ETHER // 10),
}  # two payments with their fees
ONCE = {"calls": 1, "seconds": 366 * DAY}
NONCES = itertools.count()


@pytest.fixture
def ether(wallets: Wallets, set_clocks: Callable[[str, float], None]) -> Wallet:
    """The 2-of-3 ECDSA key. No day ends during the test."""
    wallet = wallets(scheme="ecdsa")
    if -time.time() % DAY < 600:
        set_clocks(NAMES, 600)
    return wallet


def payment(wallet: Wallet, **fields: object) -> Body:
    """Return the request for a new payment of 1 ETH."""
    transaction = transfer(ETHER, nonce=next(NONCES))
    return wallet.body(msg=transaction.encode().hex(), hash_algo="keccak256", **fields)


def test_signers_that_take_turns_pay_at_most_the_limit_times_n_over_t(ether: Wallet) -> None:
    ether.set_rule("abc", "ethereum", **LIMIT)
    for at, peer in ("ab", "bc", "ca"):  # 3 ETH of at most 2.1 * 3 / 2
        ether.sign(payment(ether, signers=[peer]), at)
    for at in "abc":
        assert "would exceed the limit" in ether.refusal(payment(ether), at)["err_msg"]


def test_initiator_without_a_limit_gets_only_what_its_peers_allow(ether: Wallet) -> None:
    ether.set_rule("bc", "ethereum", **LIMIT)
    paid = [payment(ether) for _ in range(4)]  # of at most 2.1 * (3 - 1) / (2 - 1)
    for body in paid:
        ether.sign(body)
    assert [ether.released(body) for body in paid] == ["ab", "ab", "ac", "ac"]
    assert outcomes(ether.refusal(payment(ether))) == {"b": "refused", "c": "refused"}
    ether.sign(paid[0] | {"signers": ["b"]})
    assert outcomes(ether.refusal(paid[0] | {"signers": ["c"]}))["c"] == "refused", "c has not counted this payment"


def test_equal_request_counts_once_whichever_vertex_asks(wallet: Wallet) -> None:
    wallet.set_rule("abc", "rate", **ONCE)
    body = wallet.body()
    for at, peer in ("ab", "ab", "ac", "cb"):
        wallet.sign(body | {"signers": [peer]}, at)
    for other in (wallet.body(), body | {"derivation_path": [1]}):
        assert "would exceed the limit" in wallet.refusal(other)["err_msg"]


def test_attempt_that_fails_before_the_release_counts_nothing(cluster: Companies, wallets: Wallets) -> None:
    wallet = wallets("abcd", 3)
    wallet.set_rule("ab", "rate", **ONCE)
    with cluster.stopped("c"):
        for _ in range(2):
            assert outcomes(wallet.refusal(wallet.body(signers=["b", "c"])))["c"] == "refused"
    wallet.sign(wallet.body(signers=["b", "d"]))
    assert outcomes(wallet.refusal(wallet.body(signers=["b", "c"]), at="d"))["b"] == "refused"
