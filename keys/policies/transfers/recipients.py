"""The recipients that a rule `transfers` allows for one call."""

from collections.abc import Iterator
from itertools import chain

from keys.chains.allowed import Allowed
from keys.policies.request import GuardedCall
from transactions.addresses import family_of_address
from transactions.effects import Effect


def recipient_faults(call: GuardedCall, allowed: Allowed, effect: Effect, role: str) -> Iterator[str]:
    """Yield a reason unless the rule allows the address that an effect pays. `role` is the word for that address."""
    if allowed.recipients is None or effect.to in allowed.recipients or effect.to in _own(call, allowed):
        return
    if effect.token_account and _is_account_of_recipient(call, allowed, effect):
        return
    what = f"the {role} {effect.to or 'can be anybody, and'} is not in `recipients`"
    if effect.token_account == effect.to != "":
        what = f"the token account {effect.to} is not in `recipients`, nor the associated account of a recipient"
    yield f"{what}, nor {call.family.own_account}" if allowed.own_accounts else what


def _own(call: GuardedCall, allowed: Allowed) -> Iterator[str]:
    """Yield the key's accounts that the call names, if the rule allows them. A PSBT's change is no effect."""
    if allowed.own_accounts:
        paths = (call.request.get("derivation_path"), None, call.request.get("recipient_path"))
        yield from filter(None, (call.address_at(path or ()) for path in paths))


def _is_account_of_recipient(call: GuardedCall, allowed: Allowed, effect: Effect) -> bool:
    """Return whether a token goes to a listed token account, or to the associated one of an allowed owner."""
    listed = allowed.recipients or []
    owners = chain(_own(call, allowed), (each for each in listed if family_of_address(each) == call.family.name))
    accounts = (call.family.token_account(owner, effect.asset, effect.contract) for owner in owners)
    return effect.token_account in listed or effect.token_account in accounts
