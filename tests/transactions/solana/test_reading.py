"""The effects of Solana's messages, and the messages that are refused."""

import pytest
from solders.instruction import AccountMeta, Instruction
from solders.message import MessageV1, TransactionConfig, to_bytes_versioned
from solders.pubkey import Pubkey

from tests.transactions.solana import samples as s
from tests.transactions.solana.samples import ALICE, BOB, MINT, NONCE, PROGRAM, SIGNER, TOKEN, TOKEN_2022, call, message
from transactions import solana
from transactions.effects import Effect, Reading, Unreadable
from transactions.solana import messages
from transactions.solana.programs import ASSOCIATED_TOKEN, COMPUTE_BUDGET, MEMO, SYSTEM

FEE, RENT = s.SIGNATURE_FEE, s.TOKEN_RENT
PAY, PAY_TOKEN, CREATE = s.transfer(BOB, 5), s.token_transfer(BOB, 7), s.create_token_account(BOB)
OWN, OF_BOB = (solana.token_account(owner, MINT, TOKEN) for owner in (SIGNER, BOB))
LEGACY, V0, V1 = (message(PAY, version=version) for version in s.FORMATS)


def read(raw: bytes) -> Reading:
    return solana.read(raw, s.raw(SIGNER))


def effect(kind: str, **fields: object) -> Effect:
    return Effect(kind=kind, chain="solana", **fields)


def tokens(to: str, account: str = OF_BOB, program: str = TOKEN) -> Effect:
    return effect("transfer", asset=MINT, amount=7, to=to, token_account=account, contract=program)


def other(instruction: Instruction, owner: str = "") -> Effect:
    return effect(
        "other", contract=str(instruction.program_id), selector=f"0x{instruction.data[:8].hex()}", owner=owner
    )


def altered(instruction: Instruction, data: bytes | None = None, accounts: dict[int, str] | None = None) -> Instruction:
    """Return an instruction with other data, or with other or further accounts at these positions."""
    changed = {place: AccountMeta(s.key(each), each == SIGNER, True) for place, each in (accounts or {}).items()}
    listed = dict(enumerate(instruction.accounts)) | changed
    return Instruction(instruction.program_id, instruction.data if data is None else data, list(listed.values()))


def patched(raw: bytes, place: int, new: bytes) -> bytes:
    return raw[:place] + new + raw[place + len(new) :]


def padded(size: int, version: str) -> bytes:
    """Return a message that has this size with its one signature."""
    rest = len(message(s.memo("a" * 200), version=version)) - 200 + 64 + (version != "v1")
    return message(s.memo("a" * (size - rest)), version=version)


SOL = effect("transfer", amount=5, to=BOB)
UNKNOWN = call(PROGRAM, b"0123456789", BOB)
AS_MEMBER = altered(PAY_TOKEN, accounts={3: ALICE, 4: SIGNER})
ODD_PROGRAM = s.create_token_account(BOB, program=PROGRAM)
OF_BOB_2022 = solana.token_account(BOB, MINT, TOKEN_2022)
# The instructions of a transaction for which SIGNER pays, its effects, and its fee.
READ = {
    "no instruction": ([], [], FEE),
    "SOL": ([PAY, PAY], [SOL, SOL], FEE),
    "SOL with a reference of Solana Pay": ([altered(PAY, accounts={2: ALICE})], [SOL], FEE),
    "the highest amount": ([s.transfer(BOB, 2**64 - 1)], [effect("transfer", amount=2**64 - 1, to=BOB)], FEE),
    "SOL from another account": ([s.transfer(SIGNER, 5, source=ALICE)], [], 2 * FEE),
    "a token": ([PAY_TOKEN], [tokens(OF_BOB)], FEE),
    "a token from another account": ([s.token_transfer(SIGNER, 7, owner=ALICE)], [], 2 * FEE),
    "a token with further accounts": ([altered(PAY_TOKEN, accounts={4: PROGRAM, 5: SIGNER})], [tokens(OF_BOB)], FEE),
    "a token of a multisig": ([AS_MEMBER], [other(AS_MEMBER, SIGNER)], FEE),
    "a new token account": ([CREATE, PAY_TOKEN], [tokens(BOB)], FEE + RENT),
    "a token account that is created last": ([PAY_TOKEN, CREATE], [tokens(BOB)], FEE + RENT),
    "a token account that is created twice": ([CREATE, CREATE], [effect("transfer", to=BOB)] * 2, FEE + 2 * RENT),
    "rent of another payer": ([s.create_token_account(BOB, ALICE), PAY_TOKEN], [tokens(BOB)], 2 * FEE),
    "the signer's own token account": ([s.create_token_account(SIGNER)], [], FEE + RENT),
    "a claimed owner": ([altered(CREATE, accounts={2: ALICE}), PAY_TOKEN], [tokens(OF_BOB)], FEE + RENT),
    "the owner of another account": (
        [s.create_token_account(ALICE), PAY_TOKEN],
        [tokens(OF_BOB), effect("transfer", to=ALICE)],
        FEE + RENT,
    ),
    "an account of an unknown token program": ([ODD_PROGRAM], [other(ODD_PROGRAM, SIGNER)], FEE),
    "Token-2022": (
        [s.create_token_account(BOB, program=TOKEN_2022), s.token_transfer(BOB, 7, program=TOKEN_2022)],
        [tokens(BOB, OF_BOB_2022, TOKEN_2022)],
        FEE + s.TOKEN_2022_RENT,
    ),
    "a price with its limit, rounded up": ([s.unit_limit(1001), s.unit_price(1000)], [], FEE + 2),
    "a price without a limit": ([s.unit_price(10**6), PAY, UNKNOWN], [SOL, other(UNKNOWN)], FEE + 206_000),
    "a limit without a price": ([s.unit_limit(10**6)], [], FEE),
    "heap and loaded data": ([call(COMPUTE_BUDGET, kind + b"\0\0\1\0") for kind in (b"\1", b"\4")], [], FEE),
    "a durable nonce": ([s.advance_nonce(), PAY], [effect("durable_nonce", contract=NONCE), SOL], FEE),
    "another's durable nonce": ([s.advance_nonce(authority=ALICE)], [effect("durable_nonce", contract=NONCE)], 2 * FEE),
    "a nonce that is advanced later": ([PAY, s.advance_nonce()], [SOL, other(s.advance_nonce(), SIGNER)], FEE),
    "a program without data": ([call(PROGRAM)], [effect("other", contract=PROGRAM, selector="0x")], FEE),
}


