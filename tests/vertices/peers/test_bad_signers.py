"""Tests of signers that refuse, are silent or don't finish: the initiator signs with others, or names them."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from tests.vertices.outside import until
from tests.vertices.peers.companies import Companies
from tests.vertices.peers.conftest import Wallets
from tests.vertices.peers.wallets import Wallet, digest_of, outcomes

pytestmark = pytest.mark.long


DOWN = """UPDATE peers_activity SET silent_since = now() - interval '1 hour', last_contact = NULL
            FROM peers_peer WHERE id = peer_id AND name = %s"""


@contextmanager
def misbehaving(cluster: Companies, wallet: Wallet, name: str, fault: str) -> Iterator[None]:
    """Let a vertex be a bad signer. After the block, wait until it signs again."""
    if fault == "refuses":
        wallet.set_policy(name, callers="")
        yield
        wallet.set_policy(name)
    else:
        with {"is stopped": cluster.stopped, "is silent": cluster.frozen, "never finishes": cluster.stalled}[fault](
            name
        ):
            yield
    others = [each for each in wallet.parties if each not in ("a", name)]
    until(lambda: wallet.ask(wallet.body(signers=[name, *others[1:]])).status, 200)


@pytest.mark.parametrize("fault", ["refuses", "is stopped", "is silent", "never finishes"])
def test_bad_signer_is_replaced_and_then_chosen_last(cluster: Companies, wallet: Wallet, fault: str) -> None:
    first, second = wallet.body(), wallet.body()
    with misbehaving(cluster, wallet, "b", fault):
        wallet.sign(first)
        wallet.sign(second)
    assert (wallet.attempts(first), wallet.attempts(second)) == (["b", "c"], ["c"])
    assert len({event["data"]["operation"] for event in wallet.events("a", "sign.requested", first)}) == 1
    assert len(set(wallet.rooms(first))) == 2


@pytest.mark.parametrize(
    ("bad", "fault"),
    [("b", "refuses"), ("c", "refuses"), ("d", "refuses"), ("b", "never finishes"), ("c", "is silent")],
)
def test_three_of_four_sign_without_one_bad_peer(cluster: Companies, wallets: Wallets, bad: str, fault: str) -> None:
    wallet, good = wallets("abcd", 3), "bcd".replace(bad, "")
    last = "UPDATE peers_activity SET failed_at = now() FROM peers_peer WHERE id = peer_id AND name = %s"
    cluster.sql("a", last, good[-1])  # so the first attempt has the bad peer
    first, second = wallet.body(), wallet.body()
    with misbehaving(cluster, wallet, bad, fault):
        wallet.sign(first)
        wallet.sign(second)
    attempts = wallet.attempts(first)
    assert (bad in attempts[0], attempts[-1]) == (True, good)
    assert len(attempts) <= 3
    assert wallet.attempts(second) == [good]


def test_error_names_each_peer_and_what_it_did(cluster: Companies, wallets: Wallets) -> None:
    wallet = wallets("abcd", 2)
    wallet.set_policy("b", callers="")
    with cluster.stopped("c"), cluster.frozen("d"):
        cluster.sql("a", DOWN, "d")
        error = wallet.refusal(body := wallet.body())
    assert (error["err_type"], error["err_code"]) == ("policy_validation_failed", "peer_unavailable")
    assert error["peers"] == [
        {"name": "b", "outcome": "refused", "err_type": "policy_validation_failed"},
        {"name": "c", "outcome": "refused", "err_type": "vertex_stopped"},
        {"name": "d", "outcome": "silent"},
    ]
    for fact in ("2 parties must sign", "b refused", "c refused (vertex_stopped)", "d did not respond"):
        assert fact in error["err_msg"]
    cluster.until_reachable(wallet, "d")
    assert wallet.released(body) == ""


def test_needed_peer_that_is_silent_for_a_while_still_signs(cluster: Companies, wallet: Wallet) -> None:
    unanswered = "SELECT count(*) FROM peers_activity WHERE silent_since > last_contact AND silent_since > %s"
    wallet.sign(wallet.body(signers=["b"]))
    [(begun,)] = cluster.sql("a", "SELECT now()")
    with ThreadPoolExecutor(1) as pool:
        with cluster.frozen("b"):
            signing = pool.submit(wallet.sign, wallet.body(signers=["b"]))
            until(lambda: signing.done() or cluster.sql("a", unanswered, begun) == [(1,)], True)
        signing.result()


def test_error_without_a_policys_refusal_is_executor_result(cluster: Companies, wallet: Wallet) -> None:
    with cluster.stopped("b"):
        error = wallet.refusal(wallet.body(signers=["b"]))
    assert (error["err_type"], outcomes(error)) == ("executor_result", {"b": "refused", "c": "not_asked"})


def test_error_after_a_release_is_may_be_signed_and_the_repetition_counts_once(
    cluster: Companies, wallet: Wallet
) -> None:
    wallet.set_rule("a", "rate", calls=1, seconds=31_622_400)
    wallet.set_policy("c", callers="")
    with cluster.stalled("b"):
        error = wallet.refusal(body := wallet.body())
        assert wallet.released(body) == "a"
    assert (error["err_type"], error["digests"]) == ("may_be_signed", [digest_of(body)])
    assert outcomes(error) == {"b": "failed", "c": "refused"}, "the last attempt has failed before its release"
    assert wallet.refusal(wallet.body())["err_type"] == "policy_validation_failed", "the release has counted"
    wallet.sign(body)
