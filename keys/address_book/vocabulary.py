"""All that is known about the addresses in some effects: their names, and the decimals that keys' rules give tokens."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Self

from audit.names import uuids_in
from keys.address_book.book import Book
from keys.models import KeyShare, Rule
from keys.shares.addresses import ethereum_address
from transactions.effects import Effect

Decimals = Mapping[tuple[int | None, str], set[int]]  # by chain and contract; several values if rules disagree


@dataclass(frozen=True)
class Vocabulary:
    """The names of addresses, and the decimals of the tokens that the rules `transfers` of one key list.

    `own_address` is the key's address without a derivation path. It is loaded only for a key that has a sender.
    """

    book: Book = field(default_factory=Book)
    decimals: Decimals = field(default_factory=dict)
    own_address: str = ""

    def for_users(self) -> Self:
        """Return the vocabulary with only the tokens' symbols, because the names of recipients are for operators."""
        return replace(self, book=self.book.only_tokens())


def vocabularies(
    signed: Iterable[tuple[str, Sequence[Effect]]], senders: Sequence[tuple[str, str]] = ()
) -> Mapping[str, Vocabulary]:
    """Return the vocabulary of each key for its effects. `signed` has pairs of a key's id and effects.

    `senders` has pairs of a key's id and an address with which it has signed.
    Make at most four queries. A key that is not in `signed` has an empty vocabulary.
    """
    pairs = [(key_id, effect) for key_id, effects in signed for effect in effects]
    addresses = [address for _, each in pairs for address in (each.asset, each.to, each.owner, each.contract)]
    book = Book.of([*addresses, *(sender for _, sender in senders)])
    decimals = _decimals({key_id for key_id, effect in pairs if effect.asset})
    own = _own_addresses({key_id for key_id, _ in senders})
    found = {key_id: Vocabulary(book, decimals.get(key_id, {}), own.get(key_id, "")) for key_id, _ in pairs}
    return defaultdict(Vocabulary, found)


def vocabulary_of(key_id: str, effects: Sequence[Effect]) -> Vocabulary:
    """Return one key's vocabulary for these effects."""
    return vocabularies([(key_id, effects)])[key_id]


def _own_addresses(key_ids: set[str]) -> dict[str, str]:
    found = {}
    for key_id, public_key in KeyShare.objects.filter(id__in=uuids_in(key_ids)).values_list("id", "public_key"):
        with suppress(ValueError):  # a damaged row
            found[str(key_id)] = ethereum_address(bytes(public_key or b""), b"", ())
    return found


def _decimals(key_ids: set[str]) -> dict[str, Decimals]:
    keys = KeyShare.objects.filter(id__in=uuids_in(key_ids)).values_list("id", "policy", "user__default_policy")
    policies = {str(key_id): set(filter(None, ids)) for key_id, *ids in keys}
    rules = Rule.objects.filter(kind="transfers", policies__in=set().union(*policies.values()))
    listed = rules.values_list("policies", "parameters__assets")
    found: dict[str, Decimals] = {}
    for key_id, its_policies in policies.items():
        found[key_id] = decimals = defaultdict[tuple[int | None, str], set[int]](set)
        for asset in (asset for policy, assets in listed if policy in its_policies for asset in assets or ()):
            if "contract" in asset:
                decimals[asset["chain"], asset["contract"]].add(asset["decimals"])
    return found
