"""A chain's node as one piece of work sees it: questions within its deadline, and failures as errors of the API."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from django.db import connection

from vertex.errors import ApiError
from wallets.ethereum.node import Node, NodeError, NodeRefused, NodeUnavailable, Question, node_of
from wallets.ethereum.params import MAX_NONCE
from wallets.signing import Asker
from wallets.steps import Steps

_SHORTEST = 0.05  # seconds that a question gets even if the answer is overdue


@dataclass(frozen=True)
class Chain:
    """The chain with this id, for the work of `asker`."""

    id: int
    asker: Asker

    @property
    def has_node(self) -> bool:
        return node_of(self.id) is not None

    def require_node(self, instead: str = "") -> Node:
        """Return the chain's node. Raise ApiError if it has none. `instead` is what the caller can do without one."""
        if (node := node_of(self.id)) is None:
            advice = f"{instead}, or ask" if instead else "ask"
            text = f"this vertex has no node for chain {self.id}: {advice} its operator to set VERTEX_ETHEREUM_NODES"
            raise ApiError("not_ready", text)
        return node

    def begin(self, method: str, *params: Any, part: float = 1.0) -> Question:
        """Send a question, which may take this part of the time that is left. Raise ApiError if there is no node."""
        return self.require_node().ask(method, *params, seconds=max(_SHORTEST, self.asker.left * part))

    def ask(self, method: str, *params: Any, part: float = 1.0) -> Steps[Any]:
        """Return the node's answer to a question. Raise NodeError."""
        question = self.begin(method, *params, part=part)
        yield from pause()
        return question.answer()

    def count(self, sender: str, block: str = "latest") -> Steps[int]:
        """Return the number of an account's transactions up to this block, as the node reports it. Raise NodeError."""
        question = self.begin("eth_getTransactionCount", sender, block)
        yield from pause()
        return count_in(question)


def pause() -> Steps[None]:
    """Let other work go on, and then give back the database connection, because the node's answer may take long."""
    yield
    connection.close()


def count_in(question: Question) -> int:
    """Return the answer to `eth_getTransactionCount`. Raise NodeError."""
    if (count := question.number()) >= MAX_NONCE // 2:
        raise NodeUnavailable("it reports an impossible nonce")
    return count


def reason_of(error: NodeError) -> str:
    """Return a node's failure as a clause. The node's own words stand in quotes."""
    if isinstance(error, NodeRefused):
        return f'the node refused ("{error.message}")'
    return str(error) if str(error).startswith("the node") else f"the node failed ({error})"


class NodeFailed(ApiError):
    """The error for a node that failed before anything was signed. `revert` is the data of a call that would revert."""

    def __init__(self, error: NodeError) -> None:
        refused = isinstance(error, NodeRefused)
        super().__init__("executor_result" if refused else "not_ready", f"nothing was signed: {reason_of(error)}")
        self.revert = error.data if isinstance(error, NodeRefused) and isinstance(error.data, str) else None


@contextmanager
def before_signing() -> Iterator[None]:
    """Turn a NodeError into NodeFailed."""
    try:
        yield
    except NodeError as error:
        raise NodeFailed(error) from error
