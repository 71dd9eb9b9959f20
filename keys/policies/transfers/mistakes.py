"""Valid parameters of a rule `transfers` that can't be what their author means."""

from collections.abc import Iterator

from django.conf import settings

from keys.policies.transfers.allowed import Allowed
from keys.policies.transfers.judging import SAFE_TYPES, SPENDING
from transactions import bitcoin, solana
from transactions.addresses import FAMILY_NAMES, family_of_address
from transactions.chains import BITCOIN, SOLANA
from transactions.ethereum import PERMIT2

# The types of Permit2 whose tokens the reader knows. Listed tokens keep their limits in them.
_READ_AT_PERMIT2 = (
    "PermitSingle",
    "PermitBatch",
    "PermitTransferFrom",
    "PermitBatchTransferFrom",
    "PermitWitnessTransferFrom",
    "PermitBatchWitnessTransferFrom",
)
_EVADES = "could evade the limits of a listed token, so it never passes. Leave it out"
_TOKEN_TRANSFERS = ("0x03", "0x0c")  # Transfer and TransferChecked of Solana's token programs


def mistakes(allowed: Allowed) -> Iterator[str]:
    """Yield each mistake, after the name of its parameter."""
    yield from _of_lists(allowed)
    yield from _of_recipients(allowed)
    yield from _of_solana(allowed)
    for asset in allowed.assets.values():
        if asset.approve_above is not None and asset.max_amount is not None and asset.approve_above >= asset.max_amount:
            most = asset.text(asset.max_amount)
            yield f"assets: No payment would need an approval, because none above {most} passes. Lower `approve_above`."
    for chain, contract, selector in sorted(each for each in allowed.calls if each[0] != SOLANA):
        tokens = allowed.tokens_on(chain)
        if (contract in tokens and selector in SPENDING) or (contract == PERMIT2 and tokens):
            yield f"calls: {selector} at {contract} {_EVADES}. `assets` allows a token's transfers and approvals."
        if chain not in allowed.transaction_chains:
            yield f"calls: No fee on chain {chain} passes. Add its coin to `assets`, with `max_fee`."
    for chain, contract, _, name in sorted(allowed.typed_data, key=str):
        tokens = allowed.tokens_on(chain)
        if contract in tokens or (contract == PERMIT2 and tokens and name not in _READ_AT_PERMIT2):
            yield f"typed_data: {name} for {contract} {_EVADES}. `assets` allows a token's permits."
        if name in SAFE_TYPES and allowed.ethereum_assets:
            yield f"typed_data: A {name} could evade the limits. Leave it out: a SafeTx is judged by its inner call."


def _of_recipients(allowed: Allowed) -> Iterator[str]:
    if allowed.recipients is None:
        return
    network, families = settings.VERTEX_BITCOIN_NETWORK, allowed.families
    for address in allowed.recipients:
        if (family := family_of_address(address)) not in families:
            name = FAMILY_NAMES[family]
            yield f"recipients: {address} is an address of {name}, but `assets` has nothing of {name}. Add its asset."
        elif family == BITCOIN and network not in bitcoin.networks_of(address):
            other = f"{address} is of another Bitcoin network than this vertex's, which is {network}"
            yield f"recipients: {other}. Correct the address, or the setting VERTEX_BITCOIN_NETWORK."
    reached = set(map(family_of_address, allowed.recipients))
    for asset in allowed.assets.values():
        if (
            isinstance(asset.chain, str)
            and asset.max_amount != 0
            and not (asset.chain in reached or allowed.own_accounts)
        ):
            name = FAMILY_NAMES[asset.chain]
            advice = "" if asset.contract else ' If its coin shall pay only fees, set `max_amount` to "0".'
            yield f"recipients: No payment on {name} passes, because no recipient is of {name}. Add one.{advice}"


def _of_solana(allowed: Allowed) -> Iterator[str]:
    is_listed = SOLANA in allowed.families
    if allowed.durable_nonces and not is_listed:
        yield "durable_nonces: Only Solana has them, but `assets` has nothing of Solana. Add its asset."
    for _, program, selector in sorted(each for each in allowed.calls if each[0] == SOLANA):
        if not is_listed:
            yield "calls: No transaction on Solana passes. Add its coin to `assets`, with `max_fee`."
        if (SOLANA, program) in allowed.assets:
            yield f"calls: {program} is a token's mint, not a program. `assets` allows the token's transfers."
        if program in solana.TOKEN_PROGRAMS and selector.startswith(_TOKEN_TRANSFERS):
            yield f"calls: {selector} at {program} can't allow a token's transfer. List the token's mint in `assets`."


def _of_lists(allowed: Allowed) -> Iterator[str]:
    if not allowed.assets and not allowed.typed_data:
        yield "assets: No payment passes an empty list. List at least one asset."
    if allowed.recipients == [] and not (
        allowed.own_accounts or allowed.calls or allowed.typed_data or allowed.deploys
    ):
        yield "recipients: No payment passes an empty list. To allow all recipients, leave the parameter out."
    if allowed.recipients is None and allowed.own_accounts:
        yield "own_accounts: Without `recipients`, any recipient passes. For only the key's accounts, send it as []."
    if allowed.deploys and not allowed.transaction_chains:
        yield "deploys: No transaction's fee passes. Add the chain's coin to `assets`, with `max_fee`."
