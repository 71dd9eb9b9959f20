"""The parameters of Ethereum's methods, read strictly. A field that is null counts as absent."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from vertex_input.names import near_miss

from mpc.hashing import TH
from transactions.effects import Unreadable
from transactions.ethereum import Unsigned, checksum_address, parse_address
from vertex.errors import ApiError

AccessList = tuple[tuple[bytes, tuple[bytes, ...]], ...]
MAX_NONCE = 2**63 - 1  # what the database's column holds
_QUANTITY, _DATA = re.compile("0[xX][0-9a-fA-F]{1,64}"), re.compile("0[xX][0-9a-fA-F]*")
_ALIASES = {"input": "data", "blobFeeCap": "maxFeePerBlobGas"}
_UNSUPPORTED = {
    "authorizationList": "EIP-7702 gives a contract control of the account, so a vertex never signs it",
    **dict.fromkeys(("blobs", "commitments", "proofs"), "send only `blobVersionedHashes`, and add the blobs yourself"),
}
# The fields beside the common ones that each type of transaction has.
_OF_TYPE = {
    0: {"gasPrice"},
    1: {"gasPrice", "accessList"},
    2: {"maxFeePerGas", "maxPriorityFeePerGas", "accessList"},
    3: {"maxFeePerGas", "maxPriorityFeePerGas", "accessList", "maxFeePerBlobGas", "blobVersionedHashes"},
}


class BadParams(ApiError):
    """The error for a malformed parameter."""

    def __init__(self, message: str) -> None:
        super().__init__("bad_request_params", message)


@dataclass(frozen=True, kw_only=True)
class TransactionRequest:
    """A transaction as a wallet asks for it. The vertex chooses what is None, except `to`. Prices are wei for a gas."""

    chain: int
    sender: str
    to: bytes | None
    value: int = 0
    data: bytes = b""
    type: int | None = None
    nonce: int | None = None
    gas: int | None = None
    price: int | None = None  # the highest price, which types 0 and 1 always pay
    tip: int | None = None
    access_list: AccessList = ()
    blob_price: int = 0
    blob_hashes: tuple[bytes, ...] = ()

    @property
    def fingerprint(self) -> bytes:
        """The hash (32 bytes) that is equal for the same requests. Gas and fees may differ between them."""
        numbers = (str(field).encode() for field in (self.chain, self.sender, self.value, self.nonce))
        return TH("payment", *numbers, self.to or b"", self.data)

    @property
    def named_fees(self) -> list[str | None]:
        """Gas, price and tip in the form in which a payment stores them."""
        return [None if number is None else str(number) for number in (self.gas, self.price, self.tip)]

    def unsigned(self) -> Unsigned:
        """Return the transaction for a request that leaves nothing open."""
        return Unsigned(
            type=self.type or 0,
            chain_id=self.chain,
            nonce=self.nonce or 0,
            gas=self.gas or 0,
            to=self.to,
            value=self.value,
            data=self.data,
            max_fee_per_gas=self.price or 0,
            max_priority_fee_per_gas=self.tip or 0,
            access_list=self.access_list,
            max_fee_per_blob_gas=self.blob_price,
            blob_hashes=self.blob_hashes,
        )

    def as_call(self) -> dict[str, Any]:
        """Return the parameter of `eth_estimateGas`."""
        call: dict[str, Any] = {"from": self.sender, "value": hex(self.value), "data": f"0x{self.data.hex()}"}
        if self.to is not None:
            call["to"] = f"0x{self.to.hex()}"
        if self.access_list:
            call["accessList"] = access_list_json(self.access_list)
        if self.blob_hashes:
            call["blobVersionedHashes"] = [f"0x{blob_hash.hex()}" for blob_hash in self.blob_hashes]
        return call


def access_list_json(entries: AccessList) -> list[dict[str, Any]]:
    """Return an access list as JSON-RPC writes it."""
    return [{"address": f"0x{at.hex()}", "storageKeys": [f"0x{key.hex()}" for key in keys]} for at, keys in entries]


def expect(params: list[Any], *names: str, spare: int = 0) -> list[Any]:
    """Return one parameter for each name. Raise BadParams if there are fewer, or more than `spare` further ones."""
    if not len(names) <= len(params) <= len(names) + spare:
        raise BadParams(f"params must be [{', '.join(names)}]")
    return params[: len(names)]


def quantity(name: str, given: Any) -> int:
    """Return a number below 2^256. A decimal string is refused, because some programs read it as hex."""
    if type(given) is int and 0 <= given < 2**256:
        return given
    if not (isinstance(given, str) and _QUANTITY.fullmatch(given)):
        raise BadParams(f'{name} must be a hex integer with a 0x prefix, such as "0x5208"')
    return int(given, 16)


def data(name: str, given: Any) -> bytes:
    """Return the bytes that are given in hex."""
    if not (isinstance(given, str) and len(given) % 2 == 0 and _DATA.fullmatch(given)):
        raise BadParams(f"{name} must be 0x and an even number of hex digits")
    return bytes.fromhex(given[2:])


def address(name: str, given: Any) -> bytes:
    """Return an address (20 bytes). If it has both small and capital letters, they must be its checksum."""
    if not isinstance(given, str):
        raise BadParams(f"{name} must be an address: 0x and 40 hex digits")
    try:
        return parse_address(given)
    except Unreadable as error:
        raise BadParams(f"{name}: {error}") from error


def _hashes(name: str, given: Any) -> tuple[bytes, ...]:
    found = tuple(data(name, item) for item in given) if isinstance(given, list) else None
    if found is None or any(len(blob_hash) != 32 for blob_hash in found):
        raise BadParams(f"{name} must be an array of 32-byte values")
    return found


def _access_list(name: str, given: Any) -> AccessList:
    if not isinstance(given, list) or not all(
        isinstance(item, dict) and item.keys() == {"address", "storageKeys"} for item in given
    ):
        raise BadParams(f"{name} must be an array of objects with `address` and `storageKeys`")
    return tuple((address(name, item["address"]), _hashes("storageKeys", item["storageKeys"])) for item in given)


_READERS: dict[str, Callable[[str, Any], Any]] = {
    **dict.fromkeys(("from", "to"), address),
    **dict.fromkeys(("chainId", "type", "nonce", "value", "gas", "gasPrice"), quantity),
    **dict.fromkeys(("maxFeePerGas", "maxPriorityFeePerGas", "maxFeePerBlobGas"), quantity),
    "data": data,
    "accessList": _access_list,
    "blobVersionedHashes": _hashes,
}


def transaction_request(given: Any, chain: int) -> TransactionRequest:
    """Return the transaction that a wallet asks for at this chain's route. Raise BadParams."""
    fields = _fields(given)
    if "from" not in fields:
        raise BadParams("from is required: eth_accounts lists the addresses")
    if "to" not in fields and not fields.get("data"):
        raise BadParams("to is required unless data contains the code for a new contract")
    if fields.get("chainId", chain) != chain:
        raise BadParams(f"chainId is {fields['chainId']}, but this URL is for chain {chain}")
    for name in ("nonce", "gas"):
        if fields.get(name, 0) > MAX_NONCE:
            raise BadParams(f"{name} must be below 2^63")
    if fields.get("maxPriorityFeePerGas", 0) > fields.get("maxFeePerGas", 2**256):
        raise BadParams("maxPriorityFeePerGas is higher than maxFeePerGas")
    return TransactionRequest(
        chain=chain,
        sender=checksum_address(fields["from"]),
        to=fields.get("to"),
        value=fields.get("value", 0),
        data=fields.get("data", b""),
        type=_type_of(fields),
        nonce=fields.get("nonce"),
        gas=fields.get("gas"),
        price=fields.get("gasPrice", fields.get("maxFeePerGas")),
        tip=fields.get("maxPriorityFeePerGas"),
        access_list=fields.get("accessList", ()),
        blob_price=fields.get("maxFeePerBlobGas", 0),
        blob_hashes=fields.get("blobVersionedHashes", ()),
    )


