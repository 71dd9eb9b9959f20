"""The asynchronous client of several vertices."""

from vertex_client.quorum.importing import Importing
from vertex_client.quorum.moving import Moving
from vertex_client.quorum.signing import Signing


class AsyncQuorum(Signing, Moving, Importing):
    """An asynchronous client of several vertices, by name.

    If a method needs the answers of all vertices and some fail, it raises one QuorumError."""
