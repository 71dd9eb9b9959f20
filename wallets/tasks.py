"""Celery tasks. Each may run twice, or be lost. `keys.tasks` explains the unused import."""

from wallets.ethereum.payments.watching import watch_task
