"""The tables of the app `wallets`."""

from wallets.models.accounts import Account

__all__ = ["Account"]
