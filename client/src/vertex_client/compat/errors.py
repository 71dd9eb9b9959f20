"""Errors that had another type in an earlier release."""

from collections.abc import Mapping

from vertex_client.errors import QuorumError, VertexError


class TooFewSigners(QuorumError, ValueError):
    """A key with fewer usable shares than its threshold. `failures` are the vertices that did not list their shares."""

    def __init__(self, message: str, failures: Mapping[str, VertexError] | None = None) -> None:
        super().__init__("sign", failures or {})
        self.args = ("; ".join([message, *(f"{name}: {error}" for name, error in self.failures.items())]),)
