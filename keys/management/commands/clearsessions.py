"""`vertex clearsessions`: Django's command that deletes expired sign-ins, for cron jobs that still call it.

A vertex deletes them by itself (`keys/retention.py`).
"""

from django.contrib.sessions.management.commands.clearsessions import Command

__all__ = ["Command"]
