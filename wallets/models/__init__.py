"""The tables of the app `wallets`."""

from wallets.models.accounts import Account
from wallets.models.payments import Payment

__all__ = ["Account", "Payment"]
