"""Tests of the messages that the rule `transfers` passes and refuses, and of the amounts that it claims."""

from datetime import UTC, datetime

import pytest

from keys.models import KeyShare
from keys.policies.builtin import KINDS
from keys.policies.claims import Approval, Count
from keys.policies.request import GuardedCall
from tests.keys.policed import Fields
from tests.keys.policies.messages import (
    APPROVE,
    CHAIN_CODE,
    COIN,
    DAI,
    ETHER,
    FEE,
    FRIEND,
    POOL,
    PUBLIC_KEY,
    SAFE,
    THIEF,
    TOKEN,
    TRANSFER,
    TRANSFER_FROM,
    USDC,
    account,
    at,
    data_of,
    of_safe,
    permit,
    permit2,
    sent,
    text,
    tokens,
    typed,
)
from transactions.ethereum import PERMIT2, keccak256

RULE, NOW = KINDS["transfers"], datetime(2030, 1, 1, tzinfo=UTC)
MOST = 12_500 * 10**6
BASE: Fields = {
    "assets": [COIN | {"max_amount": str(ETHER)}, TOKEN | {"max_amount": str(MOST)}],
    "recipients": [FRIEND],
}
SWAP, CODE = "0x12345678", b"\x60\x00"
CODE_HASH = f"0x{keccak256(CODE).hex()}"
DEPLOYS, OWN, ANY_TEXT = {"deploys": [CODE_HASH]}, {"own_accounts": True}, {"texts": "any"}
ORDER = {"chain": 1, "contract": POOL, "domain": "Pool", "type": "Order"}
ORDERS = {"typed_data": [ORDER]}
EVADES = "could bypass"


def calls(contract: str = POOL, selector: str = SWAP) -> Fields:
    return {"calls": [{"chain": 1, "contract": contract, "selector": selector}]}


def named(name: str, **domain: object) -> Fields:
    return {"typed_data": [{"type": name, **domain}]}


def order(domain: Fields, name: str = "Order") -> Fields:
    return typed(domain, {"size": 1}, **{name: "uint256 size"})


def call_of(fields: Fields) -> GuardedCall:
    key = KeyShare(scheme="ecdsa", public_key=PUBLIC_KEY, chain_code=CHAIN_CODE)
    return GuardedCall.from_fields(key, "sign", fields)


