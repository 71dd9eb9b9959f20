"""The tables of the app `wallets`."""

from wallets.models.accounts import Account
from wallets.models.history import PaymentCursor, PaymentNote, PaymentRecord, PaymentTerm
from wallets.models.payments import Payment

__all__ = ["Account", "Payment", "PaymentCursor", "PaymentNote", "PaymentRecord", "PaymentTerm"]
