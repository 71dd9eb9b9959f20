"""The owners of token accounts that a message names without their owner.

The address of an associated token account is a hash of its owner and its mint, so only a known owner can be found.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import chain, islice

from keys.chains.family import Family
from keys.chains.table import family_of
from keys.models import NamedAddress
from transactions.effects import Effect, Unreadable

MAX_TRIES = 2_000  # derivations for one page or message. An owner that is not found by then is shown as unknown


def hides_owner(effect: Effect) -> bool:
    """Return whether an effect pays to a token account whose owner the message doesn't prove."""
    return bool(effect.token_account) and effect.to == effect.token_account


def owners_of(effects: Sequence[Effect], recipients: Iterable[str]) -> dict[str, str]:
    """Return the owners of these effects' token accounts, by account. Try `recipients`, then the address book.

    Make at most one query.
    """
    wanted: defaultdict[tuple[Family, str, str], set[str]] = defaultdict(set)
    for effect in effects:
        wanted[family_of(effect.chain), effect.asset, effect.contract].add(effect.token_account)
    if not wanted:
        return {}
    found: dict[str, str] = {}
    named = _named({str(effect.chain) for effect in effects})
    # Lazy, so that a mint costs no more tries once all of its accounts are found.
    tries = ((owner, token) for owner in chain(recipients, named) for token in wanted if wanted[token])
    for owner, token in islice(tries, MAX_TRIES):
        family, mint, program = token
        with suppress(Unreadable):  # a recipient on another chain
            if (account := family.token_account(owner, mint, program)) in wanted[token]:
                found[account] = owner
                wanted[token].remove(account)
    return found


def _named(chains: set[str]) -> Iterator[str]:
    entries = NamedAddress.objects.filter(chain__in=chains, decimals=None).order_by("created_at")
    yield from entries.values_list("address", flat=True)[:MAX_TRIES]
