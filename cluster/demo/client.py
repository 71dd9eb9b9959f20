"""Functions that call the demo's vertices through the Python client."""

import time
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace

from vertex_client import Key, Quorum, QuorumError, Reshared, Vertex
from vertex_client.routes.signing import HashAlgo

from cluster import vertex as processes
from cluster.cluster import Cluster

POLL = 0.1  # seconds between two requests for a state
PATIENCE = 180.0  # seconds without progress after which a step counts as hung


def user_at(vertex: processes.Vertex, name: str = "demo") -> Vertex:
    """Create a user at a vertex and return a client with its API key and the admin token."""
    with Vertex(vertex.url, admin_token=vertex.admin_token) as admin:
        return Vertex(vertex.url, admin.create_user(name).api_key, vertex.admin_token)


@contextmanager
def quorum_of(cluster: Cluster, user: str = "demo") -> Iterator[Quorum]:
    """Yield a client that calls all vertices of a cluster, with a new user at each."""
    with Quorum({vertex.name: user_at(vertex, user) for vertex in cluster.vertices}) as quorum:
        yield quorum


def names_text(names: Collection[str]) -> str:
    """Return the names of vertices as the demo prints them: A, B."""
    return ", ".join(name.upper() for name in names)


def states(quorum: Quorum, key: Key) -> set[str]:
    """Return the current states of a key's shares."""
    return set(quorum.reload(key).states.values())


def mixed_key(*parts: Key) -> Key:
    """Return a key made of shares from different generations."""
    return replace(parts[-1], shares=tuple(share for part in parts for share in part.shares))


def approve_and_reshare(
    quorum: Quorum, key: Key, to: Sequence[str], threshold: int, *, absent: Collection[str] = ()
) -> Reshared:
    """Approve a new quorum with the old holders' admin tokens, and deal its shares."""
    quorum.approve_reshare(key, to, threshold, absent=absent, reason="the quorum changes").all("approval")
    return quorum.reshare(key, to, threshold, absent=absent)


def sign_refusals(
    quorum: Quorum, key: Key, message: bytes, signers: Sequence[str], hash_algo: HashAlgo = "sha256"
) -> dict[str, str]:
    """Try to sign, and return each vertex's `err_type`. Raise RuntimeError if a vertex returns a signature."""
    try:
        quorum.sign(key, message, by=signers, hash_algo=hash_algo)
    except QuorumError as error:
        if not error.answers:
            return error.err_types
    raise RuntimeError(f"all of {names_text(signers)} must refuse, but at least one has signed")


def until(holds: Callable[[], bool], what: str) -> None:
    """Wait until a condition holds. Raise RuntimeError with `what` after `PATIENCE` seconds."""
    deadline = time.monotonic() + PATIENCE
    while not holds():
        if time.monotonic() > deadline:
            raise RuntimeError(f"timed out after {PATIENCE:.0f} s waiting until: {what}")
        time.sleep(POLL)
