"""Valid parameters of a rule `transfers` that can't be what their author means."""

from collections.abc import Iterator

from keys.policies.transfers.allowed import Allowed
from keys.policies.transfers.judging import SAFE_TYPES, SPENDING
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


def mistakes(allowed: Allowed) -> Iterator[str]:
    """Yield each mistake, after the name of its parameter."""
    yield from _of_lists(allowed)
    for asset in allowed.assets.values():
        if asset.approve_above is not None and asset.max_amount is not None and asset.approve_above >= asset.max_amount:
            most = asset.text(asset.max_amount)
            yield f"assets: No payment would need an approval, because none above {most} passes. Lower `approve_above`."
    for chain, contract, selector in sorted(allowed.calls):
        tokens = allowed.tokens_on(chain)
        if (contract in tokens and selector in SPENDING) or (contract == PERMIT2 and tokens):
            yield f"calls: {selector} at {contract} {_EVADES}. `assets` allows a token's transfers and approvals."
        if chain not in allowed.transaction_chains:
            yield f"calls: No fee on chain {chain} passes. Add its coin to `assets`, with `max_fee`."
    for chain, contract, _, name in sorted(allowed.typed_data, key=str):
        tokens = allowed.tokens_on(chain)
        if contract in tokens or (contract == PERMIT2 and tokens and name not in _READ_AT_PERMIT2):
            yield f"typed_data: {name} for {contract} {_EVADES}. `assets` allows a token's permits."
        if name in SAFE_TYPES and allowed.assets:
            yield f"typed_data: A {name} could evade the limits. Leave it out: a SafeTx is judged by its inner call."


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
