"""Errors that had another type in an earlier release."""

from vertex_client.errors import QuorumError


class TooFewSigners(QuorumError, ValueError):
    """A key with fewer usable shares than its threshold. No vertex was called, so `failures` is empty."""

    def __init__(self, message: str) -> None:
        super().__init__("sign", {})
        self.args = (message,)
