"""Tests of the PSBTs and Solana messages that the rule `transfers` passes and refuses, and of what they count."""

from collections.abc import Callable
from datetime import UTC, datetime

import pytest
from solders.hash import Hash

from keys.chains.table import account_address
from keys.models import CountedRequest, RuleCount
from keys.policies.builtin import KINDS
from keys.policies.claims import Approval
from keys.policies.request import GuardedCall
from tests.api import Api
from tests.keys.policed import Fields, bind, rule
from tests.keys.policies import messages as ethereum
from tests.keys.policies.chains import BTC, SOL, SPL, key_of, message, psbt, stored_key
from tests.keys.policies.daily_limits import in_one_batch, only_at_the_release, totals
from tests.transactions.bitcoin import samples as bitcoin
from tests.transactions.solana.samples import (
    ALICE,
    BOB,
    MINT,
    NONCE,
    PROGRAM,
    SIGNER,
    TOKEN,
    TOKEN_2022,
    advance_nonce,
    call,
    close_account,
    create_nonce,
    create_token_account,
    memo,
    revoke,
    token_transfer,
    transfer,
    transfer_with_fee,
    unit_limit,
    unit_price,
    withdraw_nonce,
)
from transactions.solana import token_account
from transactions.solana.programs import MEMO, SYSTEM, WRAPPED_SOL

RULE, NOW = KINDS["transfers"], datetime(2030, 1, 1, tzinfo=UTC)
MOST = {"max_amount": "50000"}
BASE: Fields = {"assets": [BTC | MOST, SOL | MOST, SPL | MOST], "recipients": [bitcoin.BOB, BOB]}
ETHEREUM: Fields = {"assets": [ethereum.COIN], "recipients": [ethereum.FRIEND], "texts": "any"}
ONLY_BTC: Fields = {"assets": [BTC], "recipients": [bitcoin.BOB], "texts": "any"}
ONLY_SPL: Fields = {"assets": [SPL], "recipients": [BOB]}
WITH_RENT: Fields = {"assets": [SOL | {"max_fee": "3000000"}, SPL], "recipients": [BOB]}
MIXED: Fields = {"assets": [BTC, SPL, ethereum.COIN], "recipients": [bitcoin.BOB, BOB, ethereum.FRIEND]}
OWN, CHILD, PATH = {"own_accounts": True}, account_address(key_of("ed25519"), [7]), {"recipient_path": [7]}
PAY, TEXT = transfer(BOB, 5), {"msg": b"Sign in to example.com"}
WRAPPED: Fields = ONLY_SPL | {"assets": [SOL, SPL, SPL | MOST | {"contract": WRAPPED_SOL[TOKEN], "decimals": 9}]}
UNWRAP, (CREATE, INITIALIZE) = close_account(mint=WRAPPED_SOL[TOKEN]), create_nonce()
FOR_A_PROGRAM = call(SYSTEM, CREATE.data[:-1] + b"\1", SIGNER, NONCE)
READABLE, CODE = ETHEREUM | {"texts": "readable"}, b"Log in to Example, code 48151623"
JOINED = "Welcome \U0001f469\u200d\U0001f4bb"


def calls(program: str = PROGRAM, selector: str = "0x0102") -> Fields:
    return {"calls": [{"chain": "solana", "contract": program, "selector": selector}]}


