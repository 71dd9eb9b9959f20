"""Valid parameters of a rule `transfers` that can't be what their author means."""

from collections.abc import Iterator

from keys.chains.allowed import Allowed
from keys.chains.table import FAMILIES, families_in, family_at, family_of
from transactions.addresses import family_of_address


def mistakes(allowed: Allowed) -> Iterator[str]:
    """Yield each mistake, after the name of its parameter."""
    yield from _of_lists(allowed)
    yield from _of_recipients(allowed)
    for asset in allowed.assets.values():
        if asset.approve_above is not None and asset.max_amount is not None and asset.approve_above >= asset.max_amount:
            most = asset.text(asset.max_amount)
            yield f"assets: No payment would need an approval, because none above {most} passes. Lower `approve_above`."
    for family in FAMILIES.values():
        yield from family.mistakes(allowed)


def _of_recipients(allowed: Allowed) -> Iterator[str]:
    if allowed.recipients is None:
        return
    families = families_in(allowed)
    for address in allowed.recipients:
        if (family := family_at(address)) not in families:
            name = family.title
            yield f"recipients: {address} is an address of {name}, but `assets` has nothing of {name}. Add its asset."
        else:
            yield from family.recipient_mistakes(address)
    reached = set(map(family_of_address, allowed.recipients))
    for asset in allowed.assets.values():
        if (
            isinstance(asset.chain, str)
            and asset.max_amount != 0
            and not (asset.chain in reached or allowed.own_accounts)
        ):
            name = family_of(asset.chain).title
            advice = "" if asset.contract else ' If its coin shall pay only fees, set `max_amount` to "0".'
            yield f"recipients: No payment on {name} passes, because no recipient is of {name}. Add one.{advice}"


def _of_lists(allowed: Allowed) -> Iterator[str]:
    if not allowed.assets and not allowed.typed_data:
        yield "assets: No payment passes an empty list. List at least one asset."
    if allowed.recipients == [] and not (
        allowed.own_accounts or allowed.calls or allowed.typed_data or allowed.deploys
    ):
        yield "recipients: No payment passes an empty list. To allow all recipients, leave the parameter out."
    if allowed.recipients is None and allowed.own_accounts:
        yield "own_accounts: Without `recipients`, any recipient passes. For only the key's accounts, send it as []."
