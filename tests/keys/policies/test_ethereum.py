"""Tests of the parser for unsigned Ethereum transactions, and of the policy rule `ethereum`."""

from typing import Any

import pytest

from keys.models import KeyShare
from keys.policies.builtin import KINDS
from keys.policies.claims import Count
from keys.policies.request import GuardedCall
from tests import vectors
from tests.keys.factories import CHAIN, PUBLIC
from tests.keys.policed import NOON, Fields, validated_parameters
from tests.transactions.ethereum_encoding import EIP_155, ETHER, REFUSED, TO, Rlp, dynamic, legacy, rlp
from tests.wallets.pool import SENDER
from transactions.ethereum import MAX_SIZE, NotATransaction, checksum_address, parse_transaction


def test_eip_155_transaction_is_parsed() -> None:
    seen = parse_transaction(EIP_155)
    assert (seen.chain_id, seen.to, seen.value, seen.max_fee, seen.data) == (1, TO, ETHER, 20 * 10**9 * 21_000, b"")


@pytest.mark.check
@pytest.mark.parametrize(
    ("form", "price"),
    [("unsignedLegacy", "gasPrice"), ("unsignedEip155", "gasPrice"), ("unsignedLondon", "maxFeePerGas")],
)
def test_published_transactions_are_parsed(form: str, price: str) -> None:
    published = [vector for vector in vectors.load("ethereum-transactions") if vector.get(form)]
    assert published
    for vector in published:
        fields, seen = vector["transaction"], parse_transaction(bytes.fromhex(vector[form][2:]))
        chain, value, gas, fee = (int(fields.get(name, "0"), 16) for name in ("chainId", "value", "gasLimit", price))
        to, data = (bytes.fromhex(fields.get(name, "")[2:]) for name in ("to", "data"))
        assert seen.chain_id == (None if form == "unsignedLegacy" else chain), vector["name"]
        assert (seen.to, seen.value, seen.max_fee, seen.data) == (to or None, value, gas * fee, data), vector["name"]


def test_eip_1559_transaction_is_parsed() -> None:
    access: Rlp = [[TO, [bytes(32), b"\1" * 32]], [TO, []]]
    seen = parse_transaction(dynamic(chain=137, data=b"\x80" * 60, access=access))
    assert (seen.chain_id, seen.to, seen.value, seen.max_fee, seen.data) == (137, TO, ETHER, 42 * 10**12, b"\x80" * 60)
    assert parse_transaction(dynamic(to=b"")).to is None


def test_transaction_from_before_eip_155_has_no_chain_id() -> None:
    assert parse_transaction(legacy()).chain_id is None


@pytest.mark.parametrize("name", REFUSED)
def test_invalid_transaction_is_refused(name: str) -> None:
    with pytest.raises(NotATransaction):
        parse_transaction(REFUSED[name])


def test_transactions_with_the_most_items_pass_up_to_the_size_limit() -> None:
    for access in ([[TO, [bytes(32)] * 3969]], [[TO, []]] * 5696):
        message = dynamic(access=access)  # type: ignore[arg-type]
        assert MAX_SIZE - 33 < len(message) <= MAX_SIZE
        assert KINDS["ethereum"].refusal(signing_call(message), rule_parameters(), NOON) is None


def test_refusal_names_an_unsupported_type_or_size() -> None:
    fields = rlp([1, 0, 1, 1, TO, 1, b"", []])
    for message, beginning in (
        (b"\x01" + fields, "transactions of type 1 (EIP-2930"),
        (b"\x03" + fields, "transactions of type 3 (EIP-4844"),
        (b"\x04" + fields, "transactions of type 4 (EIP-7702"),
        (b"\x7e" + fields, "transactions of type 126 are not supported"),
        (dynamic(data=bytes(MAX_SIZE)), "the message has 131,127 bytes, but the limit for a transaction is 131,072"),
        (b"hello", "the message is not an Ethereum transaction"),
    ):
        assert str(KINDS["ethereum"].refusal(signing_call(message), rule_parameters(), NOON)).startswith(beginning)


def test_address_has_the_checksum_of_eip_55() -> None:
    for shown in ("0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed", "0xfB6916095ca1df60bB79Ce92cE3Ea74c37c5d359"):
        assert checksum_address(bytes.fromhex(shown[2:])) == shown


def rule_parameters(**parameters: Any) -> Fields:
    return validated_parameters("ethereum", {"chain_ids": [1], **parameters})


def signing_call(message: bytes, hash_algo: str | None = "keccak256") -> GuardedCall:
    return GuardedCall.from_fields(KeyShare(), "sign", {"msg": message, "hash_algo": hash_algo})


