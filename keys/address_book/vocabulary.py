"""All that is known about the addresses in some effects: their names, and the decimals that keys' rules give tokens."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple, Self

from audit.names import uuids_in
from keys.address_book.book import Book
from keys.address_book.token_accounts import hides_owner, owners_of
from keys.chains.table import account_address
from keys.models import KeyShare, Rule
from transactions.effects import ChainId, Effect

Decimals = Mapping[tuple[ChainId | None, str], set[int]]  # by chain and contract; several values if rules disagree


class _Listed(NamedTuple):
    assets: Sequence[Mapping[str, Any]]
    recipients: Sequence[str]


@dataclass(frozen=True)
class Vocabulary:
    """The names of addresses, and the decimals of the tokens that the rules `transfers` of one key list.

    `own_address` is the key's address without a derivation path. It is loaded only for a key that has a sender.
    `owners` has the known recipient for each Solana token account that is a recipient's associated one.
    `stated` has the decimals in a decision's statement, by contract. All effects of a message are on one chain.
    """

    book: Book = field(default_factory=Book)
    decimals: Decimals = field(default_factory=dict)
    own_address: str = ""
    owners: Mapping[str, str] = field(default_factory=dict)
    stated: Mapping[str, int] = field(default_factory=dict)

    def trusted_decimals(self, effect: Effect) -> int | None:
        """Return the decimals with which an effect's token may be shown, or None.

        One person can add a rule or an entry. So they must be confirmed, and the key's rules must list no others.
        """
        if effect.asset in self.stated:
            return self.stated[effect.asset]
        entry, listed = self.book.token(effect.asset, effect.chain), self.decimals.get((effect.chain, effect.asset))
        return entry.decimals if entry is not None and entry.is_confirmed and listed == {entry.decimals} else None

    def stating(self, decimals: Mapping[str, int] | None) -> Self:
        """Return the vocabulary for a decision whose statement has these `decimals`."""
        return replace(self, stated=decimals or {})

    def for_users(self) -> Self:
        """Return the vocabulary with only the tokens' symbols, because the known recipients are for operators."""
        return replace(self, book=self.book.only_tokens(), owners={})


def vocabularies(
    signed: Iterable[tuple[str, Sequence[Effect]]], senders: Sequence[tuple[str, str]] = ()
) -> Mapping[str, Vocabulary]:
    """Return the vocabulary of each key for its effects. `signed` has pairs of a key's id and effects.

    `senders` has pairs of a key's id and an address with which it has signed.
    Make at most five queries. A key that is not in `signed` has an empty vocabulary.
    """
    pairs = [(key_id, effect) for key_id, effects in signed for effect in effects]
    rules = _transfers_rules({key_id for key_id, effect in pairs if effect.asset})
    own = _own_addresses({key_id for key_id, _ in senders})
    unproven = [(key_id, effect) for key_id, effect in pairs if hides_owner(effect)]
    its_rules = (rule for key_id in dict(unproven) for rule in rules.get(key_id, ()))
    owners = owners_of(
        [effect for _, effect in unproven], _recipients(its_rules, {effect.chain for _, effect in unproven})
    )
    addresses = [address for _, effect in pairs for address in (effect.asset, effect.to, effect.owner, effect.contract)]
    book = Book.of([*addresses, *owners.values(), *(sender for _, sender in senders)])
    found = {
        key_id: Vocabulary(book, _decimals(rules.get(key_id, ())), own.get(key_id, ""), owners)
        for key_id in dict(pairs)
    }
    return defaultdict(Vocabulary, found)


def vocabulary_of(key_id: str, effects: Sequence[Effect]) -> Vocabulary:
    """Return one key's vocabulary for these effects."""
    return vocabularies([(key_id, effects)])[key_id]


def decimals_to_state(key_id: str, effects: Sequence[Effect]) -> dict[str, int]:
    """Return the trusted decimals of these effects' tokens, by contract. Make at most three queries."""
    tokens = [Effect(kind=effect.kind, chain=effect.chain, asset=effect.asset) for effect in effects if effect.asset]
    vocabulary = vocabulary_of(key_id, tokens)
    return {token.asset: found for token in tokens if (found := vocabulary.trusted_decimals(token)) is not None}


def _own_addresses(key_ids: set[str]) -> dict[str, str]:
    keys = KeyShare.objects.filter(id__in=uuids_in(key_ids)).only("scheme", "public_key", "chain_code")
    return {str(key.id): account_address(key, ()) for key in keys}


def _transfers_rules(key_ids: set[str]) -> dict[str, list[_Listed]]:
    """Return the assets and recipients of each key's rules `transfers`."""
    keys = KeyShare.objects.filter(id__in=uuids_in(key_ids)).values_list("id", "policy", "user__default_policy")
    policies = {str(key_id): set(filter(None, ids)) for key_id, *ids in keys}
    rules = Rule.objects.filter(kind="transfers", policies__in=set().union(*policies.values()))
    listed = rules.values_list("policies", "parameters__assets", "parameters__recipients")
    return {
        key_id: [_Listed(assets or (), recipients or ()) for policy, assets, recipients in listed if policy in its]
        for key_id, its in policies.items()
    }


def _decimals(rules: Iterable[_Listed]) -> Decimals:
    found = defaultdict[tuple[ChainId | None, str], set[int]](set)
    for asset in (asset for rule in rules for asset in rule.assets if "contract" in asset):
        found[asset["chain"], asset["contract"]].add(asset["decimals"])
    return found


def _recipients(rules: Iterable[_Listed], chains: set[ChainId | None]) -> Iterator[str]:
    """Yield the recipients of the rules that list an asset of these chains. They may be of other chains too."""
    for rule in rules:
        if any(asset["chain"] in chains for asset in rule.assets):
            yield from rule.recipients
