"""Tests of payments whose peers withhold their last message, or whose vertex is killed. The chain is the judge.

tests/drill/test_paid_once.py kills each process at each step.
"""

from typing import Any

import pytest

from cluster.peers import call
from tests.ethereum.chain import keccak256
from tests.ethereum.payer import AMOUNT, LAST_ROUND, STEPS, Payer, pay_across_a_kill
from tests.vertices.outside import until
from transactions.ethereum import Unsigned


def withhold(payer: Payer) -> dict[str, Any]:
    """Let a release its signature share and get none of a peer. Return the error of that call."""
    payer.cluster.relay_proxy.withheld = LAST_ROUND
    return payer.fail("may_be_signed", "may be signed")


def message_of(payer: Payer) -> bytes:
    [(message,)] = payer.cluster.sql("a", "SELECT message FROM wallets_payment WHERE sender = %s", payer.sender)
    return bytes(message)


def signed_by_peers(payer: Payer) -> str:
    """Return the payment's transaction with a signature that a has never seen.

    An honest peer doesn't keep the signature that it assembles, so b signs the same bytes with c.
    """
    share, message = payer.account.shares["b"], message_of(payer)
    [(path,)] = payer.cluster.sql("a", "SELECT path FROM wallets_account WHERE address = %s", payer.sender)
    body = {"key_id": share.key_id, "msg": message.hex(), "hash_algo": "keccak256", "derivation_path": path}
    made = call(share.vertex, "POST /ecdsa/sign", body | {"signers": ["c"]}, token=share.api_key)
    return "0x" + Unsigned.decode(message).signed(int(made["r"], 16), int(made["s"], 16), made["v"]).hex()


def test_payment_with_a_withheld_last_message_keeps_its_bytes_and_counts_once(payer: Payer) -> None:
    payer.limit(max_per_day=AMOUNT * 3 // 2)
    [digest] = withhold(payer)["digests"]
    payer.chain.call("anvil_setNextBlockBaseFeePerGas", "0x1")  # a new transaction would have other fees
    payer.chain.call("evm_mine")
    payer.heal()
    payer.pay()
    assert payer.verdict() == (1, 1)
    assert keccak256(message_of(payer)).hex() == digest


def test_signature_that_a_withholding_peer_sends_is_the_payment(payer: Payer) -> None:
    withhold(payer)
    theirs = payer.chain.call("eth_sendRawTransaction", signed_by_peers(payer))
    payer.chain.call("anvil_mine", "0x5")
    assert payer.pay() == theirs
    assert payer.verdict() == (1, 1)


def test_nonce_that_can_never_be_signed_is_filled_for_a_later_payment(payer: Payer) -> None:
    withhold(payer)
    payer.limit("bc", max_amount=AMOUNT // 2)
    until(lambda: payer.fail("may_be_signed")["err_msg"].count("policy_validation_failed") > 0, True)
    payer.heal()
    later = payer.other()
    mined = payer.chain.receipt(later.pay())
    assert (payer.verdict(), later.verdict()) == ((0, 2), (1, 2))
    blocks = (hex(int(mined["blockNumber"], 16) - back) for back in (1, 0))
    listed = [
        each for block in blocks for each in payer.chain.call("eth_getBlockByNumber", block, True)["transactions"]
    ]
    [filler] = [each for each in listed if (each["from"], each["nonce"]) == (payer.sender.lower(), "0x0")]
    assert (filler["to"], filler["value"], filler["input"]) == (payer.sender.lower(), "0x0", "0x")


KILLS = [*((step, "web") for step in STEPS), ("after the release", "worker"), ("while signing", "listen")]


@pytest.mark.parametrize(("step", "process"), KILLS)
def test_payment_is_made_once_across_a_kill(payer: Payer, step: str, process: str) -> None:
    payer.chain.receipt(pay_across_a_kill(payer, step, (process,)))
    assert payer.verdict() == (1, 1)
