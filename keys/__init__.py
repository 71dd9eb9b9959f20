"""One vertex's users, policies and key shares, and the protocol sessions that create and use those shares.

It also has the readers of each chain's messages, the receipts, and notifications by webhook, mail and chat.
"""