# The key's scheme, what differs from `BASE`, the request, and a part of the refusal or None.
CASES: dict[str, tuple[str, Fields, Fields, str | None]] = {
    "PSBT at both limits, with more change": ("ecdsa", {}, psbt(50_000, change=10**9), None),
    "PSBT of a taproot key": ("bip340", {}, psbt(50_000, taproot=True), None),
    "PSBT with only change": ("ecdsa", ONLY_BTC | OWN | {"recipients": []}, psbt(inputs=3), None),
    "PSBT above the fee": ("ecdsa", {}, psbt(5, fee=1001), "0.00001001 BTC, which is above `max_fee`"),
    "PSBT whose outputs add up": ("ecdsa", {}, psbt(25_000, 25_001), "0.00050001 BTC, which is above `max_amount`"),
    "PSBT to a stranger": ("ecdsa", OWN, psbt(5, to=bitcoin.CAROL), f"{bitcoin.CAROL} is not in `recipients`"),
    "PSBT of nothing to a stranger": ("ecdsa", {}, psbt(0, to=bitcoin.CAROL), "is not in `recipients`"),
    "PSBT of the other scheme": ("ecdsa", {}, psbt(5, taproot=True), "input"),
    "PSBT under a rule for Ethereum": ("ecdsa", ETHEREUM, psbt(fee=0), "lists no Bitcoin"),
    "bare BIP340 message": ("bip340", {}, {"msg": bytes(32)}, "as a PSBT"),
    "bare sighash": ("ecdsa", ONLY_BTC, {"msg": bytes(32), "hash_algo": "none"}, "sent as a PSBT"),
    "Ethereum text under a rule for Bitcoin": ("ecdsa", ONLY_BTC, ethereum.text(b"Hello"), "lists no Ethereum"),
    "ether under a rule for all": ("ecdsa", MIXED, ethereum.sent(value=5), None),
    "SOL at the limit": ("ed25519", {}, message(transfer(BOB, 50_000), memo("Invoice 7")), None),
    "SOL that adds up": ("ed25519", {}, message(PAY, transfer(BOB, 49_996)), "0.000050001 SOL, which is above"),
    "SOL to a stranger": ("ed25519", {}, message(transfer(ALICE, 5)), f"{ALICE} is not in `recipients`"),
    "SOL to a token account": ("ed25519", {}, message(transfer(token_account(BOB, MINT, TOKEN), 5)), "`recipients`"),
    "SOL to the key's child": ("ed25519", OWN, message(transfer(CHILD, 5)) | PATH, None),
    "SOL to the child without its path": ("ed25519", OWN, message(transfer(CHILD, 5)), "`recipient_path`"),
    "SOL to the child without own_accounts": ("ed25519", {}, message(transfer(CHILD, 5)) | PATH, "`recipients`"),
    "SOL that is not listed": ("ed25519", ONLY_SPL, message(PAY, payer=ALICE), "pays in the coin of Solana"),
    "price of units at the fee": ("ed25519", {}, message(unit_limit(5000), unit_price(10**6), PAY), None),
    "price of units above the fee": ("ed25519", {}, message(unit_limit(5001), unit_price(10**6), PAY), "`max_fee`"),
    "v1 at the fee": ("ed25519", {}, message(PAY, priority_fee=5000), None),
    "v1 above the fee": ("ed25519", {}, message(PAY, priority_fee=5001), "0.000010001 SOL, which is above `max_fee`"),
    "recipient from a lookup table": ("ed25519", {}, message(PAY, table=[BOB]), "lookup table"),
    "durable nonce": ("ed25519", {}, message(advance_nonce(), PAY), "never expires"),
    "allowed durable nonce": ("ed25519", {"durable_nonces": True}, message(advance_nonce(), PAY), None),
    "durable nonce as a call": ("ed25519", calls("1" * 32, "0x04"), message(advance_nonce(), PAY), "never expires"),
    "token to a recipient": ("ed25519", {}, message(token_transfer(BOB, 50_000)), None),
    "token of Token-2022": ("ed25519", {}, message(token_transfer(BOB, 5, program=TOKEN_2022)), None),
    "token above the limit": ("ed25519", {}, message(token_transfer(BOB, 50_001)), "above `max_amount`"),
    "token to a stranger": ("ed25519", {}, message(token_transfer(ALICE, 5)), "nor the associated account"),
    "token to the key's child": ("ed25519", OWN, message(token_transfer(CHILD, 5)) | PATH, None),
    "token to a listed token account": (
        "ed25519",
        WITH_RENT | {"recipients": [token_account(ALICE, MINT, TOKEN)]},
        message(create_token_account(ALICE), token_transfer(ALICE, 5)),
        None,
    ),
    "token to a new account": ("ed25519", WITH_RENT, message(create_token_account(BOB), token_transfer(BOB, 5)), None),
    "token to a stranger's new account": (
        "ed25519",
        WITH_RENT,
        message(create_token_account(ALICE), token_transfer(ALICE, 5)),
        f"{ALICE} is not in `recipients`",
    ),
    "rent for a stranger": ("ed25519", WITH_RENT, message(create_token_account(ALICE)), "is not in `recipients`"),
    "rent above the fee": ("ed25519", {}, message(create_token_account(BOB)), "above `max_fee`"),
    "token whose fee another pays": ("ed25519", ONLY_SPL, message(token_transfer(BOB, 5), payer=ALICE), None),
    "token without SOL for its fee": ("ed25519", ONLY_SPL, message(token_transfer(BOB, 5)), "fee is paid in the coin"),
    "unlisted token as a call": (
        "ed25519",
        calls(TOKEN, "0x0c"),
        message(token_transfer(BOB, 5, mint=NONCE)),
        f"the token {NONCE} of Solana, which is not in `assets`",
    ),
    "named instruction": ("ed25519", calls(), message(call(PROGRAM, b"\1\2\3", ALICE)), None),
    "shorter instruction": ("ed25519", calls(), message(call(PROGRAM, b"\1")), "is not in `calls`"),
    "instruction of another program": ("ed25519", calls(NONCE), message(call(PROGRAM, b"\1\2")), "is not in `calls`"),
    "named instruction with the signer": ("ed25519", calls(), message(call(PROGRAM, b"\1\2", SIGNER)), "could bypass"),
    "token with its fee": ("ed25519", {}, message(transfer_with_fee(BOB, 500, 5)), None),
    "token with its fee above the limit": ("ed25519", {}, message(transfer_with_fee(BOB, 50_001, 5)), "`max_amount`"),
    "token with its fee to a stranger": ("ed25519", {}, message(transfer_with_fee(ALICE, 500, 5)), "`recipients`"),
    "revoking and closing": ("ed25519", {}, message(revoke(), close_account(), UNWRAP), None),
    "closing to a recipient": ("ed25519", {}, message(close_account(BOB)), "could bypass"),
    "closing to a lookup table": ("ed25519", {}, message(close_account(BOB), table=[BOB]), "could bypass"),
    "revoking at another program": ("ed25519", {}, message(revoke(program=PROGRAM)), "could bypass"),
    "closing limited wrapped SOL": ("ed25519", WRAPPED, message(UNWRAP), "limits on wrapped SOL"),
    "closing beside limited wrapped SOL": ("ed25519", WRAPPED, message(close_account()), None),
    "new nonce account": ("ed25519", WITH_RENT, message(CREATE, INITIALIZE), None),
    "nonce account above the fee": ("ed25519", WITH_RENT, message(*create_nonce(3_000_000)), "above `max_fee`"),
    "nonce account of a recipient": ("ed25519", WITH_RENT, message(*create_nonce(authority=BOB)), "could bypass"),
    "the signer as a nonce account": ("ed25519", WITH_RENT, message(*create_nonce(nonce=SIGNER)), "could bypass"),
    "nonce account that is set up later": ("ed25519", WITH_RENT, message(CREATE, PAY, INITIALIZE), "could bypass"),
    "another account is set up": ("ed25519", WITH_RENT, message(CREATE, create_nonce(nonce=BOB)[1]), "could bypass"),
    "account of a program": ("ed25519", WITH_RENT, message(FOR_A_PROGRAM, INITIALIZE), "could bypass"),
    "deposit back to the signer": ("ed25519", {}, message(withdraw_nonce()), None),
    "deposit to a recipient": ("ed25519", {}, message(withdraw_nonce(BOB)), "could bypass"),
    "joined emoji in a text": ("ed25519", {"texts": "readable"}, {"msg": JOINED.encode()}, None),
    "joined emoji in a memo": ("ed25519", {}, message(PAY, memo(JOINED)), None),
    "joined emoji on Ethereum": ("ecdsa", READABLE, ethereum.text(JOINED.encode()), None),
    "text of 32 bytes": ("ed25519", {}, {"msg": CODE}, "has exactly 32 bytes"),
    "text of 32 bytes on Ethereum": ("ecdsa", READABLE, ethereum.text(CODE), "has exactly 32 bytes"),
    "hidden character in a text": ("ed25519", {}, {"msg": "a\u200bb".encode()}, "U+200B ZERO WIDTH SPACE"),
    "hidden character in a memo": ("ed25519", {}, message(memo("a\u200bb")), "U+200B ZERO WIDTH SPACE"),
    "hidden character on Ethereum": ("ecdsa", READABLE, ethereum.text("a\u200bb".encode()), "SPACE, at position 2"),
    "text": ("ed25519", {"texts": "readable"}, TEXT, None),
    "text by default": ("ed25519", {}, TEXT, "`texts` is set to none"),
    "bytes although any text passes": ("ed25519", {"texts": "any"}, {"msg": bytes(32)}, "transaction"),
    "text under a rule for Ethereum": ("ed25519", ETHEREUM, TEXT, "lists no Solana"),
    "free memo under a rule for Ethereum": (
        "ed25519",
        ETHEREUM,
        message(call(MEMO, b"Hi", SIGNER, signers=[SIGNER]), payer=ALICE),
        "lists no Solana",
    ),
}


