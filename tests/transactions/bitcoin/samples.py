"""A builder of funded PSBTs. It writes the bytes itself, so that a test can also make them wrong.

`psbt(wallet, [(BOB, 50_000)], inputs=3)` gives the bytes. `draft(…)` gives an object to change before `.encode()`.
"""

import base64
import hashlib
import hmac
import struct
from collections.abc import Sequence
from dataclasses import dataclass, field

import coincurve
import wallycore as wally

from transactions.bitcoin import NETWORKS, Wallet, read

ORDER = 0xFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFEBAAEDCE6AF48A03BBFD25E8CD0364141
SECRET, CHAIN_CODE = hashlib.sha256(b"secret").digest(), hashlib.sha256(b"chain code").digest()
BOB_SCRIPT, CAROL_SCRIPT = b"\x00\x14" + b"\xb0" * 20, b"\x00\x20" + b"\xca" * 32


def address(script: bytes, network: str = "main") -> str:
    """Return the address of a witness program."""
    return wally.addr_segwit_from_bytes(script, NETWORKS[network].segwit, 0)


BOB, CAROL = address(BOB_SCRIPT), address(CAROL_SCRIPT)


def wallet(taproot: bool = False, network: str = "main", secret: bytes = SECRET) -> Wallet:
    """Return a wallet for which `signatures` can sign."""
    return Wallet(coincurve.PrivateKey(secret).public_key.format(), CHAIN_CODE, taproot, network)


def script_of(recipient: str | bytes) -> bytes:
    """Return the script of an address of any network. Bytes are a script already."""
    if isinstance(recipient, bytes):
        return recipient
    if recipient.startswith(("bc1", "tb1", "bcrt1")):
        return bytes(wally.addr_segwit_to_bytes(recipient, recipient.rpartition("1")[0], 0))
    network = wally.WALLY_NETWORK_BITCOIN_MAINNET if recipient[0] in "13" else wally.WALLY_NETWORK_BITCOIN_TESTNET
    return bytes(wally.address_to_scriptpubkey(recipient, network))


def size(number: int) -> bytes:
    if number < 0xFD:
        return bytes([number])
    return b"\xfd" + struct.pack("<H", number) if number < 2**16 else b"\xfe" + struct.pack("<I", number)


def sized(data: bytes) -> bytes:
    return size(len(data)) + data


def u32(number: int) -> bytes:
    return struct.pack("<I", number)


def sha256d(data: bytes) -> bytes:
    return hashlib.sha256(hashlib.sha256(data).digest()).digest()


@dataclass
class Output:
    amount: int
    script: bytes
    fields: dict[bytes, bytes] = field(default_factory=dict)

    def encode(self) -> bytes:
        return struct.pack("<Q", self.amount) + sized(self.script)


@dataclass
class Input:
    txid: bytes  # in the byte order of a transaction
    number: int
    spent: Output | None = None
    fields: dict[bytes, bytes] = field(default_factory=dict)
    sequence: int = 0xFFFFFFFD


@dataclass
class Draft:
    """A transaction, and the fields of its PSBT. A field's key is its type byte and its data."""

    inputs: list[Input]
    outputs: list[Output]
    version: int = 0  # of the PSBT
    tx_version: int = 2
    locktime: int = 0
    fields: dict[bytes, bytes] = field(default_factory=dict)

    def transaction(self, witness: Sequence[bytes] = ()) -> bytes:
        """Return the transaction. With `witness`, each input has these items."""
        inputs = b"".join(each.txid + u32(each.number) + b"\0" + u32(each.sequence) for each in self.inputs)
        outputs = b"".join(each.encode() for each in self.outputs)
        body = size(len(self.inputs)) + inputs + size(len(self.outputs)) + outputs
        if witness:
            body = b"\0\1" + body + (size(len(witness)) + b"".join(map(sized, witness))) * len(self.inputs)
        return u32(self.tx_version) + body + u32(self.locktime)

    @property
    def txid(self) -> str:
        return sha256d(self.transaction())[::-1].hex()

    def maps(self) -> list[dict[bytes, bytes]]:
        if self.version == 0:
            header = {b"\0": self.transaction()} | self.fields
            return [header, *(each.fields for each in self.inputs), *(each.fields for each in self.outputs)]
        header = {b"\2": u32(self.tx_version), b"\3": u32(self.locktime), b"\4": size(len(self.inputs))}
        return [
            header | {b"\5": size(len(self.outputs)), b"\xfb": u32(self.version)} | self.fields,
            *({b"\x0e": i.txid, b"\x0f": u32(i.number), b"\x10": u32(i.sequence)} | i.fields for i in self.inputs),
            *({b"\3": struct.pack("<Q", o.amount), b"\4": o.script} | o.fields for o in self.outputs),
        ]

    def encode(self) -> bytes:
        return encode(self.maps())