@pytest.mark.parametrize("case", READ)
def test_transaction_has_the_same_effects_in_every_format(case: str) -> None:
    instructions, effects, fee = READ[case]
    expected = Reading(form="transaction", effects=(*effects, effect("fee", amount=fee)), chain="solana")
    assert [read(message(*instructions, version=version)) for version in s.FORMATS] == [expected] * 3


TAKING = {
    "an unknown program": call(PROGRAM, b"", BOB, SIGNER),
    "Assign": call(SYSTEM, b"\1\0\0\0" + s.raw(PROGRAM), SIGNER),
    "CreateAccount": call(SYSTEM, bytes(52), SIGNER, BOB),
    "WithdrawNonceAccount": call(SYSTEM, b"\5" + bytes(11), NONCE, BOB, SIGNER),
    "TransferWithSeed": call(SYSTEM, b"\x0b" + bytes(51), ALICE, SIGNER, BOB),
    "a token's Transfer, which names no mint": call(TOKEN, b"\3" + bytes(8), OWN, OF_BOB, SIGNER),
    "Approve": call(TOKEN, b"\4" + bytes(8), OWN, BOB, SIGNER),
    "SetAuthority": call(TOKEN_2022, b"\6\2\1" + s.raw(BOB), OWN, SIGNER),
    "CloseAccount": call(TOKEN, b"\x09", OWN, BOB, SIGNER),
    "RecoverNested": altered(CREATE, b"\2"),
    "Create with further data": altered(CREATE, b"\1\0"),
    "Create with the signer as a further account": altered(CREATE, accounts={0: ALICE, 6: SIGNER}),
}


@pytest.mark.parametrize("case", TAKING)
def test_unknown_instruction_that_gets_the_signer_names_it_as_owner(case: str) -> None:
    assert read(message(TAKING[case])).effects == (other(TAKING[case], SIGNER), effect("fee", amount=FEE))


def test_priority_fee_of_format_v1_is_part_of_the_fee() -> None:
    assert read(message(PAY, priority_fee=10**9)).effects == (SOL, effect("fee", amount=10**9 + FEE))


def test_signer_pays_only_rent_if_another_account_pays_the_fee() -> None:
    costly = {"payer": ALICE, "priority_fee": 10**9}
    assert read(message(s.unit_price(10**9), PAY, **costly)).effects == (SOL, effect("fee"))
    assert read(message(CREATE, **costly)).effects == (effect("transfer", to=BOB), effect("fee", amount=RENT))


def test_rent_for_an_owner_from_a_lookup_table_is_refused() -> None:
    with pytest.raises(Unreadable, match="instruction 1 pays rent"):
        read(message(CREATE, table=[BOB]))


