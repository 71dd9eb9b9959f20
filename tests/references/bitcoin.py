"""Bitcoin's transactions, their signature hashes (BIP143, BIP341), and the transaction in a PSBT (BIP174, BIP370).

It assumes well-formed bytes. Only the sighash types ALL and DEFAULT exist here.
"""

import hashlib
from io import BytesIO
from typing import NamedTuple


class Transaction(NamedTuple):
    """A transaction without its witnesses. Each part is in its encoded form."""

    version: bytes
    outpoints: list[bytes]
    scripts: list[bytes]
    sequences: list[bytes]
    outputs: list[bytes]
    locktime: bytes

    @property
    def txid(self) -> bytes:
        inputs = [a + _sized(b) + c for a, b, c in zip(self.outpoints, self.scripts, self.sequences, strict=True)]
        lists = [_size(len(items)) + b"".join(items) for items in (inputs, self.outputs)]
        return _twice(self.version, *lists, self.locktime)


def _once(*parts: bytes) -> bytes:
    return hashlib.sha256(b"".join(parts)).digest()


def _twice(*parts: bytes) -> bytes:
    return _once(_once(*parts))


def _size(number: int) -> bytes:
    if number < 0xFD:
        return bytes([number])
    return b"\xfd" + number.to_bytes(2, "little") if number < 2**16 else b"\xfe" + number.to_bytes(4, "little")


def _sized(data: bytes) -> bytes:
    return _size(len(data)) + data


def _number(stream: BytesIO) -> int:
    first = stream.read(1)[0]
    return first if first < 0xFD else int.from_bytes(stream.read(2 ** (first - 0xFC)), "little")


def _bytes(stream: BytesIO) -> bytes:
    return stream.read(_number(stream))


def amount(output: bytes) -> int:
    return int.from_bytes(output[:8], "little")


def script(output: bytes) -> bytes:
    return _bytes(BytesIO(output[8:]))


def transaction(data: bytes) -> Transaction:
    stream = BytesIO(data[6:] if data[4:6] == b"\0\1" else data[4:])
    inputs = [(stream.read(36), _bytes(stream), stream.read(4)) for _ in range(_number(stream))]
    outputs = [stream.read(8) + _sized(_bytes(stream)) for _ in range(_number(stream))]
    return Transaction(data[:4], *([each[part] for each in inputs] for part in range(3)), outputs, data[-4:])


def bip143(tx: Transaction, spent: list[bytes], index: int) -> bytes:
    """Return the hash of a P2WPKH input for ALL. `spent` has the output that each input spends."""
    code = b"\x19\x76\xa9\x14" + script(spent[index])[2:] + b"\x88\xac"
    own = tx.outpoints[index] + code + spent[index][:8] + tx.sequences[index]
    shared = _twice(*tx.outpoints) + _twice(*tx.sequences)
    return _twice(tx.version, shared, own, _twice(*tx.outputs), tx.locktime, b"\1\0\0\0")


def bip341(tx: Transaction, spent: list[bytes], index: int, sighash_type: int) -> bytes:
    """Return the hash of a spend by the key path, without an annex."""
    lists = (tx.outpoints, [each[:8] for each in spent], [each[8:] for each in spent], tx.sequences, tx.outputs)
    message = bytes([sighash_type]) + tx.version + tx.locktime + b"".join(_once(*items) for items in lists)
    return _once(_once(b"TapSighash") * 2, b"\0", message, b"\0", index.to_bytes(4, "little"))


def maps(psbt: bytes) -> list[dict[bytes, bytes]]:
    stream, found = BytesIO(psbt[5:]), []
    while stream.tell() < len(psbt) - 5:
        found.append({key: _bytes(stream) for key in iter(lambda: _bytes(stream), b"")})
    return found


def unsigned(psbt: bytes) -> tuple[Transaction, list[bytes]]:
    """Return a PSBT's transaction, and the output that each input spends."""
    header, *rest = maps(psbt)
    tx = transaction(header[b"\0"]) if b"\0" in header else _assembled(header, rest)
    spent = []
    for outpoint, fields in zip(tx.outpoints, rest, strict=False):
        if b"\0" in fields:
            previous = transaction(fields[b"\0"])
            assert previous.txid == outpoint[:32]
            spent.append(previous.outputs[int.from_bytes(outpoint[32:], "little")])
        else:
            spent.append(fields[b"\1"])
    return tx, spent


def _assembled(header: dict[bytes, bytes], rest: list[dict[bytes, bytes]]) -> Transaction:
    count = _number(BytesIO(header[b"\4"]))
    inputs, outputs = rest[:count], rest[count:]
    locked = [each for each in inputs if b"\x11" in each or b"\x12" in each]
    kind = b"\x12" if all(b"\x12" in each for each in locked) else b"\x11"  # a height, if all can have one
    locktimes = [each[kind] for each in locked] or [header.get(b"\3", bytes(4))]
    return Transaction(
        header[b"\2"],
        [each[b"\x0e"] + each[b"\x0f"] for each in inputs],
        [b""] * count,
        [each.get(b"\x10", b"\xff" * 4) for each in inputs],
        [each[b"\3"] + _sized(each[b"\4"]) for each in outputs],
        max(locktimes, key=lambda value: value[::-1]),
    )
