"""Readers of the transactions of blockchains. They have no I/O, and need no Django."""
