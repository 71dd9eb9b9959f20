"""`make fuzz-readers`: fuzzes the readers with Atheris. Any error but Unreadable, or a slow input, ends the run.

For Ethereum, an input that begins with `{` is typed data, one with `T` a text, and any other a message. Each other
reader has a module `fuzzing` in its folder, with MAX_SIZE, WORDS, `seeds`, `check` and `mutate`. The corpus is kept
between runs, and an input that fails is written beside it.
"""

import argparse
import json
import random
import sys
import time
from contextlib import suppress
from importlib import import_module
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import atheris

with atheris.instrument_imports(include=["transactions"]):
    from tests.transactions import samples as s
    from transactions import ethereum
    from transactions.effects import Effect, Unreadable

CPU_SECONDS_FOR_AN_INPUT = 2  # instrumented code is several times slower
SECONDS_FOR_A_HANG = 300  # by the clock, which also runs while other processes have the CPU
WORDS = [
    *("uint8", "uint256", "int8", "uint", "bytes", "bytes32", "bool", "string", "address", "[]", "[2]", "uint8[][1]"),
    *("EIP712Domain", "SafeTx", "Permit", "TokenPermissions", "Note", "Note[]", "operation", "chainId", "salt", "name"),
    *("type", "verifyingContract", "0x", "-0x1", "1e3", "NaN", "null", "\\u0000", "\\ud800", "\u202e", "\ufe0f", "\0"),
    *(ethereum.PERMIT2, s.SAFE, s.NOBODY, s.TRANSFER, f"0x{s.call(s.APPROVE, s.BOB, 1).hex()}"),
]
VALUES = [*WORDS, None, True, 0, 1, -1, 256, 2**256 - 1, 2**256, 0.5, "", "\ud800", "x" * 300, [], {}]


def seeds() -> list[bytes]:
    calls = [s.call(s.TRANSFER, s.BOB, 5), s.call(s.TRANSFER_FROM, s.ALICE, s.BOB, 5), s.call(s.APPROVE, s.BOB, 5)]
    access = ((s.raw(s.BOB), (bytes(32),)),)
    transactions = [
        *(s.transaction(type=kind, data=data, value=kind) for kind in range(4) for data in (b"", *calls)),
        s.transaction(type=0, chain_id=None, to=None, data=b"code", value=1),
        s.transaction(type=3, access_list=access, blob_hashes=(b"\1" * 32,), max_fee_per_blob_gas=2),
        s.transaction(access_list=((bytes(20), ()),) * 5690),
    ]
    documents = [
        *(s.permit(), s.authorization(), s.permit2_allowance(), s.permit2_allowance(20), s.permit2_transfer()),
        *(s.permit2_transfer(2, witnesses=1), s.safe_tx(to=s.SAFE, data=calls[0])),
        *(s.safe_tx(to=s.TOKEN, data=data, gasPrice=1, gasToken=s.TOKEN) for data in calls),
        s.one_field("Part[1][]", [[{"a": True, "b": "-1", "c": "0x01"}]], "Part(bool a,int8 b,bytes1 c)"),
        s.one_field("address[]", [s.BOB] * 2800),
    ]
    texts = [b"THello\n", b"T" + b"ab" * 32, "T\u2764\ufe0f\u00a0".encode(), ethereum.text_message(b"12 apples")]
    return [*(each.encode() for each in transactions), *map(s.encoded, documents), *texts]


def check(data: bytes) -> None:
    """Read one input, and assert what must hold for every reading."""
    begun = time.process_time()
    with suppress(ethereum.NotATransaction):
        ethereum.parse_transaction(data)
    try:
        if data.startswith(b"{"):
            reading = ethereum.read(ethereum.typed_data_message(data), data)
        else:
            reading = ethereum.read(ethereum.text_message(data[1:]) if data.startswith(b"T") else data)
    except Unreadable as error:
        message = str(error)
    else:
        message = ""
        assert 1 <= len(reading.effects) <= ethereum.MAX_EFFECTS
        assert all(Effect.from_json(effect.to_json()) == effect for effect in reading.effects)
        assert reading.form != "transaction" or ethereum.Unsigned.decode(data).encode() == data
    assert message.isprintable()
    assert len(message) < 1000
    assert time.process_time() - begun < CPU_SECONDS_FOR_AN_INPUT


