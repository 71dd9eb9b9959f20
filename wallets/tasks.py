"""Tasks of the workers. Every task may run twice, or be lost."""

from wallets.ethereum.payments.watching import watch_task

__all__ = ["watch_task"]
