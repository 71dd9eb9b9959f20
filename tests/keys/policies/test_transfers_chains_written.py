"""Tests of rules `transfers` for Bitcoin and Solana: their stored form, their faults, conflicts, and the dry run."""

import re
from typing import Any

import pytest

from keys.chains.table import account_address
from keys.policies.admission import check_new_key
from keys.policies.builtin import KINDS
from keys.policies.conflicts import conflict
from keys.policies.received_rules import why_unusable
from tests.api import Api
from tests.keys.policed import Fields, bind, policy_of, rule
from tests.keys.policies.chains import BTC, SOL, SPL, message, psbt, stored_key
from tests.keys.policies.messages import COIN, FRIEND, TOKEN, USDC
from tests.keys.policies.test_ethereum_fields import evaluate
from tests.keys.policies.test_transfers_written import ETHEREUM, prefix, transfers
from tests.transactions.bitcoin import samples as bitcoin
from tests.transactions.solana import samples as solana
from vertex.errors import ApiError

RULE = KINDS["transfers"]
CALL: Fields = {"chain": "solana", "contract": solana.PROGRAM, "selector": "0x01"}
OF_TESTS = bitcoin.address(bitcoin.BOB_SCRIPT, "test")


def of(*assets: Fields, **more: Any) -> Fields:
    return {"assets": list(assets), **more}


INVALID: dict[str, tuple[Fields, str]] = {
    "btc as chain": (of(BTC | {"chain": "btc"}), 'Write "bitcoin"'),
    "network as chain": (of(SOL | {"chain": "solana-devnet"}), 'Write "solana". It stands for all of its networks'),
    "mainnet as chain": (of(BTC | {"chain": "mainnet"}), '"bitcoin", "solana" or the number'),
    "number in quotes as chain": (of(COIN | {"chain": "1"}), "without quotes"),
    "list as chain": (of(BTC | {"chain": []}), "whole number"),
    "BTC with a point": (of(BTC | {"max_amount": "0.5"}), '1 BTC is "100000000" satoshi'),
    "SOL with a point": (of(SOL | {"max_fee": 0.01}), '1 SOL is "1000000000" lamports'),
    "BTC without max_fee": (of({"chain": "bitcoin"}), "Give it in satoshi"),
    "BTC with Ethereum's decimals": (of(BTC | {"decimals": 18}), "BTC has 8"),
    "token on Bitcoin": (of(TOKEN | {"chain": "bitcoin"}), "Bitcoin has no tokens"),
    "Ethereum's token on Solana": (of(SPL | {"contract": USDC}), "address of Ethereum, but `chain` is Solana"),
    "mint on Ethereum": (of(SPL | {"chain": 1}), "address of Solana, but `chain` is Ethereum"),
    "System program as mint": (of(SPL | {"contract": "1" * 32}), "leave it out"),
    "mint by that name": (of({"chain": "solana", "mint": solana.MINT}), "Its name is `contract`"),
    "mistyped recipient": (of(BTC, recipients=[bitcoin.BOB[:-1]]), "wrong checksum"),
    "call on Bitcoin": (of(BTC, calls=[CALL | {"chain": "bitcoin"}]), "Bitcoin has no calls"),
    "Ethereum's contract as program": (of(SOL, calls=[CALL | {"contract": USDC}]), "address of Ethereum"),
    "empty selector": (of(SOL, calls=[CALL | {"selector": "0x"}]), "1 to 8 bytes"),
    "long selector": (of(SOL, calls=[CALL | {"selector": "01" * 9}]), "1 to 8 bytes"),
    "durable_nonces in quotes": (of(SOL, durable_nonces="true"), "true or false"),
}
MISTAKEN: dict[str, tuple[Fields, str]] = {
    "recipient of another network": (of(BTC, recipients=[OF_TESTS]), "different Bitcoin network"),
    "recipient without an asset": (of(COIN, recipients=[FRIEND, solana.BOB]), "lists no Solana"),
    "Ethereum's recipient for BTC": (of(BTC, recipients=[FRIEND]), "lists no Ethereum"),
    "asset without a recipient": (of(COIN, BTC, recipients=[FRIEND]), "no Bitcoin recipient"),
    "durable nonces without Solana": (of(BTC, durable_nonces=True), "only applies to Solana"),
    "call without Solana": (of(COIN, calls=[CALL]), "Add SOL"),
    "call of a mint": (of(SPL, calls=[CALL | {"contract": solana.MINT}]), "mint, not a program"),
    "token's transfer as a call": (of(SOL, calls=[CALL | {"contract": solana.TOKEN, "selector": "0c"}]), "List the"),
}


@pytest.mark.parametrize("name", INVALID | MISTAKEN)
def test_new_rule_is_refused_with_its_fault(name: str) -> None:
    parameters, fault = (INVALID | MISTAKEN)[name]
    with pytest.raises(ApiError, match=re.escape(fault)):
        rule("transfers", **parameters)
    assert bool(why_unusable({"kind": "transfers", "parameters": parameters})) == (name in INVALID)


def test_rule_for_all_chains_has_one_stored_form() -> None:
    call = {"chain": 1, "contract": FRIEND, "selector": "0x12345678"}
    typed = {"recipients": [f" {bitcoin.BOB.upper()}", solana.BOB], "calls": [CALL | {"selector": "AB"}, call]}
    stored = RULE.validated(of(BTC, SOL, SPL, COIN, durable_nonces=False, **typed))
    assert stored == {
        "assets": [BTC | {"decimals": 8}, SOL | {"decimals": 9}, SPL, COIN | {"decimals": 18}],
        "recipients": [bitcoin.BOB, solana.BOB],
        "calls": [CALL | {"selector": "0xab"}, call],
        "own_accounts": False,
        "daily_limit_of": "key",
        "texts": "none",
    }
    assert (RULE.validated(stored), RULE.mistake(stored)) == (stored, None)