@pytest.mark.parametrize(("scheme", "changed", "fields", "fault"), CASES.values(), ids=CASES)
def test_message_passes_or_is_refused_by_name(scheme: str, changed: Fields, fields: Fields, fault: str | None) -> None:
    parameters = RULE.validated(BASE | changed)
    refusal = RULE.refusal(GuardedCall.from_fields(key_of(scheme), "sign", fields), parameters, NOW)
    assert (refusal, RULE.mistake(parameters)) == (None, None) if fault is None else fault in (refusal or "")


def test_other_chains_change_nothing_for_typed_data() -> None:
    parameters = RULE.validated({"assets": [BTC, SPL], "typed_data": [{"type": "SafeMessage"}]})
    fields = ethereum.typed({"name": ""}, {"number": 1}, SafeMessage="uint256 number")
    assert RULE.mistake(parameters) is None
    assert RULE.refusal(GuardedCall.from_fields(key_of("ecdsa"), "sign", fields), parameters, NOW) is None


APPROVED: dict[str, tuple[str, Fields, bool]] = {
    "PSBT at the threshold, beside fee and change": ("ecdsa", psbt(60, 40), False),
    "PSBT above it": ("ecdsa", psbt(60, 41), True),
    "SOL at the threshold, beside a fee": ("ed25519", message(transfer(BOB, 100), token_transfer(BOB, 100)), False),
    "SOL above it": ("ed25519", message(transfer(BOB, 101)), True),
    "token above it": ("ed25519", message(token_transfer(BOB, 101)), True),
}


