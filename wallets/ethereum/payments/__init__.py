"""Payments: transactions that this vertex signs and sends once, however often a wallet asks (wallets.md)."""