def encode(maps: Sequence[dict[bytes, bytes]]) -> bytes:
    return b"psbt\xff" + b"".join(b"".join(sized(k) + sized(v) for k, v in each.items()) + b"\0" for each in maps)


def derivation(owner: Wallet, path: Sequence[int], output: bool = False) -> dict[bytes, bytes]:
    """Return the fields by which an input or an output claims to be the wallet's."""
    child, origin = owner.child(path), owner.fingerprint + b"".join(map(u32, path))
    if not owner.taproot:
        return {(b"\2" if output else b"\6") + child: origin}
    return {(b"\7" if output else b"\x16") + child[1:]: b"\0" + origin, b"\5" if output else b"\x17": child[1:]}


def coin(owner: Wallet, path: Sequence[int], amount: int, seed: object = 0) -> Input:
    """Return an input that spends a new coin of the wallet. Another `seed` gives another coin."""
    spent = Output(amount, owner.script(path))
    funding = Draft([Input(sha256d(repr((seed, path)).encode()), 0)], [Output(1_000, CAROL_SCRIPT), spent])
    whole = {} if owner.taproot else {b"\0": funding.transaction(witness=[b"\x30" * 71, b"\2" * 33])}
    return Input(sha256d(funding.transaction()), 1, spent, whole | {b"\1": spent.encode()} | derivation(owner, path))


def change_output(owner: Wallet, path: Sequence[int], amount: int) -> Output:
    return Output(amount, owner.script(path), derivation(owner, path, output=True))


def draft(
    owner: Wallet,
    recipients: Sequence[tuple[str | bytes, int]] = ((BOB, 50_000),),
    *,
    inputs: int = 1,
    change: int = 20_000,
    fee: int = 1_000,
    version: int = 0,
    seed: object = 0,
) -> Draft:
    """Return a payment from coins at m/0/0, m/0/1, … with `change` (if not 0) to m/1/0 as the last output.

    Two drafts with equal wallet, total, `inputs` and `seed` spend the same coins.
    """
    outputs = [Output(amount, script_of(recipient)) for recipient, amount in recipients]
    outputs += [change_output(owner, (1, 0), change)] if change else []
    each, rest = divmod(sum(output.amount for output in outputs) + fee, inputs)
    coins = [coin(owner, (0, index), each + (index < rest), seed) for index in range(inputs)]
    return Draft(coins, outputs, version)


def psbt(owner: Wallet, recipients: Sequence[tuple[str | bytes, int]] = ((BOB, 50_000),), **options) -> bytes:
    """Return the bytes of `draft`."""
    return draft(owner, recipients, **options).encode()


def text(data: bytes) -> str:
    """Return a PSBT as the API takes it."""
    return base64.b64encode(data).decode()


def signatures(data: bytes, owner: Wallet, secret: bytes = SECRET) -> list[bytes]:
    """Return a signature for each input, for a wallet that `wallet` has made."""
    return [sign(owner, each.path, each.sighash, secret) for each in read(data, owner).inputs]


def sign(owner: Wallet, path: Sequence[int], sighash: bytes, secret: bytes = SECRET) -> bytes:
    """Return the signature of a child. It derives the private key without wallycore."""
    key, chain_code = coincurve.PrivateKey(secret), owner.chain_code
    for index in path:
        digest = hmac.digest(chain_code, key.public_key.format() + index.to_bytes(4), "sha512")
        key, chain_code = key.add(digest[:32]), digest[32:]
    if not owner.taproot:
        return key.sign(sighash, hasher=None)
    point, tag = key.public_key.format(), hashlib.sha256(b"TapTweak").digest()
    even = key if point[0] == 2 else coincurve.PrivateKey.from_int(ORDER - key.to_int())
    return even.add(hashlib.sha256(tag + tag + point[1:]).digest()).sign_schnorr(sighash, bytes(32))
