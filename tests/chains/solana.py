"""Solana's runtime in this process (LiteSVM), with one token."""

import struct
from base64 import b64decode

from solders import system_program
from solders.account import Account
from solders.hash import Hash
from solders.keypair import Keypair
from solders.litesvm import LiteSVM
from solders.transaction import Transaction, VersionedTransaction
from solders.transaction_metadata import TransactionMetadata

from tests.transactions.solana.samples import TOKEN, TOKEN_RENT, key, raw
from transactions.solana import token_account

SOL = 10**9  # lamports
NONCE_BYTES = 80


class Runtime:
    """A runtime that verifies signatures and blockhashes. The token `mint` has six decimals."""

    def __init__(self, mint: str) -> None:
        self.svm, self.mint = LiteSVM(), mint
        self._store(mint, struct.pack("<36xQB?36x", 10**15, 6, True))

    @property
    def blockhash(self) -> Hash:
        return self.svm.latest_blockhash()

    def fund(self, owner: str, lamports: int, tokens: int) -> None:
        self.svm.airdrop(key(owner), lamports)
        state = raw(self.mint) + raw(owner) + struct.pack("<Q36x?56x", tokens, True)
        self._store(token_account(owner, self.mint, TOKEN), state)

    def holdings(self, owner: str) -> tuple[int, int]:
        """Return an account's lamports, and the tokens in its associated token account."""
        tokens = self.svm.get_account(key(token_account(owner, self.mint, TOKEN)))
        return self.svm.get_balance(key(owner)) or 0, int.from_bytes(tokens.data[64:72], "little") if tokens else 0

    def new_nonce(self, authority: str) -> tuple[str, Hash]:
        """Let a stranger create a durable nonce for an authority. Return its account and its value."""
        payer, nonce = Keypair(), Keypair()
        self.svm.airdrop(payer.pubkey(), SOL)
        rent = self.svm.minimum_balance_for_rent_exemption(NONCE_BYTES)
        steps = system_program.create_nonce_account(payer.pubkey(), nonce.pubkey(), key(authority), rent)
        self._run(Transaction.new_signed_with_payer(steps, payer.pubkey(), [payer, nonce], self.blockhash))
        account = self.svm.get_account(nonce.pubkey())
        assert account is not None
        return str(nonce.pubkey()), Hash(account.data[40:72])

    def execute(self, transaction: str) -> None:
        """Execute a transaction in base64, which must succeed."""
        self._run(VersionedTransaction.from_bytes(b64decode(transaction)))

    def _run(self, transaction: Transaction | VersionedTransaction) -> None:
        result = self.svm.send_transaction(transaction)
        assert isinstance(result, TransactionMetadata), result

    def _store(self, address: str, state: bytes) -> None:
        self.svm.set_account(key(address), Account(TOKEN_RENT, state, key(TOKEN)))
