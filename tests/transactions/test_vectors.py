"""Tests of the readers against the vectors that ethers publishes."""

import pytest

from tests import vectors
from tests.transactions.samples import encoded, raw
from transactions.ethereum import Unsigned, keccak256, read, typed_data_message

pytestmark = pytest.mark.check

FORMS = {"Legacy": 0, "Eip155": 0, "Berlin": 1, "London": 2, "Cancun": 3}


@pytest.mark.parametrize("form", FORMS)
def test_published_transactions_are_decoded_encoded_and_signed(form: str) -> None:
    published = [vector for vector in vectors.load("ethereum-transactions") if vector.get(f"unsigned{form}")]
    assert published
    for vector in published:
        message, signature = raw(vector[f"unsigned{form}"]), vector[f"signature{form}"]
        unsigned = _unsigned(form, vector["transaction"])
        assert (Unsigned.decode(message), unsigned.encode()) == (unsigned, message), vector["name"]
        r, s, v = (int(signature[name], 16) for name in "rsv")
        assert unsigned.signed(r, s, v if v < 2 else (v + 1) % 2) == raw(vector[f"signed{form}"]), vector["name"]
        assert read(message).effects[-1].amount == unsigned.max_fee, vector["name"]


def _unsigned(form: str, fields: dict) -> Unsigned:
    def number(name: str, lowest_type: int = 0) -> int:
        return int(fields.get(name, "0"), 16) if kind >= lowest_type else 0

    kind = FORMS[form]
    access = fields.get("accessList", ()) if kind else ()
    return Unsigned(
        type=kind,
        chain_id=None if form == "Legacy" else number("chainId"),
        nonce=fields.get("nonce", 0),
        gas=number("gasLimit"),
        to=raw(fields.get("to", "")) or None,
        value=number("value"),
        data=raw(fields.get("data", "")),
        max_fee_per_gas=number("gasPrice" if kind < 2 else "maxFeePerGas"),
        max_priority_fee_per_gas=number("maxPriorityFeePerGas", 2),
        access_list=tuple((raw(each["address"]), tuple(map(raw, each["storageKeys"]))) for each in access),
        max_fee_per_blob_gas=number("maxFeePerBlobGas", 3),
        blob_hashes=tuple(map(raw, fields.get("blobVersionedHashes", ()))) if kind == 3 else (),
    )


def test_published_typed_data_has_its_digest() -> None:
    published = vectors.load("ethereum-typed-data")
    assert published
    for vector in published:
        data = {name: vector[name] for name in ("types", "primaryType", "domain")} | {"message": vector["data"]}
        assert keccak256(typed_data_message(encoded(data))) == raw(vector["digest"]), vector["name"]
