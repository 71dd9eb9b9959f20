"""Tests of the parameters of a rule `transfers`: their stored form, their faults, and conflicts with other rules."""

import json
import re
from pathlib import Path

import pytest

from keys.models import Rule
from keys.policies.builtin import KINDS
from keys.policies.conflicts import conflict
from keys.policies.received_rules import why_unusable
from tests.api import Api
from tests.keys.policed import Fields, rule
from tests.keys.policies.messages import COIN, FRIEND, POOL, SAFE, TOKEN, TRANSFER, USDC
from tests.keys.policies.written import CHECKSUMMED, new_rule
from transactions.ethereum import PERMIT2
from vertex.errors import ApiError

RULE = KINDS["transfers"]
BOTH: Fields = {"assets": [COIN, TOKEN]}
CALL: Fields = {"chain": 1, "contract": POOL, "selector": "0x12345678"}
ORDER: Fields = {"chain": 1, "contract": POOL, "type": "Order"}
INVALID: dict[str, tuple[Fields, str]] = {
    "no assets": ({}, "assets: This field is required"),
    "asset as text": ({"assets": ["ETH"]}, "assets"),
    "coin twice": ({"assets": [COIN, COIN | {"max_amount": "1"}]}, "The coin of chain 1 is listed twice"),
    "token twice": ({"assets": [TOKEN, TOKEN | {"contract": USDC.lower()}]}, f"{USDC} of chain 1 is listed twice"),
    "coin without max_fee": ({"assets": [{"chain": 1}]}, "max_fee: It is required"),
    "token with max_fee": ({"assets": [TOKEN | {"max_fee": "1"}]}, "Fees are paid"),
    "token without decimals": ({"assets": [{"chain": 1, "contract": USDC}]}, "decimals: It is required"),
    "token without contract": ({"assets": [COIN | {"decimals": 6}]}, "add its `contract`"),
    "null as contract": ({"assets": [TOKEN | {"contract": None}]}, "contract"),
    "zero as contract": ({"assets": [TOKEN | {"contract": "0" * 40}]}, "leave it out"),
    "absurd decimals": ({"assets": [TOKEN | {"decimals": 10**6}]}, "36"),
    "amount as a number": ({"assets": [TOKEN | {"max_amount": 5}]}, "smallest unit"),
    "amount with a point": ({"assets": [TOKEN | {"max_per_day": "1.5"}]}, "smallest unit"),
    "null as a limit": ({"assets": [TOKEN | {"max_per_day": None}]}, "leave the parameter out"),
    "misspelt limit": ({"assets": [TOKEN | {"max_amout": "1"}]}, "Its name is `max_amount`"),
    "limit of the rule ethereum": ({"assets": [COIN | {"max_value_per_day": "1"}]}, "Its name is `max_per_day`"),
    "unknown limit": ({"assets": [TOKEN | {"ceiling": "1"}]}, "The fields are: chain, contract"),
    "recipients of one asset": ({"assets": [TOKEN | {"recipients": [FRIEND]}]}, "one level further out"),
    "limit beside the assets": (BOTH | {"max_fee": "1"}, "Send `max_fee` inside each item of `assets`"),
    "wrong checksum": (BOTH | {"recipients": [CHECKSUMMED.replace("aA", "Aa")]}, "checksum"),
    "short selector": (BOTH | {"calls": [CALL | {"selector": "0x1234"}]}, "4 bytes"),
    "limit of a call": (BOTH | {"calls": [CALL | {"max_amount": "1"}]}, "Unknown field"),
    "misspelt domain": (BOTH | {"typed_data": [ORDER | {"name": "Pool"}]}, "Its name is `domain`"),
    "short code hash": (BOTH | {"deploys": [POOL]}, "32 bytes"),
}
MISTAKEN: dict[str, tuple[Fields, str]] = {
    "empty assets": ({"assets": []}, "assets: An empty list"),
    "empty recipients": (BOTH | {"recipients": []}, "recipients: An empty list"),
    "own accounts among all recipients": (BOTH | {"own_accounts": True}, "any recipient is allowed"),
    "approval above the limit": ({"assets": [TOKEN | {"max_amount": "5", "approve_above": "5"}]}, "Lower `approve"),
    "call of a listed token": (BOTH | {"calls": [CALL | {"contract": USDC, "selector": TRANSFER}]}, "could bypass"),
    "call of Permit2": (BOTH | {"calls": [CALL | {"contract": PERMIT2}]}, "could bypass"),
    "typed data of a listed token": (BOTH | {"typed_data": [{"contract": USDC, "type": "Permit"}]}, "could bypass"),
    "unknown type of Permit2": (BOTH | {"typed_data": [ORDER | {"contract": PERMIT2}]}, "could bypass"),
    "SafeTx by name": (BOTH | {"typed_data": [{"contract": SAFE, "type": "SafeTx"}]}, "inner call"),
    "call without fees": (BOTH | {"calls": [CALL | {"chain": 10}]}, "no fees on chain 10"),
    "deployment without fees": ({"assets": [TOKEN], "deploys": ["00" * 32]}, "no transaction fees"),
}


