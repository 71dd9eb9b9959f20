"""Changes of the address book. A name is never edited: operators remove it and add another, which is then recent."""

import unicodedata
from uuid import UUID

from django.db import IntegrityError, transaction
from vertex_input.characters import plain_spaces

from audit import services as audit
from keys.address_book.decimals import decimals_propose, lock_entry, withdraw_proposal
from keys.address_book.names import name_problem, skeleton
from keys.chains.table import FAMILIES, named_chains
from keys.models import NamedAddress
from transactions.addresses import canonical_address
from transactions.chains import chain_name
from transactions.effects import ChainId, Unreadable
from vertex.errors import ApiError

MAX_ENTRIES = 10_000
MAX_CHAIN = 2**63 - 1
MAX_DECIMALS = 77  # 256 bits hold no larger power of ten


@transaction.atomic
def address_add(
    *, name: str, address: str, chain: ChainId | None = None, decimals: int | None = None, actor: str
) -> NamedAddress:
    """Name a recipient, or with `decimals` a token. Only an Ethereum address needs `chain`.

    Without it, an Ethereum recipient has the name on all of Ethereum's chains.
    If two operators must confirm a token's decimals, propose that.
    Raise ApiError `bad_request_params` for an invalid value, `unique_violation` if address or name are in the book.
    """
    name = unicodedata.normalize("NFC", plain_spaces(name))
    if (problem := name_problem(name, token=decimals is not None)) is not None:
        raise ApiError("bad_request_params", f"name: {problem}")
    try:
        family, address = canonical_address(address)
    except Unreadable as error:
        raise ApiError("bad_request_params", f"address: {error}") from error
    chain = _fitting_chain(chain, family)
    if decimals is not None and not FAMILIES[family].tokens:
        problem = f"{FAMILIES[family].title} has no tokens. To add a recipient, omit the decimals"
        raise ApiError("bad_request_params", f"decimals: {problem}")
    if decimals is not None and not 0 <= decimals <= MAX_DECIMALS:
        raise ApiError("bad_request_params", f"decimals: it must be a number from 0 to {MAX_DECIMALS}")
    if decimals is not None and chain is None:
        raise ApiError("bad_request_params", "chain: it is required for a token")
    entry = NamedAddress(name=name, address=address, chain=str(chain or ""), decimals=decimals, named_by=actor)
    _check_new(entry)
    try:
        entry.save(force_insert=True)
    except IntegrityError as error:
        raise ApiError("unique_violation", "this name or address was added a moment ago") from error
    if decimals is not None and not entry.is_confirmed:
        decimals_propose(address_id=entry.id, actor=actor)
    _record("address.named", entry, actor)
    return entry


@transaction.atomic
def address_remove(*, address_id: UUID, actor: str) -> None:
    """Remove an entry. Raise ApiError `not_found` if there is none with this id."""
    entry = lock_entry(address_id)
    withdraw_proposal(entry)
    entry.delete()
    _record("address.removed", entry, actor)


def _fitting_chain(chain: ChainId | None, family: str) -> ChainId | None:
    """Return the chain of an entry whose address is of this family. Raise ApiError if `chain` contradicts it."""
    if family in named_chains():
        if chain not in (None, family):
            problem = f"the address belongs to {chain_name(family)}. Set the chain to {family}, or omit it"
            raise ApiError("bad_request_params", f"chain: {problem}")
        return family
    if isinstance(chain, str):
        raise ApiError(
            "bad_request_params", "chain: this is an Ethereum address, so the chain must be a numeric chain ID"
        )
    if chain is not None and not 0 < chain <= MAX_CHAIN:
        raise ApiError("bad_request_params", f"chain: it must be a number from 1 to {MAX_CHAIN}")
    return chain


def _check_new(entry: NamedAddress) -> None:
    """Raise ApiError if the book is full, or if a chain of the entry has its address or a name that looks alike."""
    others = NamedAddress.objects.values_list("name", "address", "chain")
    if len(others) >= MAX_ENTRIES:
        raise ApiError(
            "bad_request_params", f"the address book is full ({MAX_ENTRIES:,} entries): remove an entry first"
        )
    looks = skeleton(entry.name)
    for name, address, chain in others:
        if not _overlap(chain, entry.chain):
            continue
        if address == entry.address:
            raise ApiError("unique_violation", f"this address is already named “{name}”: remove that entry first")
        if skeleton(name) == looks:
            raise ApiError(
                "unique_violation",
                f"the name looks too much like “{name}”, which belongs to {address}: choose a different one",
            )


def _overlap(first: str, second: str) -> bool:
    """Return whether two entries hold on a common chain. An empty chain stands for all that have a number."""
    return first == second or ("" in (first, second) and (first + second).isdecimal())


def _record(action: str, entry: NamedAddress, actor: str) -> None:
    data = {"name": entry.name, "chain": entry.chain or None, "decimals": entry.decimals}
    audit.record(action=action, actor=actor, subject=entry.address, data=data)
