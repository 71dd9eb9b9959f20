"""Tests of the words for the instructions that maintain a Solana signer's accounts."""

from keys.address_book.wording import Wording
from keys.chains.solana import Solana
from tests.transactions.solana import samples as s
from transactions.solana import read, token_account


def test_known_instruction_is_named_and_has_no_warning() -> None:
    message = s.message(s.revoke(), s.close_account(), *s.create_nonce(), s.withdraw_nonce())
    effects, account = read(message, s.raw(s.SIGNER)).effects[:-1], token_account(s.SIGNER, s.MINT, s.TOKEN)
    assert ["".join(Solana().other_deed(each, lambda address: (address,))) for each in effects] == [
        f"revoke the delegate of the token account {account}",
        f"close the token account {account}, whose SOL goes to the signer",
        f"create the signer's nonce account {s.NONCE}, whose deposit counts as a fee",
        f"withdraw SOL from the nonce account {s.NONCE} to the signer",
    ]
    assert [warning for each in effects for warning in Solana().warnings(each, lambda address: (address,))] == []


def test_many_known_instructions_are_not_called_unreadable() -> None:
    message = s.message(*[s.close_account()] * 4, s.call(s.PROGRAM, b"\1"))
    sentence = Wording(read(message, s.raw(s.SIGNER)).effects).to_json()["sentence"]
    assert sentence.startswith("Run 4 instructions that maintain the signer's accounts, and call the program")
