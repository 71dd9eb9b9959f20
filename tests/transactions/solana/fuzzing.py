"""The part of `make fuzz-readers` for Solana. An input that begins with `A` is an address, and any other a message.

LiteSVM executes each transaction that is read. It must not take more from the signer than the effects say.
"""

import random
import time
from contextlib import suppress
from functools import cache

import atheris
from solders.instruction import CompiledInstruction
from solders.message import Message, MessageHeader, MessageV0, MessageV1, from_bytes_versioned, to_bytes_versioned

from tests.transactions.solana import samples as s
from tests.transactions.solana.chain import MINTS, Chain, taken
from transactions import solana
from transactions.effects import Effect, Reading
from transactions.solana.programs import PRECOMPILES, SYSTEM

MAX_SIZE = 4096
CPU_SECONDS_FOR_A_READING = 2  # instrumented code is several times slower
SIGNER = s.raw(s.SIGNER)
TOKEN_ACCOUNTS = [solana.token_account(each, MINTS[p], p) for each in (s.SIGNER, s.ALICE, s.BOB) for p in MINTS]
IN_TABLE = [s.SIGNER, s.ALICE, s.BOB, *MINTS.values(), *TOKEN_ACCOUNTS, SYSTEM, *MINTS]
ADDRESSES = list(dict.fromkeys(map(s.key, (*IN_TABLE, s.NONCE, s.PROGRAM, *solana.KNOWN_PROGRAMS))))
NUMBERS = [number.to_bytes(8, "little") for number in (0, 1, 10**6, 10**9, 2**63, 2**64 - 1)]
WORDS = [*map(bytes, ADDRESSES), *NUMBERS, b"\2\0\0\0", b"\4\0\0\0", b"\xffsolana offchain", "\u202e".encode()]


def seeds() -> list[bytes]:
    payments = [
        [s.advance_nonce(), s.unit_price(5), s.unit_limit(9000), s.transfer(s.BOB, 10**9), s.memo("Invoice 7")],
        [s.transfer(s.SIGNER, 5, source=s.ALICE), s.transfer(s.ALICE, 7), s.call(s.PROGRAM, b"data", s.BOB)],
        [s.unit_price(10**6), *(s.call(program, b"\1\0") for program in PRECOMPILES)],
        s.create_nonce(),
        [s.revoke(), s.close_account(), s.withdraw_nonce()],
        [s.transfer_with_fee(s.ALICE, 500, 0, MINTS[s.TOKEN_2022])],
    ]
    for program, mint in MINTS.items():
        token = {"mint": mint, "program": program}
        payments += [
            [s.create_token_account(s.BOB, **token), s.token_transfer(s.BOB, 5, **token)],
            [s.token_transfer(s.SIGNER, 5, owner=s.ALICE, **token), s.token_transfer(s.ALICE, 9, **token)],
        ]
    forms = ({}, {"version": "v0", "payer": s.ALICE}, {"table": IN_TABLE[:3]}, {"table": IN_TABLE}, {"priority_fee": 9})
    messages = [s.message(*each, **form) for each in payments for form in forms]
    return [*messages, b"Sign in to example.com\n", b"ab" * 32, b"A" + s.BOB.encode()]


@cache
def chain() -> Chain:
    made = Chain(verifies=False)
    made.put_table(IN_TABLE)
    return made


def check(data: bytes) -> None:
    """Read one input, and assert what must hold for every reading."""
    if data.startswith(b"A"):
        with suppress(solana.Unreadable):
            text = data[1:].decode(errors="replace")
            assert solana.canonical_address(text) == text
    begun = time.process_time()
    try:
        reading, message = solana.read(data, SIGNER), ""
    except solana.Unreadable as error:
        reading, message = None, str(error)
    assert time.process_time() - begun < CPU_SECONDS_FOR_A_READING
    assert message.isprintable()
    assert len(message) < 1000
    if reading is None:
        return
    assert all(Effect.from_json(effect.to_json()) == effect for effect in reading.effects)
    if reading.form == "text":
        assert reading.text == data.decode()
    else:
        _check_transaction(data, reading)