def test_recipient_must_be_of_the_vertexs_network(settings: Any) -> None:
    settings.VERTEX_BITCOIN_NETWORK = "signet"
    mistakes = [RULE.mistake(RULE.validated(of(BTC, recipients=[each]))) for each in (OF_TESTS, bitcoin.BOB)]
    assert [each and "uses signet" in each for each in mistakes] == [None, True]


def hashes(*algorithms: str) -> tuple[str, Fields]:
    return "hash_algorithms", {"algorithms": list(algorithms)}


# The rules, the schemes that can sign under them, and a part of the reason for one of the others.
TOGETHER: dict[str, tuple[list[tuple[str, Fields]], str, str]] = {
    "Bitcoin": ([transfers(BTC)], "ecdsa bip340", "ed25519 keys sign for Solana"),
    "Solana": ([transfers(SPL)], "ed25519", "ecdsa keys sign for Ethereum and Bitcoin"),
    "Ethereum": ([transfers(COIN, texts="any")], "ecdsa", "only ecdsa keys"),
    "all and one": ([transfers(COIN, BTC, SOL), transfers(SOL)], "ed25519", "bip340 keys sign for Bitcoin"),
    "texts of two families": ([transfers(BTC, texts="any"), transfers(COIN, texts="any")], "", "no chain satisfies"),
    "Bitcoin and the rule ethereum": ([transfers(BTC), ETHEREUM], "", "no chain satisfies"),
    "Bitcoin with keccak256": ([transfers(BTC), hashes("keccak256")], "bip340", "need sha256d"),
    "both with sha256d": ([transfers(COIN, BTC), hashes("sha256d")], "ecdsa bip340", "sign for Solana"),
    "Bitcoin with a prefix": ([transfers(BTC), prefix("02")], "", "PSBT has no message prefix"),
    "both with a prefix": ([transfers(COIN, BTC), prefix("02")], "ecdsa", "PSBT has no message prefix"),
    "Solana with a version": ([transfers(SOL), prefix("80"), hashes("none")], "ed25519", "sign for Bitcoin"),
    "Solana with no beginning": ([transfers(SOL), prefix("ff")], "", "no Solana transaction"),
}


@pytest.mark.parametrize(("written", "signing", "reason"), TOGETHER.values(), ids=TOGETHER)
def test_scheme_conflicts_only_if_none_of_its_messages_passes(written: list[Any], signing: str, reason: str) -> None:
    rules = [{"name": str(at), "kind": kind, "parameters": each} for at, (kind, each) in enumerate(written)]
    found = {scheme: conflict(rules, scheme) for scheme in ("ecdsa", "bip340", "ed25519")}
    assert [scheme for scheme, why in found.items() if why is None] == signing.split()
    assert any(reason in (why or "") for why in found.values())
    assert (conflict(rules, None) is None) == bool(signing)


def test_default_policy_for_solana_admits_only_ed25519_keys(alice: Api) -> None:
    assert alice.user is not None
    alice.user.default_policy = policy_of(rule("transfers", assets=[SOL]))
    check_new_key(alice.user, "ed25519")
    with pytest.raises(ApiError, match="new key could never sign"):
        check_new_key(alice.user, "ecdsa")


def test_dry_run_reads_a_psbt(alice: Api) -> None:
    key = stored_key(alice, "ecdsa")
    bind(key, rule("transfers", assets=[BTC | {"max_per_day": "60000"}], recipients=[bitcoin.BOB]))
    answer = evaluate(alice, key, psbt(50_000))
    assert answer["effects"] == [
        {"kind": "transfer", "chain": "bitcoin", "amount": "50000", "to": bitcoin.BOB},
        {"kind": "fee", "chain": "bitcoin", "amount": "1000"},
    ]
    assert (answer["passes"], "0.0005 BTC" in answer["sentence"]) == (True, True)
    assert "limit of 0.0006 BTC a day" in evaluate(alice, key, psbt(59_001))["verdicts"][0]["reason"]
    foreign = evaluate(alice, key, psbt(5, taproot=True))
    assert (foreign["passes"], foreign["unreadable"]) == (False, foreign["verdicts"][0]["reason"])
    for request, fault in (
        ({"psbt": "00"}, "psbt: It must be a PSBT"),
        (psbt(5) | {"msg": "00"}, "The PSBT determines"),
    ):
        assert fault in evaluate(alice, key, request)["err_msg"]


def test_dry_run_of_a_psbt_ignores_fields_as_its_route_does(alice: Api) -> None:
    key = stored_key(alice, "ecdsa")
    bind(key, rule("operator_approval"))
    assert "operator must approve" in evaluate(alice, key, psbt(5) | {"payment": "invoice 7"})["verdicts"][0]["reason"]


def test_dry_run_reads_solana_messages(alice: Api) -> None:
    key = stored_key(alice, "ed25519")
    bind(key, rule("transfers", assets=[SOL], recipients=[], own_accounts=True))
    payment = message(solana.transfer(account_address(key, [7]), 10**9))
    answer = evaluate(alice, key, payment | {"recipient_path": [7]})
    assert [each["amount"] for each in answer["effects"]] == ["1000000000", "5000"]
    assert (answer["passes"], "1 SOL" in answer["sentence"]) == (True, True)
    assert evaluate(alice, key, payment)["passes"] is False
    assert evaluate(alice, key, {"msg": b"Hello"})["effects"] == [{"kind": "text", "chain": "solana"}]
    hidden = message(solana.transfer(solana.BOB, 5), table=[solana.BOB])
    assert "lookup table" in evaluate(alice, key, hidden)["unreadable"]
