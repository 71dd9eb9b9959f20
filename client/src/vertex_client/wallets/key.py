"""A private key that was read from a wallet's export, ready for `Quorum.import_key`."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Literal, NoReturn

from vertex_input.errors import InputError
from vertex_input.values import unquoted

from vertex_client.answers import Scheme

KeyFormat = Literal["seed", "scalar"]


class Secret:
    """Secret bytes. They have no `repr` and can't be pickled or copied, so `dataclasses.asdict` can't expose them."""

    __slots__ = ("_value",)

    def __init__(self, value: bytes) -> None:
        self._value = value

    def reveal(self) -> str:
        """Return the bytes in hex."""
        return self._value.hex()

    def __reduce__(self) -> NoReturn:
        raise TypeError("a private key can't be copied or serialised")


@dataclass(frozen=True, eq=False)
class WalletKey:
    """A private key, and the public facts by which its owner recognises it.

    * `form` describes the export, such as "WIF, mainnet, compressed".
    * `public_key` is in hex, as the vertices will list it.
    * `addresses` has labels as keys. For an extended key they include the first child's addresses.
    * `other_forms` are further spellings of the public key, by label.
    * `notes` are what the owner must know to sign for these addresses.
    """

    scheme: Scheme
    form: str
    public_key: str
    addresses: Mapping[str, str]
    private_key: Secret = field(repr=False)
    chain_code: Secret | None = field(default=None, repr=False)
    key_format: KeyFormat | None = None
    other_forms: Mapping[str, str] = field(default_factory=dict, repr=False)
    notes: tuple[str, ...] = ()

    def check(self, expected: str) -> None:
        """Raise ValueError unless `expected` is this key's public key, or one of its addresses."""
        known = [self.public_key, *self.addresses.values(), *self.other_forms.values()]
        if _comparable(expected) not in map(_comparable, known):
            addresses = ", ".join(f"{label} {address}" for label, address in self.addresses.items())
            raise InputError(
                f"this private key does not have the expected address or public key, so nothing was imported. "
                f"As {self.scheme} it has the public key {self.public_key}, and {addresses}"
            )


def _comparable(text: str) -> str:
    """Return hex and Bech32 in lower case and without `0x`. In Base58 the case counts."""
    text = unquoted(text)
    lower = text.lower().removeprefix("0x")
    return lower if lower.startswith(("bc1", "tb1")) or not lower.strip("0123456789abcdef") else text
