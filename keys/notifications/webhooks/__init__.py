"""Webhooks.

An event is written to an outbox in the transaction that causes it, and sent until the endpoint accepts it.
"""
