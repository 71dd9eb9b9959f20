"""Valid transactions and typed data, which tests change in single places. They are also the seeds of the fuzzer."""

import json
from typing import Any

from transactions.effects import Effect
from transactions.ethereum import PERMIT2, Unsigned, checksum_address, read, typed_data_message

Json = dict[str, Any]

TOKEN, OTHER_TOKEN, ALICE, BOB, SAFE = (checksum_address(bytes([byte]) * 20) for byte in b"\xa1\xb2\xc3\xd4\xe5")
NOBODY = "0x" + "00" * 20
TRANSFER, TRANSFER_FROM, APPROVE = "0xa9059cbb", "0x23b872dd", "0x095ea7b3"


def raw(text: str) -> bytes:
    return bytes.fromhex(text.removeprefix("0x"))


def call(selector: str, *arguments: str | int) -> bytes:
    """Return the data of a call whose arguments are numbers, or hex of at most 32 bytes."""
    return raw(selector) + b"".join(
        (int(each, 16) if isinstance(each, str) else each).to_bytes(32) for each in arguments
    )


def transaction(**changed: Any) -> Unsigned:
    fields = {"type": 2, "chain_id": 1, "nonce": 7, "gas": 50_000, "max_fee_per_gas": 3}
    return Unsigned(**fields | {"to": raw(TOKEN), "value": 0, "data": b""} | changed)


def typed(declarations: str, message: Json, domain: Json) -> Json:
    """Return typed data for types as `encodeType` writes them. The first is the primary type."""
    types = {}
    for declaration in declarations.removesuffix(")").split(")"):
        name, fields = declaration.split("(")
        types[name] = [dict(zip(("type", "name"), field.split(), strict=True)) for field in fields.split(",")]
    return {"types": types, "primaryType": next(iter(types)), "domain": domain, "message": message}


def encoded(data: Json | bytes) -> bytes:
    return data if isinstance(data, bytes) else json.dumps(data).encode()


def effects_of(data: Json | bytes) -> list[Effect]:
    return list(read(typed_data_message(encoded(data)), encoded(data)).effects)


TOKEN_DOMAIN = {"name": "Coin", "version": "1", "chainId": 1, "verifyingContract": TOKEN}
PERMIT2_DOMAIN = {"name": "Permit2", "chainId": 1, "verifyingContract": PERMIT2}
SAFE_DOMAIN = {"chainId": 1, "verifyingContract": SAFE}
PERMIT = "Permit(address owner,address spender,uint256 value,uint256 nonce,uint256 deadline)"
SAFE_TX = (
    "SafeTx(address to,uint256 value,bytes data,uint8 operation,uint256 safeTxGas,uint256 baseGas,uint256 gasPrice,"
    "address gasToken,address refundReceiver,uint256 nonce)"
)
PERMISSIONS = "TokenPermissions(address token,uint256 amount)"


def permit(types: str = PERMIT, domain: Json = TOKEN_DOMAIN, **changed: Any) -> Json:
    return typed(types, {"owner": ALICE, "spender": BOB, "value": 5, "nonce": 0, "deadline": 2**40} | changed, domain)


def authorization(name: str = "TransferWithAuthorization", domain: Json = TOKEN_DOMAIN, **changed: Any) -> Json:
    types = f"{name}(address from,address to,uint256 value,uint256 validAfter,uint256 validBefore,bytes32 nonce)"
    message = {"from": ALICE, "to": BOB, "value": 5, "validAfter": 0, "validBefore": 2**40, "nonce": "0x" + "07" * 32}
    return typed(types, message | changed, domain)


def _tokens(batch: int | None, **more: int) -> Json | list[Json]:
    """Return 5 of TOKEN. A batch continues with 6 of OTHER_TOKEN, 7 of TOKEN and so on."""
    if batch is None:
        return {"token": TOKEN, "amount": 5, **more}
    return [{"token": (TOKEN, OTHER_TOKEN)[index % 2], "amount": 5 + index, **more} for index in range(batch)]


def permit2_allowance(batch: int | None = None, domain: Json = PERMIT2_DOMAIN) -> Json:
    start = "PermitSingle(PermitDetails" if batch is None else "PermitBatch(PermitDetails[]"
    details = "PermitDetails(address token,uint160 amount,uint48 expiration,uint48 nonce)"
    message = {"details": _tokens(batch, expiration=9, nonce=0), "spender": BOB, "sigDeadline": 9}
    return typed(f"{start} details,address spender,uint256 sigDeadline){details}", message, domain)


def permit2_transfer(batch: int | None = None, witnesses: int = 0, permissions: str = PERMISSIONS) -> Json:
    name = f"Permit{'' if batch is None else 'Batch'}{'Witness' if witnesses else ''}TransferFrom"
    orders = {f"order{index}": {"to": ALICE} for index in range(witnesses)}
    fields = f"TokenPermissions{'' if batch is None else '[]'} permitted,address spender,uint256 nonce,uint256 deadline"
    fields += "".join(f",Order {order}" for order in orders)
    message = {"permitted": _tokens(batch), "spender": BOB, "nonce": 0, "deadline": 9} | orders
    return typed(f"{name}({fields}){permissions}Order(address to)", message, PERMIT2_DOMAIN)


def safe_tx(types: str = SAFE_TX, domain: Json = SAFE_DOMAIN, data: bytes = b"", **changed: Any) -> Json:
    message = {"to": BOB, "value": 0, "data": f"0x{data.hex()}", "operation": 0, "safeTxGas": 0, "gasPrice": 0}
    message |= {"dataGas" if "dataGas" in types else "baseGas": 0, "gasToken": NOBODY, "refundReceiver": NOBODY}
    return typed(types, message | {"nonce": 0} | changed, domain)


def one_field(kind: str, value: Any, more_types: str = "") -> Json:
    return typed(f"Note({kind} x){more_types}", {"x": value}, {})
