"""Signatures in a room: `start` and `batch` check a request in `web`, and `handler` runs it in a worker."""
