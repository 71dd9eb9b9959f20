"""Refreshes on the schedules of policies: when a key is due, and the workers' task that asks its vertices."""
