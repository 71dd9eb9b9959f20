"""The reader against Solana's own runtime (LiteSVM): the effects are what the balances show."""

import random
from collections import Counter

import pytest
from solders import system_program
from solders.hash import Hash
from solders.instruction import Instruction
from solders.pubkey import Pubkey

from tests.transactions.solana import samples as s
from tests.transactions.solana.chain import MINTS, SOL, TOKENS, Chain, taken
from transactions.effects import Reading
from transactions.solana import read, token_account
from transactions.solana.programs import MEMO_1, PRECOMPILES, SYSTEM

PAYMENTS = 100  # in each format
PLAIN_2022_RENT = 2_074_080  # of an account whose mint has no extension


@pytest.fixture
def chain() -> Chain:
    return Chain()


def reading_of(message: bytes) -> Reading:
    return read(message, s.raw(s.SIGNER))


def loss(chain: Chain, message: bytes, *, fails: bool = False) -> Counter[str]:
    before, error = chain.balances(s.SIGNER), chain.run(message)
    assert (error is not None) == fails, error
    return before - chain.balances(s.SIGNER)


def random_payment(rng: random.Random, recipients: list[str]) -> list[Instruction]:
    """Return a payment of SIGNER to each of these new accounts, with some other instructions."""
    instructions = []
    for to in recipients:
        if program := rng.choice((None, *MINTS)):
            token, payer = {"mint": MINTS[program], "program": program}, rng.choice((s.SIGNER, s.SIGNER, s.ALICE))
            instructions.append(s.create_token_account(to, payer, data=rng.choice((b"", b"\0", b"\1")), **token))
            instructions.append(s.token_transfer(to, rng.randrange(10 ** rng.randrange(12)), **token))
        else:
            instructions.append(s.transfer(to, rng.randrange(10**6, 10 ** rng.randrange(7, 12))))
    others = [
        *(s.unit_price(rng.randrange(10 ** rng.randrange(10))), s.unit_limit(rng.randrange(400_000, 2_000_000))),
        *(s.memo("Invoice 7"), s.call(MEMO_1, b"7"), s.transfer(s.BOB, SOL, source=s.ALICE)),
    ]
    for each in rng.sample(others, rng.randrange(len(others) + 1)):
        instructions.insert(rng.randrange(len(instructions) + 1), each)
    return instructions


@pytest.mark.parametrize("version", s.FORMATS)
def test_effects_equal_the_balances_for_random_payments(chain: Chain, version: str) -> None:
    rng = random.Random(version)
    for number in range(PAYMENTS):
        recipients = [s.address(f"recipient {number} {each}") for each in range(rng.randint(1, 3))]
        instructions, payer = random_payment(rng, recipients), rng.choice((s.SIGNER, s.SIGNER, s.ALICE))
        priority_fee = rng.randrange(SOL) if version == "v1" else None
        message = s.message(*instructions, payer=payer, version=version, priority_fee=priority_fee)
        reading = reading_of(message)
        # Two amounts are read, but not charged here: LiteSVM ignores v1's fee, and these mints have no extensions.
        uncharged = priority_fee or 0 if payer == s.SIGNER else 0
        for each in instructions:
            accounts = [str(account.pubkey) for account in each.accounts]
            uncharged += (s.TOKEN_2022_RENT - PLAIN_2022_RENT) * (accounts[::5] == [s.SIGNER, s.TOKEN_2022])
        assert loss(chain, message) + Counter({"": uncharged}) == taken(reading), number
        received = {to: +chain.balances(to) for to in recipients}
        assert {each.to: +Counter({each.asset: each.amount}) for each in reading.effects[:-1]} == received, number


@pytest.mark.parametrize("program", PRECOMPILES)
def test_signatures_of_a_precompile_are_charged_even_if_they_are_wrong(chain: Chain, program: str) -> None:
    message = s.message(s.call(program, b"\xff\0"))
    assert loss(chain, message, fails=True) == taken(reading_of(message)) == {"": 256 * s.SIGNATURE_FEE}


@pytest.mark.parametrize("program", PRECOMPILES)
def test_default_limit_covers_a_precompile(chain: Chain, program: str) -> None:
    message = s.message(s.unit_price(10**6), s.call(program, b"\1\0"))
    assert Counter({"": 2 * s.SIGNATURE_FEE}) < loss(chain, message, fails=True) <= taken(reading_of(message))


def test_default_limit_ends_at_the_highest_limit(chain: Chain) -> None:
    message = s.message(s.unit_price(10**6), *[s.memo("a")] * 8)
    assert loss(chain, message) == taken(reading_of(message)) == {"": s.SIGNATURE_FEE + 1_400_000}


def test_rent_covers_a_mint_with_every_extension_that_enlarges_its_accounts(chain: Chain) -> None:
    mint = MINTS[s.TOKEN_2022]
    sizes = {1: 108, 9: 0, 14: 64, 26: 33}  # transfer fee, not transferable, transfer hook, pausable
    extensions = [kind.to_bytes(2, "little") + size.to_bytes(2, "little") + bytes(size) for kind, size in sizes.items()]
    chain.put(
        mint, s.TOKEN_2022, chain.svm.get_account(s.key(mint)).data.ljust(165, b"\0") + b"\1" + b"".join(extensions)
    )
    message = s.message(s.create_token_account(s.BOB, mint=mint, program=s.TOKEN_2022))
    assert loss(chain, message) <= taken(reading_of(message))
    assert len(chain.svm.get_account(s.key(token_account(s.BOB, mint, s.TOKEN_2022))).data) == 195