WITNESS = named("PermitBatchWitnessTransferFrom", chain=1, contract=PERMIT2)
PASSING: dict[str, tuple[Fields, Fields]] = {
    "named function of a listed token": (calls(USDC, "0x40c10f19"), tokens(1, THIEF, "0x40c10f19")),
    "coins and fee at their limits": ({}, sent(value=ETHER)),
    "legacy transaction": ({}, sent(value=1, type=0)),
    "tokens at the limit": ({}, tokens(MOST)),
    "approval at the limit": ({}, tokens(MOST, selector=APPROVE)),
    "revocation for any spender": ({}, tokens(0, THIEF, APPROVE)),
    "revoking permit": ({}, permit(0, THIEF)),
    "permit without the chain's coin": ({"assets": [TOKEN]}, permit(MOST)),
    "permit2 whose sum is the limit": ({}, permit2((USDC, MOST - 1), (USDC, 1))),
    "named witness": (WITNESS, permit2((USDC, MOST), witness=True)),
    "nothing to the sender": ({}, sent(account(7)) | {"derivation_path": [7]}),
    "to the sender": (OWN, sent(account(10**6), 1) | {"derivation_path": [10**6]}),
    "to the key's own address": (OWN, tokens(1, account()) | {"derivation_path": [7]}),
    "to a derived account": (OWN, tokens(1, account(0, 9)) | {"recipient_path": [0, 9], "derivation_path": [7]}),
    "named call with value": (calls(), sent(POOL, ETHER, data_of(SWAP, 1))),
    "named call of an unlisted token": (calls(DAI, TRANSFER), tokens(10**30, THIEF, token=DAI)),
    "named deployment with value": (DEPLOYS, sent(None, ETHER, CODE)),
    "named typed data": (ORDERS, order(at(POOL, name="Pool"))),
    "named typed data without chain": (named("Order", domain="Pool"), order({"name": "Pool"})),
    "readable text": ({"texts": "readable"}, text(b"Sign in")),
    "32 bytes under any": (ANY_TEXT, text(bytes(32))),
    "tokens of a Safe without the chain's coin": ({"assets": [TOKEN]}, of_safe(USDC, 0, data_of(TRANSFER, FRIEND, 1))),
    "named call of a Safe": (calls(), of_safe(POOL, 1, data_of(SWAP))),
    "refund in tokens to a recipient": ({}, of_safe(gasPrice=1, gasToken=USDC, refundReceiver=FRIEND)),
}
REFUSED: dict[str, tuple[Fields, Fields, str]] = {
    "another hash": ({}, sent() | {"hash_algo": "sha256"}, "hash_algo must be keccak256"),
    "a bare digest": ({}, {"msg": bytes(32), "hash_algo": "none"}, "hash_algo must be keccak256"),
    "typed data without document": ({}, permit(1) | {"document": None}, "send the typed data"),
    "document of another message": ({}, permit(MOST + 1) | {"document": permit(1)["document"]}, "does not hash"),
    "no chain": ({}, sent(type=0, chain_id=None), "specifies no chain"),
    "another chain": ({}, sent(chain_id=10), "the coin of OP Mainnet (chain 10), which is not in `assets`"),
    "token on another chain": ({"assets": [TOKEN, COIN | {"chain": 10}]}, tokens(1, chain_id=10), "not in `assets`"),
    "no limit on fees": ({"assets": [TOKEN]}, tokens(1), "the fee is paid in the coin of Ethereum"),
    "no limit on a fee of 0": ({"assets": [TOKEN]}, tokens(1, fee=0), "the fee is paid in the coin of Ethereum"),
    "too many coins": ({}, sent(value=3 * ETHER // 2), "1.5 ETH, which is above `max_amount`, 1 ETH"),
    "too many tokens": ({}, tokens(MOST + 1), f"above `max_amount`, 12,500 of the token {USDC}"),
    "high fee": ({}, sent(fee=FEE + 1), "above `max_fee`, 0.001 ETH"),
    "high fee for blobs": ({}, sent(type=3, max_fee_per_blob_gas=1, blob_hashes=(b"\1" * 32,)), "above `max_fee`"),
    "high fee for nothing to the sender": ({}, sent(account(), fee=FEE + 1), "above `max_fee`"),
    "unknown chain": (
        {"assets": [COIN | {"chain": 777}]},
        sent(fee=ETHER, chain_id=777),
        "0.001 of the coin of chain 777",
    ),
    "coins to a stranger": ({}, sent(THIEF, 1), f"the recipient {THIEF} is not in `recipients`"),
    "nothing to a stranger": ({}, sent(THIEF), "not in `recipients`"),
    "tokens to a stranger": ({}, tokens(1, THIEF), "not in `recipients`"),
    "transferFrom to a stranger": ({}, sent(USDC, 0, data_of(TRANSFER_FROM, FRIEND, THIEF, 1)), THIEF),
    "approval for a stranger": ({}, tokens(1, THIEF, APPROVE), f"the spender {THIEF}"),
    "endless approval": ({}, tokens(2**256 - 1, selector=APPROVE), "is unlimited, which is above `max_amount`"),
    "endless permit2": ({}, permit2((USDC, 2**160 - 1)), "is unlimited, which is above `max_amount`"),
    "permit for a stranger": ({}, permit(1, THIEF), f"the spender {THIEF}"),
    "coins beside tokens": ({}, tokens(1, value=1), f"the recipient {USDC}"),
    "permit2 whose sum is too high": ({}, permit2((USDC, MOST), (USDC, 1)), "above `max_amount`"),
    "permit2 with an unlisted token": ({}, permit2((USDC, 1), (DAI, 1)), f"the token {DAI} is not in `assets`"),
    "named witness above the limit": (WITNESS, permit2((USDC, MOST + 1), witness=True), "above `max_amount`"),
    "unnamed witness": ({}, permit2((USDC, 1), witness=True), "not in `typed_data`"),
    "something to the sender": ({}, sent(account(), 1), "not in `recipients`"),
    "data to the sender": ({}, sent(account(), 0, b"\1"), "not in `calls`"),
    "own account without the parameter": ({}, sent(account(1), 1) | {"recipient_path": [1]}, "not in `recipients`"),
    "own account without its path": (OWN, sent(account(1), 1), "`recipient_path`"),
    "stranger with a path": (OWN, sent(THIEF, 1) | {"recipient_path": [1]}, "`recipient_path`"),
    "unnamed call": ({}, sent(FRIEND, 0, data_of(SWAP)), f"{SWAP} at {FRIEND} on Ethereum (chain 1) is not in `calls`"),
    "named call at another contract": (calls(), sent(FRIEND, 0, data_of(SWAP)), "not in `calls`"),
    "short selector": (calls(selector="0x12000000"), sent(POOL, 0, b"\x12"), "not in `calls`"),
    "named call with too much value": (calls(), sent(POOL, ETHER + 1, data_of(SWAP)), "above `max_amount`"),
    "coins to a named contract without the call": (calls(), sent(POOL, 1), "not in `recipients`"),
    "unlisted token": ({}, tokens(1, token=DAI), f"not in `calls`, and the token {DAI} is not in `assets`"),
    "revocation of an unlisted token": ({}, tokens(0, selector=APPROVE, token=DAI), "not in `calls`"),
    "unnamed deployment": ({}, sent(None, 0, CODE), f"add {CODE_HASH} to `deploys`"),
    "named deployment with too much value": (DEPLOYS, sent(None, ETHER + 1, CODE), "above `max_amount`"),
    "typed data of another domain": (ORDERS, order(at(POOL, name='"\n')), 'in the domain "\\"\\n", for'),
    "typed data without its chain": (ORDERS, order({"verifyingContract": POOL, "name": "Pool"}), "on any chain"),
    "typed data with an omitted field": (named("Order"), order({"name": "Pool"}), "not in `typed_data`"),
    "text under none": ({"texts": "none"}, text(b"Sign in"), "`texts` is set to none"),
    "text by default": ({}, text(b"Sign in"), "`texts` is set to none"),
    "32 bytes": ({"texts": "readable"}, text(b"a" * 32), "`texts` to any"),
    "32 bytes named as typed data": (named("eip191") | {"texts": "readable"}, text(bytes(32)), "`texts` to any"),
    "typed data named as a text": (ANY_TEXT, order({"name": "Pool"}, "eip191"), "not in `typed_data`"),
    "Safe pays a stranger": ({}, of_safe(THIEF, 1), "not in `recipients`"),
    "Safe pays unlisted coins": ({"assets": [TOKEN]}, of_safe(value=1), "not in `assets`"),
    "delegatecall": ({}, of_safe(operation=1), "delegatecall"),
    "high refund": ({}, of_safe(gasPrice=FEE), "above `max_fee`"),
    "refund in tokens to a stranger": ({}, of_safe(gasPrice=1, gasToken=USDC, refundReceiver=THIEF), THIEF),
    "refund in tokens to anybody": (OWN, of_safe(gasPrice=1, gasToken=USDC), "can be anybody"),
    "refund that lifts tokens above the limit": (
        {},
        of_safe(USDC, 0, data_of(TRANSFER, FRIEND, MOST), gasPrice=1, gasToken=USDC, refundReceiver=FRIEND),
        "above `max_amount`",
    ),
    "refund in an unlisted token": (calls(DAI, TRANSFER), of_safe(gasPrice=1, gasToken=DAI), "not in `assets`"),
    # Only a rule that another party has sent can name most of these.
    "named transfer of a listed token": (calls(USDC, TRANSFER), tokens(1, THIEF), "not in `recipients`"),
    "increaseAllowance": (calls(USDC, "0x39509351"), tokens(1, THIEF, "0x39509351"), EVADES),
    "unnamed function of a listed token": ({}, tokens(1, THIEF, "0x40c10f19"), "is not in `calls`"),
    "message of a Safe": (
        named("SafeMessage", chain=1, contract=SAFE),
        typed(at(SAFE), {"message": "0x00"}, SafeMessage="bytes message"),
        EVADES,
    ),
    "approve at Permit2": (calls(PERMIT2, "0x87517c45"), sent(PERMIT2, 0, data_of("0x87517c45")), EVADES),
    "unknown type of a listed token": (named("Order", chain=1, contract=USDC), order(at(USDC)), EVADES),
    "unknown type of Permit2": (named("Order", chain=1, contract=PERMIT2), order(at(PERMIT2)), EVADES),
    "permit without chain": (named("Permit", contract=USDC), permit(1, THIEF, {"verifyingContract": USDC}), EVADES),
    "old Safe": (named("SafeTx", contract=SAFE), of_safe(THIEF, 1, domain={"verifyingContract": SAFE}), EVADES),
    "Safe enables a module": (calls(SAFE, "0x610b5925"), of_safe(SAFE, 0, data_of("0x610b5925", THIEF)), EVADES),
}


@pytest.mark.parametrize("name", PASSING)
def test_message_passes(name: str) -> None:
    changed, fields = PASSING[name]
    parameters = RULE.validated(BASE | changed)
    assert RULE.mistake(parameters) is None
    assert RULE.refusal(call_of(fields), parameters, NOW) is None


@pytest.mark.parametrize("name", REFUSED)
def test_message_is_refused_with_its_fault(name: str) -> None:
    changed, fields, fault = REFUSED[name]
    assert fault in (RULE.refusal(call_of(fields), RULE.validated(BASE | changed), NOW) or "")


def test_any_recipient_and_amount_pass_if_the_rule_omits_them() -> None:
    assert RULE.refusal(call_of(tokens(2**256 - 1, THIEF)), RULE.validated({"assets": [COIN, TOKEN]}), NOW) is None


def test_key_without_an_account_signs_nothing() -> None:
    call = GuardedCall.from_fields(KeyShare(scheme="ecdsa"), "sign", sent(None, 0, CODE))
    assert "no Ethereum account" in (RULE.refusal(call, RULE.validated(BASE | DEPLOYS), NOW) or "")


def test_rule_judges_only_signatures_and_binds_them() -> None:
    call, parameters = GuardedCall(KeyShare(), "export", {}), RULE.validated(BASE)
    assert (RULE.refusal(call, parameters, NOW), RULE.claims(call, parameters)) == (None, [])
    assert RULE.binds_signatures(call, parameters)
    assert RULE.judges_content(parameters)


# For each message: the counted coins and tokens, and whether it needs an approval.
CLAIMS: dict[str, tuple[Fields, int, int, bool]] = {
    "coins at the threshold, beside a fee": (sent(value=100), 100 + FEE, 0, False),
    "coins above it": (sent(value=101), 101 + FEE, 0, True),
    "nothing to the sender": (sent(account()), FEE, 0, False),
    "tokens at the threshold": (tokens(100), FEE, 100, False),
    "approval above it": (tokens(101, selector=APPROVE), FEE, 101, True),
    "sum of a permit2": (permit2((USDC, 100), (USDC, 1)), 0, 101, True),
    "value of a call": (sent(POOL, 101, data_of(SWAP)), 101 + FEE, 0, True),
    "refund in coins": (of_safe(gasPrice=2), 500_000, 0, False),
    "refund in tokens": (of_safe(gasPrice=2, gasToken=USDC), 0, 500_000, True),
    "text": (text(b"Sign in"), 0, 0, False),
}


@pytest.mark.parametrize("name", CLAIMS)
def test_message_claims_its_amounts(name: str) -> None:
    fields, coins, counted_tokens, needs_approval = CLAIMS[name]
    assets = [each | {"max_per_day": str(limit), "approve_above": "100"} for each, limit in ((COIN, 1), (TOKEN, 2))]
    claims = RULE.claims(call_of(fields), RULE.validated({"assets": assets} | calls()))
    by_limit = {each.limit: each.amount for each in claims if isinstance(each, Count)}
    assert (by_limit.get(1, 0), by_limit.get(2, 0), Approval() in claims) == (coins, counted_tokens, needs_approval)
