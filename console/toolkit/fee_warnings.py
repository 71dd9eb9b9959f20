"""Warnings about a highest fee that is valid, but probably in another unit than its author means."""

from console.toolkit.assets import Asset
from transactions.amounts import number
from transactions.chains import BITCOIN, SOLANA
from vertex_input.amounts import WEI_UNITS

_LEAST_GAS = 21_000  # of a plain transfer
_LOW_PRICE = 10**8  # wei for one gas. Rollups can be cheaper, so a fee below it gets only a warning.
_LEAST_BYTES = 110  # virtual bytes of a Bitcoin transaction with one input and one output
_LEAST_LAMPORTS = 5_000  # for one signature


def fee_warning(coin: Asset, fee: int) -> str:
    """Return a warning about a highest fee, which is in the coin's smallest unit, or empty text."""
    if isinstance(coin.chain, int):
        return _of_gas(coin, fee) if 0 < fee < _LEAST_GAS * _LOW_PRICE else ""
    if fee >= 10**coin.decimals:
        meant = f"If you mean {coin.smallest_unit}, write that unit after the number."
        return f"one transaction could spend {coin.amount(fee)} on its fee. {meant}"
    if coin.chain == BITCOIN and fee < _LEAST_BYTES:
        size = f"a transaction has about {_LEAST_BYTES} virtual bytes or more"
        return f"{size}, so {coin.exact(fee)} is less than 1 for each. Write the whole fee, not its rate."
    if coin.chain == SOLANA and 0 < fee < _LEAST_LAMPORTS:
        return f"a signature costs {coin.exact(_LEAST_LAMPORTS)}, so a transaction passes only if another account pays."
    return ""


def _of_gas(coin: Asset, fee: int) -> str:
    typed_fee, price = (number(wei, WEI_UNITS["gwei"]) for wei in (fee, fee // _LEAST_GAS))
    return (
        f"a transaction needs at least {_LEAST_GAS:,} gas, so none passes while gas costs "
        f"more than {price} gwei. Only the cheapest chains ask so little. If {typed_fee} gwei is the price "
        f"of gas, write the whole fee: {coin.amount(fee * _LEAST_GAS)} for a plain transfer, "
        "and several times as much for tokens."
    )