def test_memos_are_the_text_of_a_transaction() -> None:
    reading = read(message(s.memo("Invoice 7"), s.memo(""), call(MEMO, b"ab" * 16, SIGNER)))
    assert (reading.text, reading.effects) == ("Invoice 7\n" + "ab" * 16, (effect("fee", amount=FEE),))


def test_lookup_table_may_supply_accounts_on_which_no_effect_depends() -> None:
    raw = message(CREATE, PAY_TOKEN, UNKNOWN, table=[OWN, SYSTEM, BOB])
    assert s.raw(OWN) not in raw
    assert read(raw).effects == (tokens(OF_BOB), other(UNKNOWN), effect("fee", amount=FEE + RENT))


@pytest.mark.parametrize(("version", "size"), [("legacy", 1232), ("v0", 1232), ("v1", 4096)])
def test_transaction_may_have_exactly_the_size_of_its_format(version: str, size: int) -> None:
    assert read(padded(size, version)).form == "transaction"
    with pytest.raises(Unreadable, match=f"has {size + 1:,} bytes .* only {size:,}"):
        read(padded(size + 1, version))


NEITHER, INVALID, IN_TABLE = "neither a Solana transaction", "header, indices or configuration", "from a lookup table"
ODD_HEAP = MessageV1.try_compile(s.key(SIGNER), [PAY], s.BLOCKHASH, TransactionConfig(heap_size=32 * 1024))
REFUSED = {
    **{f"half of {name}": (raw[:90], NEITHER) for name, raw in zip(s.FORMATS, (LEGACY, V0, V1), strict=True)},
    **{f"a byte after {raw[:1]}": (raw + b"\0", "followed by other bytes") for raw in (LEGACY, V0, V1)},
    "format v2": (b"\x82" + V1[1:], NEITHER),
    "a whole transaction": (b"\1" + bytes(64) + LEGACY, "followed by other bytes"),
    "a padded length": (LEGACY[:3] + b"\x83\0" + LEGACY[4:], NEITHER),
    "an unknown field of v1": (patched(V1, 7, b"\x80"), f"{NEITHER}|unknown field"),
    "half a priority fee": (patched(message(PAY, priority_fee=1), 4, b"\x0d"), NEITHER),
    "a heap of an invalid size": (to_bytes_versioned(ODD_HEAP).replace(b"\0\x80\0\0", b"\1\x80\0\0"), INVALID),
    "no signer": (patched(LEGACY, 0, b"\0"), INVALID),
    "more signers than accounts": (patched(V0, 1, b"\4"), INVALID),
    "a fee payer that is read-only": (patched(V1, 2, b"\1"), INVALID),
    **{
        f"an account's index in {raw[:1]}": (raw.replace(b"\0\1\x0c\2", b"\0\3\x0c\2"), INVALID) for raw in (LEGACY, V0)
    },
    "an account's index in v1": (patched(V1, len(V1) - 13, b"\3"), INVALID),
    "a program's index": (patched(LEGACY, len(LEGACY) - 17, b"\3"), INVALID),
    "a program from a table": (message(UNKNOWN, table=[BOB]).replace(b"\1\1\2\x0a", b"\2\1\2\x0a"), INVALID),
    "the signer twice": (LEGACY.replace(s.raw(BOB), s.raw(SIGNER)), f"{SIGNER} more than once"),
    "the signer twice in v1": (V1.replace(s.raw(BOB), s.raw(SIGNER)), f"{INVALID}|more than once"),
    "another's transaction": (message(s.transfer(SIGNER, 5, source=ALICE), payer=ALICE), f"{SIGNER} is not a signer"),
    "65 instructions": (message(*[s.memo("")] * 65), "has 65 instructions.* limit is 64"),
    "a recipient from a table": (
        message(PAY, table=[BOB]),
        rf"instruction 1 \(System\) takes the recipient {IN_TABLE}",
    ),
    "a token account from a table": (message(PAY_TOKEN, table=[OF_BOB]), f"recipient's token account {IN_TABLE}"),
    "a mint from a table": (message(PAY, PAY_TOKEN, table=[MINT]), rf"2 \(Token\) takes the mint {IN_TABLE}"),
    "a token program from a table": (message(CREATE, table=[TOKEN]), f"the token program {IN_TABLE}"),
    "a nonce from a table": (
        message(altered(s.advance_nonce(), b"\x09\0\0\0"), table=[NONCE]).replace(b"\x09\0\0\0", b"\4\0\0\0"),
        f"the nonce account {IN_TABLE}",
    ),
    "a transfer with further data": (message(altered(PAY, PAY.data + b"\0")), "13 bytes .* Transfer .* 12"),
    "a transfer without a recipient": (message(call(SYSTEM, PAY.data, SIGNER)), "too few accounts: Transfer needs 2"),
    "a token transfer with further data": (message(altered(PAY_TOKEN, PAY_TOKEN.data * 2)), "TransferChecked .* 10"),
    "a token transfer without authority": (message(call(TOKEN, PAY_TOKEN.data, OWN, MINT, OF_BOB)), "needs 4"),
    "a token account without accounts": (message(call(ASSOCIATED_TOKEN, b"", SIGNER)), "Create needs 6"),
    "a nonce with further data": (
        message(altered(s.advance_nonce(authority=ALICE), b"\4" + bytes(4))),
        "Account .* 4",
    ),
    "a nonce without an account": (message(call(SYSTEM, b"\4\0\0\0")), "AdvanceNonceAccount needs 1"),
    "two prices": (message(s.unit_price(10**9), s.unit_price(1)), "2 .Compute Budget. repeats SetComputeUnitPrice"),
    "two limits": (message(s.unit_limit(10**6), s.unit_limit(1)), "repeats SetComputeUnitLimit"),
    "a price with further data": (message(call(COMPUTE_BUDGET, b"\3" + bytes(9))), "SetComputeUnitPrice .* 9"),
    "the old RequestUnits, which had a fee": (message(call(COMPUTE_BUDGET, bytes(9))), "so the fee is unknown"),
    "a budget without data": (message(call(COMPUTE_BUDGET)), "so the fee is unknown"),
    "a memo that is no text": (message(call(MEMO, b"\xff")), "Memo. is not UTF-8"),
    "a memo that hides text": (message(s.memo("to \u202eboB")), "invisible character"),
    "a hash": (b"a" * 32, NEITHER),
    "a hash in hex": (b"ab" * 32, NEITHER),
    "a text with a control character": (b"Sign\0in", NEITHER),
    "a text that hides something": ("Sign\u200bin".encode(), NEITHER),
    "a long text": (b"a" * (solana.MAX_TEXT + 1), "65,537 bytes.* limit is 65,536"),
    "an off-chain message": (b"\xffsolana offchain\0\0\2\0hi", "off-chain format"),
}


