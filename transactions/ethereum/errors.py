"""The errors for transactions, and the form in which an error quotes a caller's text."""

from transactions.effects import Unreadable


class NotATransaction(Unreadable):
    """The error for bytes that are not an unsigned transaction of a supported type."""


class Unsupported(NotATransaction):
    """The error for bytes that may be a transaction, but whose type or size the parser doesn't support."""


def quoted(text: str) -> str:
    """Return the beginning of a caller's text in quotes and in printable ASCII, because errors are stored and shown."""
    return ascii(text[:40])