FEE = 42 * 10**12  # the highest fee that the transaction of `dynamic()` allows
RULES: dict[str, tuple[dict[str, Any], bytes, str | None]] = {
    "EIP-1559 transaction": ({}, dynamic(), None),
    "EIP-155 transaction": ({}, EIP_155, None),
    "no chain id": ({}, legacy(), "chain None"),
    "another chain": ({"chain_ids": [5, 137]}, dynamic(), "chain 1 "),
    "allowed recipient": ({"recipients": ["35" * 20]}, dynamic(), None),
    "allowed recipient with 0x": ({"recipients": ["0x" + "35" * 20]}, dynamic(), None),
    "another recipient": ({"recipients": ["36" * 20]}, dynamic(), "recipients"),
    "no recipient allowed": ({"recipients": []}, dynamic(), "recipients"),
    "contract instead of a recipient": ({"recipients": ["35" * 20]}, dynamic(to=b""), "contract"),
    "contract": ({}, dynamic(to=b"", data=b"\1"), "contract"),
    "allowed contract": ({"contract_creation": True}, dynamic(to=b"", data=b"\1"), None),
    "data": ({}, dynamic(data=b"\1"), "data"),
    "allowed data": ({"calldata": True}, dynamic(data=b"\1"), None),
    "highest value with fee": ({"max_value": str(ETHER + FEE)}, dynamic(), None),
    "value with fee too high": ({"max_value": str(ETHER + FEE - 1)}, dynamic(), "value"),
    "fee above the highest value": ({"max_value": str(ETHER)}, dynamic(value=0, fee=2**256 - 1), "fee"),
    "fee of 1,000 ETH without max_fee": ({}, dynamic(value=0, fee=1000 * ETHER // 21_000), "fee could reach"),
    "highest fee": ({"max_fee": str(FEE)}, dynamic(), None),
    "fee too high": ({"max_fee": str(FEE - 1)}, dynamic(), "fee"),
    "fee of more than 256 bits": ({"max_fee": "1"}, dynamic(fee=2**256 - 1, gas=2**256 - 1), "fee"),
    "not a transaction": ({}, b"no transaction", "not an Ethereum transaction"),
}


@pytest.mark.parametrize(("parameters", "message", "why"), RULES.values(), ids=RULES)
def test_ethereum_rule_checks_each_parameter(parameters: dict[str, Any], message: bytes, why: str | None) -> None:
    reason = KINDS["ethereum"].refusal(signing_call(message), rule_parameters(**parameters), NOON)
    assert reason is None if why is None else why in (reason or "")


# For each case: the change to a cancellation's fields, the derivation path, and a part of the refusal.
CANCELLATIONS = {
    "cancellation": ({}, [], None),
    "with a value": ({"value": 1}, [], "recipients"),
    "with data": ({"data": b"\1"}, [], "recipients"),
    "to another address": ({"to": TO}, [], "recipients"),
    "from a derived key": ({}, [1], "recipients"),
    "on another chain": ({"chain": 5}, [], "chain 5"),
    "with too high a fee": ({"gas": 21_001}, [], "fee"),
}


@pytest.mark.parametrize(("changed", "path", "why"), CANCELLATIONS.values(), ids=CANCELLATIONS)
def test_only_a_cancellation_is_exempt_and_only_from_recipients(changed, path, why) -> None:
    share = KeyShare(scheme="ecdsa", public_key=bytes.fromhex(PUBLIC), chain_code=bytes.fromhex(CHAIN))
    message = dynamic(**{"to": bytes.fromhex(SENDER[2:]), "value": 0} | changed)
    call = GuardedCall.from_fields(share, "sign", {"msg": message, "hash_algo": "keccak256", "derivation_path": path})
    reason = KINDS["ethereum"].refusal(call, rule_parameters(recipients=[], calldata=True, max_fee=str(FEE)), NOON)
    assert reason is None if why is None else why in (reason or "")


@pytest.mark.parametrize("hash_algo", ["sha256", "none", None])
def test_ethereum_rule_refuses_other_hashes_than_keccak256(hash_algo: str | None) -> None:
    assert KINDS["ethereum"].refusal(signing_call(dynamic(), hash_algo), rule_parameters(), NOON) is not None


def test_value_and_highest_fee_are_counted_per_day() -> None:
    # The limit includes the fee, because a thief could also produce the block and get the fee.
    claims = KINDS["ethereum"].claims(signing_call(dynamic()), rule_parameters(max_value_per_day=str(2 * ETHER)))
    assert claims == [Count(86_400, ETHER + FEE, 2 * ETHER, "wei", note="the limit is 2 ETH")]
    assert KINDS["ethereum"].claims(signing_call(dynamic()), rule_parameters()) == []


@pytest.mark.parametrize(
    "wrong",
    [
        {"chain_ids": []},
        {"chain_ids": [0]},
        {"chain_ids": [2**64]},
        {"max_value": 1},
        {"max_value": "-1"},
        {"max_value": "9" * 79},
        {"recipients": ["35" * 19]},
        {"max_valeu": "1"},
    ],
    ids=str,
)
def test_invalid_parameters_are_refused(wrong: dict[str, Any]) -> None:
    assert not KINDS["ethereum"].Parameters(data={"chain_ids": [1], **wrong}).is_valid()


@pytest.mark.parametrize(
    ("limit", "chain", "end"),
    [
        (
            "max_fee",
            1,
            f"the fee could reach {FEE} wei, which is above the limit (0.000042 ETH is more than 0.00001 ETH)",
        ),
        ("max_value", 137, "wei, which is above the limit (1.000042 POL is more than 0.00001 POL)"),
        ("max_fee", 777, f"the fee could reach {FEE} wei, which is above the limit"),
    ],
)
def test_refusal_adds_the_amounts_in_a_known_coin(limit: str, chain: int, end: str) -> None:
    parameters = rule_parameters(chain_ids=[chain], **{limit: str(10**13)})
    assert (KINDS["ethereum"].refusal(signing_call(dynamic(chain=chain)), parameters, NOON) or "").endswith(end)
