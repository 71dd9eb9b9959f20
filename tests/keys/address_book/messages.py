"""Addresses, messages and a key for the tests of effects in words."""

import json
from datetime import timedelta
from typing import Any

from django.utils import timezone

from keys.address_book.services import address_add
from keys.models import KeyShare, NamedAddress, Policy, Rule
from tests.keys.policed import validated_parameters
from tests.transactions.ethereum_encoding import dynamic
from transactions.ethereum import typed_data_message

PAYROLL = "0xd8dA6BF26964aF9D7eEd9e03E53415D37aA96045"
BITCOIN_PAYROLL = "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4"
USDC = "0xA0b86991c6218b36c1d19D4a2e9Eb0cE3606eB48"
SAFE = "0x" + "35" * 20
# The public key and the address of the private key 1.
GENERATOR = bytes.fromhex("0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798")
SENDER = "0x7E5F4552091A69125d5DfCb7b8C2659029395Bdf"
PAID = f"12,500 USDC to Payroll ({PAYROLL}) on Ethereum, fee at most 0.002 ETH (USDC is the token {USDC})"


def token_call(selector: str = "a9059cbb", units: int = 12_500 * 10**6, to: str = PAYROLL, more: bytes = b"") -> bytes:
    data = bytes.fromhex(selector + to[2:].rjust(64, "0")) + units.to_bytes(32) + more
    return dynamic(to=bytes.fromhex(USDC[2:]), value=0, data=data, gas=100_000, fee=20 * 10**9)


def typed(primary: str, fields: list[tuple[str, str, Any]], **domain: Any) -> dict[str, Any]:
    """Return the fields of a request to sign typed data. `fields` has the name, type and value of each field."""
    kinds = {"name": "string", "chainId": "uint256", "verifyingContract": "address"}
    types = {
        "EIP712Domain": [{"name": name, "type": kinds[name]} for name in domain],
        primary: [{"name": name, "type": kind} for name, kind, _ in fields],
    }
    message = {name: value for name, _, value in fields}
    document = json.dumps({"types": types, "primaryType": primary, "domain": domain, "message": message})
    return signing(typed_data_message(document.encode()), document=document)


def signing(message: bytes, **more: Any) -> dict[str, Any]:
    return {"msg": message, "hash_algo": "keccak256", **more}


def fill_book(*, decimals: int = 6, age: timedelta = timedelta(days=8)) -> None:
    address_add(name="Payroll", address=PAYROLL, actor="operator:olga")
    NamedAddress.objects.create(
        name="USDC", address=USDC, chain="1", decimals=decimals, named_by="operator:olga", confirmed=True
    )
    NamedAddress.objects.update(created_at=timezone.now() - age)


def list_token(key: KeyShare, *, decimals: int = 6, daily_limit_of: str = "key", **limits: str) -> None:
    """Add a rule `transfers` that lists USDC to the key's policy."""
    if key.policy is None:
        key.policy = Policy.objects.create(name=str(key.id))
        key.save()
    assets = [{"chain": 1, "max_fee": str(10**17)}, {"chain": 1, "contract": USDC, "decimals": decimals, **limits}]
    parameters = validated_parameters("transfers", {"assets": assets, "daily_limit_of": daily_limit_of})
    key.policy.rules.create(name=f"rule {Rule.objects.count()}", kind="transfers", parameters=parameters)
