"""Helpers for tests of the rule `transfers`: a key with accounts, and the fields of requests for Ethereum messages."""

import json
from typing import Any

import pytest
from coincurve import PrivateKey

from keys.chains.ethereum import ethereum_address
from keys.models import KeyShare, PartyIdentity
from tests.api import Api
from tests.keys.policed import Fields
from transactions.ethereum import PERMIT2, Unsigned, checksum_address, text_message, typed_data_message

PUBLIC_KEY, CHAIN_CODE = PrivateKey.from_int(1).public_key.format(), b"\5" * 32
FRIEND, THIEF, USDC, DAI, POOL, SAFE = (checksum_address(bytes([byte]) * 20) for byte in range(0xA1, 0xA7))
NOBODY = "0x" + "0" * 40
ETHER, FEE = 10**18, 10**15
COIN: Fields = {"chain": 1, "max_fee": str(FEE)}
TOKEN: Fields = {"chain": 1, "contract": USDC, "decimals": 6}
TRANSFER, APPROVE, TRANSFER_FROM = "0xa9059cbb", "0x095ea7b3", "0x23b872dd"
_PERMISSIONS = "address token,uint256 amount"


@pytest.fixture
def wallet(alice: Api) -> KeyShare:
    identity = PartyIdentity.objects.create(public=b"\7" * 32)
    assert alice.user is not None
    public = {"scheme": "ecdsa", "public_key": PUBLIC_KEY, "chain_code": CHAIN_CODE}
    return KeyShare.objects.create(user=alice.user, identity=identity, **public)


def account(*path: int) -> str:
    return ethereum_address(PUBLIC_KEY, CHAIN_CODE, path)


def data_of(selector: str, *arguments: str | int) -> bytes:
    """Return the data of a call whose arguments are addresses and numbers."""
    words = (int(each, 16) if isinstance(each, str) else each for each in arguments)
    return bytes.fromhex(selector[2:]) + b"".join(word.to_bytes(32) for word in words)


def sent(to: str | None = FRIEND, value: int = 0, data: bytes = b"", fee: int = FEE, **changed: Any) -> Fields:
    """Return a request for a transaction that costs at most `fee`."""
    fields = {"type": 2, "chain_id": 1, "nonce": 0, "gas": 1, "max_fee_per_gas": fee} | changed
    unsigned = Unsigned(to=None if to is None else bytes.fromhex(to[2:]), value=value, data=data, **fields)
    return {"msg": unsigned.encode(), "hash_algo": "keccak256"}


def tokens(amount: int, to: str = FRIEND, selector: str = TRANSFER, token: str = USDC, **changed: Any) -> Fields:
    return sent(token, data=data_of(selector, to, amount), **changed)


def text(content: bytes) -> Fields:
    return {"msg": text_message(content), "hash_algo": "keccak256"}


def typed(domain: Fields, values: Fields, **types: str) -> Fields:
    """Return a request for typed data. `types` has the fields of each struct, and the first is the primary type."""
    structs = {
        name: [dict(zip(("type", "name"), field.split(), strict=True)) for field in fields.split(",")]
        for name, fields in types.items()
    }
    document = json.dumps({"types": structs, "primaryType": next(iter(types)), "domain": domain, "message": values})
    return {"msg": typed_data_message(document.encode()), "hash_algo": "keccak256", "document": document}


def at(contract: str, **more: Any) -> Fields:
    return {"chainId": 1, "verifyingContract": contract} | more


def permit(amount: int, spender: str = FRIEND, domain: Fields | None = None, nonce: int = 0) -> Fields:
    values = {"owner": account(), "spender": spender, "value": amount, "nonce": nonce, "deadline": 9}
    fields = "address owner,address spender,uint256 value,uint256 nonce,uint256 deadline"
    return typed(domain or at(USDC), values, Permit=fields)


def permit2(*amounts: tuple[str, int], witness: bool = False) -> Fields:
    """Return a request that lets `FRIEND` take these amounts of tokens through Permit2."""
    permitted = [{"token": token, "amount": amount} for token, amount in amounts]
    values = {"permitted": permitted, "spender": FRIEND, "nonce": 0, "deadline": 9}
    fields = "TokenPermissions[] permitted,address spender,uint256 nonce,uint256 deadline"
    if witness:
        types = {"PermitBatchWitnessTransferFrom": f"{fields},uint256 order"}
        return typed(at(PERMIT2), values | {"order": 1}, **types, TokenPermissions=_PERMISSIONS)
    return typed(at(PERMIT2), values, PermitBatchTransferFrom=fields, TokenPermissions=_PERMISSIONS)


def of_safe(to: str = FRIEND, value: int = 0, data: bytes = b"", domain: Fields | None = None, **more: Any) -> Fields:
    """Return a request for a transaction of `SAFE`. Without data, its refund is at most 250,000 times `gasPrice`."""
    fields = (
        "address to,uint256 value,bytes data,uint8 operation,uint256 safeTxGas,uint256 baseGas,uint256 gasPrice,"
        "address gasToken,address refundReceiver,uint256 nonce"
    )
    values: Fields = dict.fromkeys(("operation", "safeTxGas", "baseGas", "gasPrice", "nonce"), 0)
    values |= {"to": to, "value": value, "data": f"0x{data.hex()}", "gasToken": NOBODY, "refundReceiver": NOBODY}
    return typed(domain or at(SAFE), values | more, SafeTx=fields)
