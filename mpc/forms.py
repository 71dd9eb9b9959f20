"""The two forms of ECDSA's multiplication, and the signers' agreement on one (cryptography.md, section 6).

Both forms use the same stored oblivious-transfer state.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from mpc.params import CHECK_LENGTH, GROUPS, HASH_LENGTH, SCALAR_LENGTH, WIDTH


@dataclass(frozen=True)
class Form:
    """One form of the multiplication. All lengths are bytes.

    `role`: the text by which a signer's hello offers it. `xi`: the number of oblivious transfers, a multiple of 8.
    `is_corrected`: True if the challenge θ also hashes Bob's message.
    """

    role: str
    xi: int
    is_corrected: bool

    @property
    def choices_length(self) -> int:
        """The length of Bob's secret choices."""
        return self.xi // 8

    @property
    def extended_length(self) -> int:
        """The length of Bob's choices together with the random bits that hide them in the extension's check."""
        return self.choices_length + CHECK_LENGTH

    @property
    def extension_length(self) -> int:
        """The length of Bob's message."""
        return GROUPS * self.extended_length + CHECK_LENGTH + HASH_LENGTH

    @property
    def corrections_length(self) -> int:
        """The length of Alice's masked inputs."""
        return self.xi * WIDTH * SCALAR_LENGTH

    @property
    def product_length(self) -> int:
        """The length of Alice's message."""
        return self.corrections_length + SCALAR_LENGTH + HASH_LENGTH


# DKLs23 as published. Releases up to 0.2.0 know only this form. They hash any role into the session id, and ignore it.
OLD: Final = Form("party", 416, is_corrected=False)
# Doerner and Roy (eprint 2026/654) need 454 transfers for 80 bits. The wider challenge is Asharov's (eprint 2026/976).
CORRECTED: Final = Form("party+mul2", 456, is_corrected=True)


def offer_of(role: str) -> Form:
    """Return the best form that a hello's role offers. A later release can append further offers, each after a `+`."""
    return CORRECTED if f"{role}+".startswith(f"{CORRECTED.role}+") else OLD


def agreed_form(roles: Mapping[bytes, str]) -> Form:
    """Return the best form that all signers offer.

    The session id is a hash of all roles. So signers that have seen different offers accept none of each other's
    further messages, and can't ban each other for the difference.
    """
    return CORRECTED if all(offer_of(role).is_corrected for role in roles.values()) else OLD
