"""The part of `make fuzz-readers` for Bitcoin. An input that begins with `A` is an address, and any other a PSBT.

Each PSBT that is read must agree with the reference, and must be signed without another change.
"""

import random
import time
from contextlib import suppress

import atheris

from tests.references import bitcoin as reference
from tests.transactions.bitcoin import samples as s
from tests.transactions.bitcoin.invariants import check_signed, check_spend
from transactions import bitcoin
from transactions.bitcoin.fields import split

MAX_SIZE = bitcoin.MAX_PSBT
CPU_SECONDS_FOR_A_READING = 2  # instrumented code is several times slower
WALLETS = (s.wallet(), s.wallet(taproot=True, network="regtest"))
NUMBERS = [
    *map(s.u32, (0, 1, 2, 3, 0x81, 99_999, 100_000, 499_999_999, 500_000_000, 2**30, 2**31, 2**32 - 1)),
    *(number.to_bytes(8, "little") for number in (0, 21 * 10**14, 21 * 10**14 + 1, 2**63)),
]
SCRIPTS = [b"\x76\xa9\x14" + bytes(20) + b"\x88\xac", b"\xa9\x14" + bytes(20) + b"\x87", b"\x51\x20" + b"\1" * 32]
WORDS = [bitcoin.MAGIC, b"\xfd\0\1", b"\x6a", b"\x51\x02\x4e\x73", b"bc1", WALLETS[0].fingerprint, *NUMBERS, *SCRIPTS]


def seeds() -> list[bytes]:
    drafts = []
    for wallet in WALLETS:
        for version in (0, 2):
            rich = s.draft(wallet, [(script, 1) for script in SCRIPTS], inputs=2, version=version)
            rich.inputs[0].fields[b"\3"] = s.u32(1)
            rich.inputs[1] = s.coin(wallet, (), 10**8)
            rich.fields = {
                b"\xfc\1x\0": b"own",
                b"\1\4\x88\xb2\x1e" + bytes(41) + wallet.public_key: wallet.fingerprint,
            }
            if version:
                rich.fields[b"\6"] = b"\3"
                rich.inputs[0].fields |= {b"\x11": s.u32(600_000_000), b"\x12": s.u32(7)}
            drafts += [(wallet, s.draft(wallet, version=version).encode()), (wallet, rich.encode())]
    signed = [bitcoin.with_signatures(psbt, wallet, s.signatures(psbt, wallet)) for wallet, psbt in drafts]
    addresses = (s.BOB, s.CAROL.upper(), WALLETS[1].address(()), "1BvBMSEYstWetqTFn5Au4m4GFg7xJaNVN2")
    largest = s.psbt(WALLETS[1], inputs=bitcoin.MAX_INPUTS)
    return [*(psbt for _, psbt in drafts), *signed, largest, *(b"A" + each.encode() for each in addresses)]


def check(data: bytes) -> None:
    """Read one input for both kinds of wallet, and assert what must hold for every reading."""
    if data.startswith(b"A"):
        with suppress(bitcoin.Unreadable):
            text = data[1:].decode(errors="replace")
            assert bitcoin.canonical_address(text) in (text, text.lower())
            assert bitcoin.networks_of(text)
        return
    for wallet in WALLETS:
        if message := _refusal(data, wallet):
            assert message.isprintable()
            assert len(message) < 1000
            continue
        check_spend(data, wallet)
        check_signed(data, wallet)
        with suppress(bitcoin.Unreadable):
            bitcoin.with_signatures(data, wallet, [data[-70:]] * len(bitcoin.read(data, wallet).inputs))
            raise AssertionError("a wrong signature was inserted")


def _refusal(data: bytes, wallet: bitcoin.Wallet) -> str:
    begun = time.process_time()
    try:
        bitcoin.read(data, wallet)
    except bitcoin.Unreadable as error:
        return str(error)
    finally:
        assert time.process_time() - begun < CPU_SECONDS_FOR_A_READING
    return ""


def mutate(data: bytes, max_size: int, seed: int) -> bytes:
    """Change bytes, or one field, because most changes of bytes only break a length."""
    rng = random.Random(seed)
    if rng.random() < 0.85:
        with suppress(bitcoin.Unreadable):
            maps = split(data)
            _change(maps, rng.choice(maps), rng)
            return s.encode(maps)[:max_size]
    return atheris.Mutate(data, max_size)


def _change(maps: list[dict[bytes, bytes]], fields: dict[bytes, bytes], rng: random.Random) -> None:
    """Add, copy, remove, rename or alter a field, or repeat a map."""
    choice = rng.random()
    if choice < 0.2 or not fields:
        name = bytes([rng.choice((*range(0x22), 0xFB, 0xFC))]) + rng.choice((b"", b"", WALLETS[0].public_key))
        fields[name] = rng.choice((b"", b"\7", WALLETS[0].public_key[1:], rng.randbytes(rng.randrange(70)), *WORDS))
        return
    name = rng.choice(list(fields))
    value = fields[name]
    if choice < 0.28:
        rng.choice(maps)[name] = value
    elif choice < 0.36:
        del fields[name]
    elif choice < 0.44:
        fields[atheris.Mutate(name, len(name) + 2)] = value
    elif choice < 0.47:
        maps.insert(maps.index(fields), dict(fields))
        for count in (b"\4", b"\5") if rng.random() < 0.5 else (b"\5", b"\4"):
            if len(maps[0].get(count, b"")) == 1:
                maps[0][count] = s.size(maps[0][count][0] + 1)
                break
    elif choice < 0.7:
        word, start = rng.choice(NUMBERS), rng.choice((0, max(0, len(value) - 4), rng.randrange(len(value) + 1)))
        fields[name] = value[:start] + word + value[start + len(word) :]
    else:
        fields[name] = atheris.Mutate(value or b"\0", len(value) + rng.choice((1, 40)))
    if b"\x0e" in fields and b"\0" in fields and rng.random() < 0.8:  # no mutation would find the new id
        with suppress(IndexError, OverflowError):
            fields[b"\x0e"] = reference.transaction(fields[b"\0"]).txid