@pytest.mark.parametrize(("scheme", "fields", "is_held"), APPROVED.values(), ids=APPROVED)
def test_operator_approves_above_the_threshold(scheme: str, fields: Fields, is_held: bool) -> None:
    parameters = RULE.validated({"assets": [each | {"approve_above": "100"} for each in (BTC, SOL, SPL)]})
    assert RULE.claims(GuardedCall.from_fields(key_of(scheme), "sign", fields), parameters) == [Approval()] * is_held


def spend(amount: int, fee: int = 100, coin: int = 0) -> Fields:
    """Return a PSBT that spends the coin with this number."""
    return psbt(amount, fee=fee, change=100_000 - amount - fee, seed=coin)


def sol(amount: int, block: int = 0) -> Fields:
    return message(transfer(BOB, amount), blockhash=Hash(bytes([block]) * 32))


# The requests, the positions of those that are refused, and the counts at the end. The limit is 20,000.
COUNTED: dict[str, dict[str, tuple[list[Fields], list[int], list[int]]]] = {
    "ecdsa": {
        "fees count": ([spend(10_000), spend(9801, coin=1), spend(9800, coin=2)], [1], [20_000]),
        "a fee bump counts once": ([spend(15_000), spend(15_000, 900), spend(15_000, 500)], [], [15_900]),
        "a bump's excess must fit": ([spend(19_500), spend(19_500, 501)], [1], [19_600]),
    },
    "ed25519": {
        "fees count": ([sol(5000), sol(5001, 1), sol(5000, 2)], [1], [20_000]),
        "a repetition counts once": ([sol(9000), sol(9000)], [], [14_000]),
        "one durable nonce merges nothing": (
            [message(advance_nonce(), transfer(BOB, n)) for n in (1, 2)],
            [],
            [10_003],
        ),
        "tokens and their fees": (
            [message(token_transfer(BOB, n)) for n in (19_000, 1001, 999)],
            [1],
            [10_000, 19_999],
        ),
    },
}


@pytest.mark.parametrize("way", [only_at_the_release, in_one_batch])
@pytest.mark.parametrize("scheme", COUNTED)
def test_payments_count_by_what_can_leave(alice: Api, scheme: str, way: Callable[..., list[bool]]) -> None:
    key, assets = stored_key(alice, scheme), [each | {"max_per_day": "20000"} for each in (BTC, SOL, SPL)]
    bind(key, rule("transfers", assets=assets, durable_nonces=True))
    for name, (requests, refused, counts) in COUNTED[scheme].items():
        passed = way(key, requests)
        assert ([index for index, each in enumerate(passed) if not each], totals()) == (refused, counts), name
        RuleCount.objects.all().delete()
        CountedRequest.objects.all().delete()
