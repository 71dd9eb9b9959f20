"""Payments: transactions that this vertex signs and sends only once, even if the wallet retries (wallets.md).

A payment uses four kinds of rows, each of which survives a failure of the next: the payment holds the nonce, its
operation holds the result, a request chooses the signers, and a session runs one attempt.

`paying` recognises a retry or stores a new payment. The nonce is reserved in the same transaction as the signing
operation, and only that operation's outcome can free it. Before any error, `settlement` stores the nonce or refusal
that it reports, and triggers keep both from changing. After the HTTP request ends, workers keep broadcasting the
transaction until it is mined (`watching`).
"""