def _check_transaction(data: bytes, reading: Reading) -> None:
    kinds = [effect.kind for effect in reading.effects]
    assert kinds.index("fee") == len(kinds) - 1 <= solana.MAX_INSTRUCTIONS
    assert "text" not in kinds
    if any(effect.owner for effect in reading.effects):
        return  # such an instruction can take anything, so no rule allows it
    svm, message = chain().svm, from_bytes_versioned(data)
    accounts = {key: svm.get_account(key) for key in (*message.account_keys, *map(s.key, IN_TABLE))}
    before = chain().balances(s.SIGNER)
    chain().run(data)
    assert before - chain().balances(s.SIGNER) <= taken(reading)
    assert str(svm.get_account(s.key(s.SIGNER)).owner) == SYSTEM
    for key, account in accounts.items():  # so that an input fails alone too
        if svm.get_account(key) != account:
            svm.set_account(key, account) if account else chain().put(str(key), SYSTEM, b"", 0)


def mutate(data: bytes, max_size: int, seed: int) -> bytes:
    """Change bytes, or one part of a message, because most changes of bytes only break a length or an address."""
    rng = random.Random(seed)
    if rng.random() < 0.8:
        with suppress(ValueError, IndexError, OverflowError):
            return _changed(from_bytes_versioned(data), rng)[:max_size]
    return atheris.Mutate(data, max_size)


def _changed(message: Message | MessageV0 | MessageV1, rng: random.Random) -> bytes:
    """Return the message with one account or instruction added, replaced, moved or removed, or with another header."""
    keys, instructions, header = message.account_keys, message.instructions, bytearray(bytes(message.header))
    choice = rng.random()
    if choice < 0.15:
        keys[rng.randrange(len(keys))] = rng.choice(ADDRESSES)
    elif choice < 0.22:
        keys.append(rng.choice(ADDRESSES))
    elif choice < 0.3:
        first, second = rng.randrange(len(keys)), rng.randrange(len(keys))
        keys[first], keys[second] = keys[second], keys[first]
    elif choice < 0.36:
        header[rng.randrange(3)] = rng.randrange(len(keys) + 1)
    elif choice < 0.44:
        instructions.insert(rng.randrange(len(instructions) + 1), rng.choice(instructions))
    elif choice < 0.52:
        del instructions[rng.randrange(len(instructions))]
    else:
        place = rng.randrange(len(instructions))
        instructions[place] = _changed_instruction(instructions[place], len(keys), rng)
    blockhash = message.recent_blockhash
    if isinstance(message, MessageV1):
        return to_bytes_versioned(MessageV1(MessageHeader(*header), message.config, blockhash, keys, instructions))
    if isinstance(message, MessageV0):
        tables = message.address_table_lookups
        return to_bytes_versioned(MessageV0(MessageHeader(*header), keys, blockhash, instructions, tables))
    return bytes(Message.new_with_compiled_instructions(*header, keys, blockhash, instructions))


def _changed_instruction(instruction: CompiledInstruction, keys: int, rng: random.Random) -> CompiledInstruction:
    program, data, accounts = instruction.program_id_index, instruction.data, bytearray(instruction.accounts)
    choice = rng.random()
    if choice < 0.1:
        program = rng.randrange(keys)
    elif choice < 0.55:
        place = rng.randrange(len(accounts) + 1)
        accounts[place : place + rng.randrange(2)] = [rng.randrange(keys + 2)] * rng.choice((0, 1, 1, 1))
    elif choice < 0.7:
        start = rng.choice((1, 4))
        data = data[:start] + rng.choice(NUMBERS) + data[start + 8 :]
    else:
        data = atheris.Mutate(data or b"\0", len(data) + rng.choice((1, 40)))
    return CompiledInstruction(program, data, bytes(accounts))
