"""The reader of what a Solana account signs: transactions in the formats legacy, v0 and v1, and texts.

`read` lists the effects of a message. A message can take no more from the signer than they say, unless one of them is
an `other` with an `owner`.
"""

from transactions.effects import Unreadable
from transactions.solana.addresses import address_of, canonical_address, token_account
from transactions.solana.messages import MAX_INSTRUCTIONS
from transactions.solana.programs import KNOWN_PROGRAMS, TOKEN_PROGRAMS
from transactions.solana.reading import MAX_TEXT, read

__all__ = [
    "KNOWN_PROGRAMS",
    "MAX_INSTRUCTIONS",
    "MAX_TEXT",
    "TOKEN_PROGRAMS",
    "Unreadable",
    "address_of",
    "canonical_address",
    "read",
    "token_account",
]