def test_creating_a_token_account_fails_if_it_has_another_owner(chain: Chain) -> None:
    """The reader relies on this when it names the owner as the recipient."""
    account = token_account(s.ALICE, s.MINT, s.TOKEN)
    payment = s.message(s.create_token_account(s.ALICE), s.token_transfer(s.ALICE, 5))
    assert loss(chain, payment) == {"": s.SIGNATURE_FEE, s.MINT: 5}
    new_owner = s.call(s.TOKEN, b"\6\2\1" + s.raw(s.BOB), account, s.ALICE, signers=[s.ALICE])
    assert chain.run(s.message(new_owner, payer=s.ALICE)) is None
    assert loss(chain, payment, fails=True) == {"": s.SIGNATURE_FEE}


def test_lookup_table_cannot_supply_the_signer(chain: Chain) -> None:
    """The reader relies on this when it finds no effect in a transfer whose source comes from a table."""
    chain.put_table([s.SIGNER])
    hidden = s.call(SYSTEM, s.transfer(s.ALICE, SOL).data, s.BOB, s.ALICE)
    message = s.message(hidden, table=[s.BOB])
    assert taken(reading_of(message)) == {"": s.SIGNATURE_FEE}
    assert "AccountLoadedTwice" in chain.run(message)


@pytest.mark.parametrize("authority", [s.SIGNER, s.ALICE])
def test_transaction_with_a_durable_nonce_outlives_its_block(chain: Chain, authority: str) -> None:
    created = system_program.create_nonce_account(s.key(s.ALICE), s.key(s.NONCE), s.key(authority), SOL)
    assert chain.run(s.message(*created, payer=s.ALICE)) is None
    nonce = Hash(chain.svm.get_account(s.key(s.NONCE)).data[40:72])
    chain.svm = chain.svm.with_blockhash_check(True)
    chain.svm.expire_blockhash()
    advance, payment = s.advance_nonce(authority=authority), s.transfer(s.BOB, SOL)
    assert "BlockhashNotFound" in chain.run(s.message(payment, advance, blockhash=nonce))
    message = s.message(advance, payment, blockhash=nonce)
    assert [effect.kind for effect in reading_of(message).effects] == ["durable_nonce", "transfer", "fee"]
    assert loss(chain, message) == taken(reading_of(message))


def test_stated_fee_of_a_token_is_a_part_of_the_amount(chain: Chain) -> None:
    mint = MINTS[s.TOKEN_2022]
    one_percent = bytes(8) + SOL.to_bytes(8, "little") + b"\x64\0"  # epoch, highest fee, basis points
    extended = {mint: b"\1\1\0\x6c\0" + bytes(72) + 2 * one_percent}  # kind of account, extension, length, value
    extended |= {token_account(each, mint, s.TOKEN_2022): b"\2\2\0\x08\0" + bytes(8) for each in (s.SIGNER, s.ALICE)}
    for address, extension in extended.items():
        chain.put(address, s.TOKEN_2022, chain.svm.get_account(s.key(address)).data.ljust(165, b"\0") + extension)
    message = s.message(s.transfer_with_fee(s.ALICE, 500, 5, mint))
    assert loss(chain, message) == taken(reading_of(message)) == {"": s.SIGNATURE_FEE, mint: 500}
    assert chain.tokens(s.ALICE, s.TOKEN_2022) == TOKENS + 495


@pytest.mark.parametrize("program", MINTS)
def test_revoking_and_closing_take_nothing(chain: Chain, program: str) -> None:
    token = {"mint": MINTS[program], "program": program}
    message = s.message(s.revoke(**token), s.close_account(**token))
    assert [effect.type for effect in reading_of(message).effects] == ["Revoke", "CloseAccount", ""]
    assert loss(chain, message, fails=True) == {"": s.SIGNATURE_FEE}, "an account with tokens can't be closed"
    assert chain.run(s.message(s.token_transfer(s.ALICE, TOKENS, **token))) is None
    assert loss(chain, message) == {}


def test_deposit_of_a_nonce_account_counts_and_only_the_signer_gets_it_back(chain: Chain) -> None:
    signer = s.key(s.SIGNER)
    seeded = Pubkey.create_with_seed(signer, "pay", s.key(SYSTEM))
    with_seed = system_program.create_nonce_account_with_seed(signer, seeded, signer, "pay", signer, s.NONCE_RENT)
    for instructions, signatures in ((s.create_nonce(), 2), (with_seed, 1)):
        message = s.message(*instructions)
        assert loss(chain, message) == taken(reading_of(message)) == {"": s.NONCE_RENT + signatures * s.SIGNATURE_FEE}
    chain.svm.expire_blockhash()
    later = chain.svm.latest_blockhash()
    assign = system_program.assign({"pubkey": s.key(s.NONCE), "owner": s.key(s.PROGRAM)})
    for by_its_key in (
        s.withdraw_nonce(s.ALICE, authority=s.NONCE),
        s.transfer(s.ALICE, s.NONCE_RENT, s.NONCE),
        assign,
    ):
        assert chain.run(s.message(by_its_key, payer=s.ALICE, blockhash=later)) is not None
    assert loss(chain, s.message(s.withdraw_nonce(), blockhash=later)) == {}