def mined_transaction(shown: dict[str, Any], chain: int) -> Unsigned:
    """Return the transaction that a node shows in a block. Raise BadParams if its type or a field is unknown."""
    kind = quantity("type", shown.get("type") or 0)
    signed = {"from", "to", "value", "input", "nonce", "gas", *_OF_TYPE.get(kind, ())}
    return transaction_request({name: shown.get(name) for name in signed} | {"type": kind}, chain).unsigned()


def _fields(given: Any) -> dict[str, Any]:
    """Return a transaction's fields. Refuse unknown ones, because a misspelt `to` would create a contract."""
    if not isinstance(given, dict):
        raise BadParams("the transaction must be an object")
    fields: dict[str, Any] = {}
    for spelt, value in given.items():
        name = _ALIASES.get(spelt) or spelt
        if value is None or (value == [] and name in (*_UNSUPPORTED, "accessList", "blobVersionedHashes")):
            continue
        if name in _UNSUPPORTED:
            raise BadParams(f"{name}: {_UNSUPPORTED[name]}")
        if name not in _READERS:
            meant = "gas" if name == "gasLimit" else near_miss(name[:60], _READERS)
            advice = f": use {meant}" if meant else ""
            raise BadParams(f"the transaction has the unknown field {name[:60]!r}{advice}")
        read = _READERS[name](spelt, value)
        if fields.setdefault(name, read) != read:
            alias = next(alias for alias, meant in _ALIASES.items() if meant == name)
            raise BadParams(f"{name} and {alias} differ: send only one of them")
    return fields


def _type_of(fields: dict[str, Any]) -> int | None:
    """Return the type that a transaction names or that its fields need, or None if it is the vertex's choice."""
    special, named = fields.keys() & set().union(*_OF_TYPE.values()), fields.get("type")
    if named is not None and named not in _OF_TYPE:
        raise BadParams(f"type {named} is not supported: use 0, 1, 2 or 3")
    fitting = [tx_type for tx_type in _OF_TYPE if special <= _OF_TYPE[tx_type] and named in (None, tx_type)]
    if not fitting:
        which = "no transaction type supports" if named is None else f"type {named} doesn't support"
        raise BadParams(f"{which} all of the fields {', '.join(sorted(special))}")
    if fitting[0] == 3 and not {"to", "maxFeePerBlobGas", "blobVersionedHashes"} <= fields.keys():
        raise BadParams("a type 3 transaction requires to, maxFeePerBlobGas and blobVersionedHashes")
    return None if named is None and special <= {"accessList"} else fitting[0]
