"""The work that follows an erasure: clearing the workers' memory, and making older snapshots unreadable.

Both are separate facts that are recorded later. The DELETED receipt doesn't wait for them, because signing is paused
until enough of those receipts exist.
"""
