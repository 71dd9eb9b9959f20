"""Tests that the readers agree with eth-account, on seeded random transactions, texts and typed data."""

import json
import subprocess
import sys
from pathlib import Path
from random import Random
from typing import Any

from coincurve import PrivateKey

from tests.transactions.samples import Json, encoded, raw
from transactions.ethereum import (
    Unsigned,
    address_of,
    checksum_address,
    keccak256,
    recover_address,
    text_message,
    typed_data_message,
)

BASIC = ("address", "bool", "string", "bytes", "bytes1", "bytes7", "bytes32", "uint8", "uint256", "int8", "int136")
DOMAIN = {
    "name": "string",
    "version": "string",
    "chainId": "uint256",
    "verifyingContract": "address",
    "salt": "bytes32",
}


def number(rng: Random, bits: int) -> int:
    return rng.choice((0, 127, 128, 2**bits - 1, rng.getrandbits(rng.randint(1, bits)))) % 2**bits


def some_bytes(rng: Random) -> bytes:
    return rng.randbytes(rng.choice((0, 1, 1, 9, 10, 32, 55, 56, 300)))


def random_transaction(rng: Random) -> Unsigned:
    kind = rng.randrange(4)
    access = tuple((rng.randbytes(20), (rng.randbytes(32),) * size) for size in range(rng.randrange(4)))
    return Unsigned(
        type=kind,
        chain_id=None if kind == 0 and rng.random() < 0.3 else 1 + number(rng, 40),
        nonce=number(rng, 64),
        gas=number(rng, 64),
        to=rng.randbytes(20) if kind == 3 or rng.random() < 0.8 else None,
        value=number(rng, 256),
        data=some_bytes(rng),
        max_fee_per_gas=number(rng, 256),
        max_priority_fee_per_gas=number(rng, 256) if kind >= 2 else 0,
        access_list=access if kind else (),
        max_fee_per_blob_gas=number(rng, 256) if kind == 3 else 0,
        blob_hashes=tuple(b"\1" + rng.randbytes(31) for _ in range(rng.randint(1, 3))) if kind == 3 else (),
    )


def as_fields(unsigned: Unsigned) -> Json:
    """Return a transaction as eth-account takes it."""
    fields: Json = {"nonce": unsigned.nonce, "gas": unsigned.gas, "value": unsigned.value, "chainId": unsigned.chain_id}
    fields |= {"to": checksum_address(unsigned.to) if unsigned.to else "", "data": f"0x{unsigned.data.hex()}"}
    fields["gasPrice" if unsigned.type < 2 else "maxFeePerGas"] = unsigned.max_fee_per_gas
    if unsigned.type >= 1:
        fields["type"] = unsigned.type
        fields["accessList"] = [
            {"address": checksum_address(address), "storageKeys": [f"0x{key.hex()}" for key in keys]}
            for address, keys in unsigned.access_list
        ]
    if unsigned.type >= 2:
        fields["maxPriorityFeePerGas"] = unsigned.max_priority_fee_per_gas
    if unsigned.type == 3:
        fields["maxFeePerBlobGas"] = unsigned.max_fee_per_blob_gas
        fields["blobVersionedHashes"] = [f"0x{each.hex()}" for each in unsigned.blob_hashes]
    return fields


def random_typed_data(rng: Random) -> Json:
    """Return typed data in which each struct contains the one before it, and perhaps earlier ones."""
    types: Json = {}
    for name in rng.sample(("Zebra", "apple", "Mail", "Mail2", "_Part"), rng.randint(1, 4)):
        kinds = [*list(types)[-1:], *rng.choices([*BASIC, *types], k=rng.randint(1, 3))]
        arrays = rng.choices(("", "", "", "[]", "[2]", "[][1]"), k=len(kinds))
        types[name] = [{"name": f"f{9 - index}", "type": kind + arrays[index]} for index, kind in enumerate(kinds)]
    domain = {field: random_value(rng, kind, {}) for field, kind in DOMAIN.items() if rng.random() < 0.7}
    data = {"primaryType": name, "domain": domain, "message": random_value(rng, name, types)}
    if rng.random() < 0.5:
        types["EIP712Domain"] = [{"name": field, "type": DOMAIN[field]} for field in domain]
    return data | {"types": types}


def random_value(rng: Random, kind: str, types: Json) -> Any:
    if kind.endswith("]"):
        inner, _, length = kind[:-1].rpartition("[")
        return [random_value(rng, inner, types) for _ in range(int(length or rng.randrange(3)))]
    if kind in types:
        return {field["name"]: random_value(rng, field["type"], types) for field in types[kind]}
    if "int" in kind:
        bits = int(kind.partition("int")[2])
        return number(rng, bits) - (2 ** (bits - 1) if kind.startswith("int") else 0)
    if kind.startswith("bytes"):
        return "0x" + (rng.randbytes(int(kind[5:])) if kind[5:] else some_bytes(rng)).hex()
    text = "".join(rng.choices('aé"\\\n\U0001f680', k=rng.randrange(6)))
    return {"address": checksum_address(rng.randbytes(20)), "bool": rng.random() < 0.5, "string": text}[kind]


def test_signatures_of_eth_account_fit_our_messages() -> None:
    rng = Random(712)
    transactions = [random_transaction(rng) for _ in range(120)]
    texts = [some_bytes(rng) for _ in range(30)]
    documents = [random_typed_data(rng) for _ in range(120)]
    cases = [("transaction", as_fields(each), each.encode()) for each in transactions]
    cases += [("text", f"0x{each.hex()}", text_message(each)) for each in texts]
    cases += [("typed data", {"full_message": each}, typed_data_message(encoded(each))) for each in documents]
    key = PrivateKey(rng.randbytes(32))
    jobs = json.dumps([(key.to_hex(), form, content) for form, content, _ in cases])
    program = [sys.executable, Path(__file__).with_name("eth_account_signer.py")]
    answers = json.loads(subprocess.run(program, input=jobs, stdout=subprocess.PIPE, text=True, check=True).stdout)

    assert [Unsigned.decode(each.encode()) for each in transactions] == transactions
    for (form, content, message), answer in zip(cases, answers, strict=True):
        signature = answer["r"], answer["s"], answer["v"] if answer["v"] < 2 else (answer["v"] + 1) % 2
        ours = Unsigned.decode(message).signed(*signature) if form == "transaction" else keccak256(message)
        assert ours == raw(answer["result"]), content
        assert recover_address(keccak256(message), *signature) == answer["address"], content
    assert address_of(key.public_key.format()) == answers[0]["address"]
