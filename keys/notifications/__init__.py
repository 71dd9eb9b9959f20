"""Notifications that a vertex sends: `webhooks` to applications, and `messages` to operators by mail or chat."""
