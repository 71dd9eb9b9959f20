"""Tests of the encoding of Ethereum's transactions, of their effects, and of addresses."""

from collections.abc import Callable
from typing import Any

import pytest
from coincurve import PrivateKey

from tests.transactions.ethereum_encoding import REFUSED as MALFORMED
from tests.transactions.ethereum_encoding import rlp
from tests.transactions.samples import ALICE, APPROVE, BOB, TOKEN, TRANSFER, TRANSFER_FROM, call, raw, transaction
from transactions.effects import Effect, Reading, Unreadable
from transactions.ethereum import (
    NotATransaction,
    Unsigned,
    Unsupported,
    address_of,
    parse_address,
    parse_transaction,
    read,
    recover_address,
)

FEE = Effect(kind="fee", chain=1, amount=150_000)
EMPTY_HASH = "0xc5d2460186f7233c927e7db2dcc703c0e500b653ca82273b7bfad8045d85a470"
ABC_HASH = "0x4e03657aea45a94fc7d47ba826c8d667c0d1e6e33a64a036ec44f58fa12d6c45"


def token(kind: Any, selector: str, **fields: Any) -> Effect:
    return Effect(
        kind=kind, chain=1, asset=TOKEN, contract=TOKEN, selector=selector, **{"to": BOB, "amount": 5} | fields
    )


def other(selector: str) -> Effect:
    return Effect(kind="other", chain=1, contract=TOKEN, selector=selector)


def ether(amount: int, to: str = TOKEN) -> Effect:
    return Effect(kind="transfer", chain=1, amount=amount, to=to)


EFFECTS: dict[str, tuple[dict[str, Any], list[Effect]]] = {
    "ether": ({"value": 9}, [ether(9)]),
    "nothing": ({}, [ether(0)]),
    "ether to the zero address": ({"to": bytes(20), "value": 9}, [ether(9, "0x" + "00" * 20)]),
    "transfer": ({"data": call(TRANSFER, BOB, 5)}, [token("transfer", TRANSFER)]),
    "transferFrom": ({"data": call(TRANSFER_FROM, ALICE, BOB, 5)}, [token("transfer", TRANSFER_FROM, owner=ALICE)]),
    "approve": ({"data": call(APPROVE, BOB, 2**256 - 1)}, [token("approval", APPROVE, amount=2**256 - 1)]),
    "trailing bytes": ({"data": call(TRANSFER, BOB, 5) + b"abc"}, [token("transfer", TRANSFER, trailing=3)]),
    "transfer with ether": ({"data": call(TRANSFER, BOB, 5), "value": 9}, [token("transfer", TRANSFER), ether(9)]),
    "increaseAllowance": ({"data": call("0x39509351", BOB, 5)}, [other("0x39509351")]),
    "other call with ether": ({"data": raw("0xd0e30db0"), "value": 9}, [other("0xd0e30db0"), ether(9)]),
    "one zero byte": ({"data": b"\0"}, [other("0x00")]),
    "three bytes of a selector": ({"data": raw(TRANSFER)[:3]}, [other("0xa9059c")]),
    "deployment of nothing": ({"to": None}, [Effect(kind="deploy", chain=1, code_hash=EMPTY_HASH)]),
    "deployment with ether": (
        {"to": None, "data": b"abc", "value": 9},
        [Effect(kind="deploy", chain=1, code_hash=ABC_HASH), ether(9, "")],
    ),
}


@pytest.mark.parametrize("kind", [0, 1, 2])
@pytest.mark.parametrize(("fields", "effects"), EFFECTS.values(), ids=EFFECTS)
def test_transaction_has_its_effects_and_then_its_fee(kind: int, fields: dict[str, Any], effects: list[Effect]) -> None:
    reading = read(transaction(type=kind, **fields).encode())
    assert reading == Reading(form="transaction", effects=(*effects, FEE), chain=1, nonce=7)


def test_fee_includes_the_gas_of_blobs() -> None:
    unsigned = transaction(type=3, blob_hashes=(b"\1" * 32,) * 2, max_fee_per_blob_gas=5)
    assert read(unsigned.encode()).effects[-1].amount == 150_000 + 2 * 131_072 * 5


def test_transaction_without_eip_155_has_effects_on_any_chain() -> None:
    reading = read(transaction(type=0, chain_id=None, nonce=2**64 - 1).encode())
    assert (reading.chain, reading.nonce, [each.chain for each in reading.effects]) == (None, 2**64 - 1, [None, None])


def with_blobs(to: Any = bytes(20), hashes: Any = None) -> bytes:
    return b"\3" + rlp([1, 7, 1, 1, 1, to, 0, b"", [], 1, [bytes(32)] if hashes is None else hashes])


def calling(data: bytes) -> bytes:
    return transaction(data=data).encode()