@pytest.mark.parametrize("case", REFUSED)
def test_message_is_refused_by_name(case: str) -> None:
    with pytest.raises(Unreadable, match=REFUSED[case][1]):
        read(REFUSED[case][0])


@pytest.mark.parametrize(
    "text", ["Sign in to example.com\nNonce: 7", "Überweisung", f"I am {SIGNER}", "a" * 2**16], ids=len
)
def test_readable_text_is_a_text(text: str) -> None:
    assert read(text.encode()) == Reading(form="text", effects=(effect("text"),), chain="solana", text=text)


def test_text_that_contains_the_key_could_be_a_transaction() -> None:
    key = b"a key whose bytes are all text.."
    with pytest.raises(Unreadable, match=NEITHER):
        solana.read(b"I am " + key, key)


def test_panic_of_solders_is_a_refusal(monkeypatch: pytest.MonkeyPatch) -> None:
    def panic(raw: bytes) -> None:
        Pubkey.find_program_address([raw], s.key(PROGRAM))  # a seed may have 32 bytes

    with pytest.raises(BaseException, match="program address") as raised:
        panic(LEGACY)
    assert not isinstance(raised.value, Exception)
    monkeypatch.setattr("solders.message.from_bytes_versioned", panic)
    with pytest.raises(Unreadable, match=NEITHER):
        messages.decode(LEGACY)


def test_address_is_its_key_in_base58() -> None:
    assert (solana.address_of(bytes(32)), solana.address_of(s.raw(BOB))) == (SYSTEM, BOB)
    assert [solana.canonical_address(each) for each in solana.KNOWN_PROGRAMS] == list(solana.KNOWN_PROGRAMS)
    with pytest.raises(Unreadable, match="has 33 bytes"):
        solana.read(LEGACY, b"\2" + s.raw(SIGNER))


@pytest.mark.parametrize(
    "text",
    [None, 1, s.raw(BOB), "", BOB[:-2], f"1{BOB}", f" {BOB}", f"{BOB}\n", "z" * 44, "1" * 33, "0" * 44, "\ud800"],
    ids=ascii,
)
def test_text_that_is_not_32_bytes_in_base58_is_no_address(text: object) -> None:
    with pytest.raises(Unreadable, match="32 bytes in base58"):
        solana.canonical_address(text)
    with pytest.raises(Unreadable, match="32 bytes in base58"):
        solana.token_account(BOB, text, TOKEN)