@pytest.mark.parametrize("name", INVALID | MISTAKEN)
def test_new_rule_is_refused_with_its_fault(name: str) -> None:
    parameters, fault = (INVALID | MISTAKEN)[name]
    with pytest.raises(ApiError, match=re.escape(fault)):
        rule("transfers", **parameters)
    assert bool(why_unusable({"kind": "transfers", "parameters": parameters})) == (name in INVALID)


@pytest.mark.django_db
def test_rule_is_stored_in_one_form_that_other_parties_accept(admin: Api) -> None:
    typed = {"recipients": [CHECKSUMMED.lower()[2:]], "calls": [CALL | {"selector": "ABCDEF01"}]}
    coin = COIN | {"max_per_day": "9"}
    new_rule(admin, "transfers", assets=[coin, TOKEN | {"contract": USDC.lower(), "max_amount": "007"}], **typed)
    stored = Rule.objects.get().parameters
    assert stored == {
        "assets": [coin | {"decimals": 18}, TOKEN | {"max_amount": "7"}],
        "recipients": [CHECKSUMMED],
        "calls": [CALL | {"selector": "0xabcdef01"}],
        "own_accounts": False,
        "daily_limit_of": "key",
        "texts": "none",
    }
    assert RULE.validated(stored) == stored


def test_example_of_the_manual_is_a_valid_rule() -> None:
    manual = (Path(__file__).parents[3] / "docs/use/policies.md").read_text()
    [example] = re.findall(r'```json\n(\{"assets".*?)```', manual, re.DOTALL)
    parameters = RULE.validated(json.loads(example))
    assert (RULE.mistake(parameters), RULE.missing_limit(parameters)) == (None, None)


def transfers(*assets: Fields, texts: str = "none") -> tuple[str, Fields]:
    return "transfers", RULE.validated({"assets": list(assets), "texts": texts})


def prefix(digits: str) -> tuple[str, Fields]:
    return "message_prefix", {"prefixes": [digits]}


ETHEREUM, OTHER_COIN = ("ethereum", KINDS["ethereum"].validated({"chain_ids": [1]})), COIN | {"chain": 10}
TOGETHER: dict[str, tuple[list[tuple[str, Fields]], str | None]] = {
    "without keccak256": ([transfers(COIN), ("hash_algorithms", {"algorithms": ["sha256"]})], "need keccak256"),
    "two chains": ([transfers(COIN), transfers(OTHER_COIN)], "no chain satisfies"),
    "two chains and texts": ([transfers(COIN, texts="any"), transfers(OTHER_COIN, texts="readable")], None),
    "ethereum on the same chain": ([transfers(COIN), ETHEREUM], None),
    "ethereum on another chain": ([transfers(OTHER_COIN, texts="any"), ETHEREUM], "no chain satisfies"),
    "ethereum without fees": ([transfers(TOKEN), ETHEREUM], "no chain satisfies"),
    "prefix of type 1": ([transfers(COIN), prefix("01f8")], None),
    "prefix of type 4": ([transfers(COIN), prefix("04")], "no Ethereum message has"),
    "prefix of typed data": ([transfers(TOKEN), prefix("1901ab")], None),
    "prefix of transactions without fees": ([transfers(TOKEN), prefix("02")], "no Ethereum message has"),
    "prefix of forbidden texts": ([transfers(COIN), prefix("1945")], "no Ethereum message has"),
    "prefix of allowed texts": ([transfers(COIN, texts="readable"), prefix("1945")], None),
}


@pytest.mark.parametrize("name", TOGETHER)
def test_rules_conflict_only_if_no_message_passes(name: str) -> None:
    written, reason = TOGETHER[name]
    rules = [{"name": str(at), "kind": kind, "parameters": each} for at, (kind, each) in enumerate(written)]
    found = conflict(rules, "ecdsa")
    assert found is None if reason is None else reason in (found or "")
    assert "only ecdsa keys" in (conflict(rules, "ed25519") or "")