DIRTY = "0x01" + BOB[2:]
REFUSED: dict[str, tuple[bytes, str]] = {
    "type 0 as a prefix": (b"\0" + transaction(type=0).encode(), "type 0 are not supported"),
    "type 4": (b"\4" + rlp([1, 7, 1, 1, 1, bytes(20), 0, b"", [], []]), r"type 4 \(EIP-7702\) are rejected"),
    "an authorization": (b"\5" + rlp([1, bytes(20), 0]), "EIP-7702 authorization"),
    "type 126": (b"\x7e\xc0", "type 126 are not supported"),
    "type 1 with the fields of type 2": (b"\1" + transaction().encode()[1:], "wrong number of fields"),
    "signed": (transaction().signed(1, 1, 0), "wrong number of fields"),
    "blobs in the form for the network": (b"\3" + rlp([[1], [], [], []]), "wrong number of fields"),
    "blobs with a deployment": (with_blobs(to=b""), "can't create a contract"),
    "a short hash of a blob": (with_blobs(hashes=[bytes(31)]), "blob hashes"),
    "bytes for the hashes of blobs": (with_blobs(hashes=b""), "blob hashes"),
    "transfer without arguments": (calling(raw(TRANSFER)), "transfer have 0 bytes instead of 64"),
    "short transfer": (calling(call(TRANSFER, BOB, 5)[:-1]), "transfer have 63 bytes instead of 64"),
    "short approve": (calling(call(APPROVE, BOB)), "approve have 32 bytes instead of 64"),
    "short transferFrom": (calling(call(TRANSFER_FROM, ALICE, BOB)), "transferFrom have 64 bytes instead of 96"),
    "dirty recipient": (calling(call(TRANSFER, DIRTY, 5)), "transfer .* padding"),
    "dirty spender": (calling(call(APPROVE, 1 << 255, 5)), "approve .* padding"),
    "dirty source": (calling(call(TRANSFER_FROM, DIRTY, BOB, 5)), "transferFrom .* padding"),
    "dirty recipient of transferFrom": (calling(call(TRANSFER_FROM, ALICE, DIRTY, 5)), "transferFrom .* padding"),
    "EIP-191 for a validator": (b"\x19\0" + bytes(52), "not an RLP list"),
}


@pytest.mark.parametrize(("message", "fault"), REFUSED.values(), ids=REFUSED)
def test_refusal_of_a_transaction_names_the_fault(message: bytes, fault: str) -> None:
    with pytest.raises(Unreadable, match=fault):
        read(message)


@pytest.mark.parametrize("name", [name for name in MALFORMED if "EIP-2930" not in name])
def test_malformed_encoding_is_refused(name: str) -> None:
    with pytest.raises(NotATransaction):
        read(MALFORMED[name])


@pytest.mark.parametrize("kind", [1, 3])
def test_parser_of_the_rule_ethereum_refuses_the_types_1_and_3(kind: int) -> None:
    with pytest.raises(Unsupported, match=f"type {kind} "):
        parse_transaction(transaction(type=kind).encode())


CONTRADICTIONS: dict[str, tuple[dict[str, Any], str]] = {
    "type 4": ({"type": 4}, "EIP-7702"),
    "type 2 without a chain": ({"chain_id": None}, "needs a chain id"),
    "type 0 with an access list": ({"type": 0, "access_list": ((bytes(20), ()),)}, "can't have an access list"),
    "type 2 with blobs": ({"blob_hashes": (bytes(32),)}, "can't have blobs"),
}


@pytest.mark.parametrize(("fields", "fault"), CONTRADICTIONS.values(), ids=CONTRADICTIONS)
def test_fields_that_the_type_cannot_encode_are_refused(fields: dict[str, Any], fault: str) -> None:
    with pytest.raises(NotATransaction, match=fault):
        transaction(**fields)


@pytest.mark.parametrize("size", [0, 1, 55, 56, 255, 256, 65_536])
def test_data_of_each_form_of_length_is_decoded_again(size: int) -> None:
    unsigned = transaction(data=b"\x80" * size)
    assert Unsigned.decode(unsigned.encode()) == unsigned


def test_address_is_parsed_in_each_case() -> None:
    assert {parse_address(text) for text in (BOB, BOB.lower(), "0x" + BOB[2:].upper())} == {b"\xd4" * 20}


def test_both_forms_of_a_public_key_have_one_address() -> None:
    key = PrivateKey.from_int(1).public_key
    assert address_of(key.format()) == address_of(key.format(False)) == "0x7E5F4552091A69125d5DfCb7b8C2659029395Bdf"


NO_ADDRESS: dict[str, tuple[Callable[[], object], str]] = {
    "wrong checksum": (lambda: parse_address("0x" + BOB[2:].swapcase()), "checksum"),
    "without 0x": (lambda: parse_address(BOB[2:]), "40 hex digits"),
    "39 digits": (lambda: parse_address(BOB[:-1]), "40 hex digits"),
    "a line break": (lambda: parse_address(BOB + "\n"), "40 hex digits"),
    "a number": (lambda: parse_address(5), "40 hex digits"),
    "a key of 32 bytes": (lambda: address_of(b"\1" * 32), "secp256k1 point"),
    "an empty key": (lambda: address_of(b""), "secp256k1 point"),
    "r is zero": (lambda: recover_address(bytes(32), 0, 1, 0), "no public key"),
    "s is too large": (lambda: recover_address(bytes(32), 1, 2**256, 0), "no public key"),
    "s is above the order": (lambda: recover_address(bytes(32), 1, 2**256 - 1, 0), "no public key"),
    "a short digest": (lambda: recover_address(bytes(31), 1, 1, 0), "no public key"),
    "27 as the parity": (lambda: recover_address(bytes(32), 1, 1, 27), "parity"),
}


@pytest.mark.parametrize(("function", "fault"), NO_ADDRESS.values(), ids=NO_ADDRESS)
def test_input_without_an_address_is_refused(function: Callable[[], object], fault: str) -> None:
    with pytest.raises(Unreadable, match=fault):
        function()
