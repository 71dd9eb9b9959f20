"""The comparison of a PSBT's reading with the reference, for tests and for the fuzzer."""

import struct

from tests.references import bitcoin as reference
from tests.transactions.bitcoin import samples as s
from transactions import bitcoin
from transactions.effects import Effect


def check_spend(psbt: bytes, wallet: bitcoin.Wallet) -> None:
    """Assert that a readable PSBT's effects and hashes are those of the transaction that the reference finds in it."""
    spend = bitcoin.read(psbt, wallet)
    tx, spent = reference.unsigned(psbt)
    maps = reference.maps(psbt)
    assert spend.txid == tx.txid[::-1].hex()
    assert len(set(tx.outpoints)) == len(spend.inputs) <= bitcoin.MAX_INPUTS
    coins = [(each[31::-1].hex(), int.from_bytes(each[32:], "little")) for each in tx.outpoints]
    assert spend.reading.coins == tuple(f"{txid}:{number}" for txid, number in sorted(coins))
    for index, each in enumerate(spend.inputs):
        kind = int.from_bytes(maps[1 + index].get(b"\3", b"\0" if wallet.taproot else b"\1"), "little")
        assert reference.script(spent[index]) == wallet.script(each.path)
        if wallet.taproot:
            assert (kind, each.sighash) in [(known, reference.bip341(tx, spent, index, known)) for known in (0, 1)]
        else:
            assert (kind, each.sighash) == (1, reference.bip143(tx, spent, index))
            assert b"\0" in maps[1 + index], "the amount is not proven"

    *transfers, fee = spend.reading.effects
    outputs = zip(tx.outputs, maps[1 + len(spent) :], strict=True)
    change = [_is_change(output, fields, wallet) for output, fields in outputs]
    paid = [output for output, own in zip(tx.outputs, change, strict=True) if not own]
    kept = sum(reference.amount(output) for output, own in zip(tx.outputs, change, strict=True) if own)
    assert [s.Output(each.amount, s.script_of(each.to)).encode() for each in transfers] == paid
    assert [each.kind for each in spend.reading.effects] == ["transfer"] * len(paid) + ["fee"]
    assert (
        sum(each.amount for each in transfers) + kept + fee.amount == sum(map(reference.amount, spent)) <= 21 * 10**14
    )
    assert fee.amount >= 0
    assert len(transfers) <= bitcoin.MAX_RECIPIENTS
    assert all(bitcoin.canonical_address(each.to) == each.to for each in transfers)
    assert all(Effect.from_json(each.to_json()) == each for each in spend.reading.effects)


def check_signed(psbt: bytes, wallet: bitcoin.Wallet) -> None:
    """Assert that signing adds a signature to each input, fixes inputs and outputs, and changes nothing else."""
    signatures = s.signatures(psbt, wallet)
    expected = reference.maps(psbt)
    for fields, each, signature in zip(expected[1:], bitcoin.read(psbt, wallet).inputs, signatures, strict=False):
        name = b"\x13" if wallet.taproot else b"\2" + wallet.child(each.path)
        fields[name] = signature + (b"" if wallet.taproot and fields.get(b"\3") != s.u32(1) else b"\1")
    if b"\6" in expected[0]:
        expected[0][b"\6"] = bytes([expected[0][b"\6"][0] & 0xFC])
    assert bitcoin.with_signatures(psbt, wallet, signatures) == s.encode(expected)


def _is_change(output: bytes, fields: dict[bytes, bytes], wallet: bitcoin.Wallet) -> bool:
    origins = [value for name, value in fields.items() if name[0] == 2 or (name[0], value[:1]) == (7, b"\0")]
    paths = [struct.unpack("<2I", origin[-8:]) for origin in origins if len(origin) >= 12]
    return any(path[0] < 2 and path[1] < 100_000 and wallet.script(path) == reference.script(output) for path in paths)