def mutate(data: bytes, max_size: int, seed: int) -> bytes:
    """Change bytes, or one part of the structure, because most changes of bytes only break the JSON or the RLP."""
    rng = random.Random(seed)
    if rng.random() < 0.6:
        with suppress(ValueError, RecursionError):
            if data.startswith(b"{"):
                return json.dumps(_changed(json.loads(data), rng, VALUES)).encode()[:max_size]
            start = int(data[:1] < b"\xc0")
            item = _changed(ethereum.rlp.decode(data[start:])[0], rng, [b"", b"\0", b"\xff" * 33, []])
            return (data[:start] + ethereum.rlp.encode(item))[:max_size]
    return atheris.Mutate(data, max_size)


def _changed(value: Any, rng: random.Random, others: list[Any]) -> Any:
    """Return the value with one part replaced, nested, repeated, renamed or removed."""
    if isinstance(value, bytes) and rng.random() < 0.8:
        return atheris.Mutate(value, len(value) + 40)
    if not isinstance(value, dict | list) or not value or rng.random() < 0.05:
        return [value] if rng.random() < 0.1 else rng.choice(others)
    place = rng.choice(list(value) if isinstance(value, dict) else range(len(value)))
    choice = rng.random()
    if choice < 0.06:
        del value[place]
    elif choice > 0.12:
        value[place] = _changed(value[place], rng, others)
    elif isinstance(value, list):
        value += [value[place]] * rng.choice((1, 1, 30))
    else:
        value[rng.choice(WORDS)] = value[place] if choice < 0.09 else value.pop(place)
    return value


def reader_of(name: str) -> Any:
    """Return what the fuzzer needs to know about a reader."""
    if name == "kit":
        with atheris.instrument_imports(include=["keys", "mpc", "vertex_input"]):
            return import_module("tests.vertex.kits.fuzzing")
    if name != "ethereum":
        with atheris.instrument_imports(include=["transactions"]):
            return import_module(f"tests.transactions.{name}.fuzzing")
    words = [*(word.encode() for word in WORDS), *map(s.raw, (s.TRANSFER, s.TRANSFER_FROM, s.APPROVE)), b"\x19\x01"]
    return SimpleNamespace(MAX_SIZE=ethereum.MAX_SIZE, WORDS=words, seeds=seeds, check=check, mutate=mutate)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--minutes", type=float, default=10)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--reader", choices=("ethereum", "bitcoin", "solana", "kit"), default="ethereum")
    options = parser.parse_args()
    reader, folder = reader_of(options.reader), options.folder / options.reader
    inputs, dictionary = folder / "inputs", folder / "dictionary"
    inputs.mkdir(parents=True, exist_ok=True)
    for index, seed in enumerate(reader.seeds()):
        (inputs / f"seed-{index}").write_bytes(seed)
    dictionary.write_text("".join('"' + "".join(f"\\x{byte:02x}" for byte in word) + '"\n' for word in reader.WORDS))
    flags = {
        "dict": dictionary,
        "artifact_prefix": f"{folder}/",
        "max_total_time": round(options.minutes * 60),
        "max_len": reader.MAX_SIZE + 100,
        "timeout": SECONDS_FOR_A_HANG,
        "seed": options.seed,
        "entropic_scale_per_exec_time": 1,
        "print_final_stats": 1,
    }
    arguments = [sys.argv[0], str(inputs), *(f"-{name}={value}" for name, value in flags.items())]
    atheris.Setup(arguments, reader.check, custom_mutator=reader.mutate)
    atheris.Fuzz()


if __name__ == "__main__":
    main()
