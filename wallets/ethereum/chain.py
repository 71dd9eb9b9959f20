"""A chain's node as one piece of work sees it: questions within its deadline, and failures as errors of the API."""

import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from typing import Any

import msgspec
from django.db import connection

from vertex.errors import ApiError
from wallets.ethereum.node import Node, NodeError, NodeFaulty, NodeRefused, NodeUnavailable, PendingCall, node_of
from wallets.ethereum.params import MAX_NONCE, BadParams, quantity
from wallets.ethereum.refusals import NothingSigned
from wallets.signing import Asker
from wallets.steps import Steps

_SHORTEST = 0.05  # seconds that a question gets even if the answer is overdue
_PART = 0.6  # of the time that is left, so that a slow node is named before the time for signing is over
_CHECK_LIFE = 10.0  # seconds for which a process trusts that a node still serves its chain
_checked: dict[Node, float] = {}


@dataclass(frozen=True)
class ChainClient:
    """The chain with this id, for the work of `asker`. `asked` has the questions whose answers that work shares."""

    id: int
    asker: Asker
    asked: dict[bytes, PendingCall] = field(default_factory=dict)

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

    def begin(self, method: str, *params: Any, part: float = 1.0) -> PendingCall:
        """Send a question, which may take this part of the time that is left. Raise ApiError if there is no node."""
        return self.require_node().ask(method, *params, seconds=max(_SHORTEST, self.asker.left * part))

    def ask(self, method: str, *params: Any, part: float = 1.0) -> Steps[Any]:
        """Return the node's answer to a question. Raise NodeError."""
        question = self.begin(method, *params, part=part)
        yield from pause()
        return question.answer()

    def shared(self, method: str, *params: Any) -> PendingCall:
        """Send a question, unless this work has sent the same one. So the calls of an array share its answer."""
        if (name := msgspec.json.encode([method, params])) not in self.asked:
            self.asked[name] = self.begin(method, *params, part=_PART)
        return self.asked[name]

    def answered(self, method: str, *params: Any) -> Steps[PendingCall]:
        """Do `shared`, and let other work go on before the caller waits for the answer."""
        question = self.shared(method, *params)
        yield from pause()
        return question

    def afresh(self) -> "ChainClient":
        """Return the chain without the answers so far."""
        return replace(self, asked={})

    def check(self) -> Steps[None]:
        """Raise NodeError unless the node has lately named this chain as its own."""
        if time.monotonic() > _checked.get(self.require_node(), 0.0):
            self.check_id((yield from self.answered("eth_chainId")))

    def check_id(self, question: PendingCall) -> None:
        """Raise NodeError unless this answer to `eth_chainId` names this chain."""
        if (reported := question.number()) != self.id:
            remedy = "ask this vertex's operator to correct VERTEX_ETHEREUM_NODES"
            raise NodeUnavailable(f"the node serves chain {reported}, not {self.id}: {remedy}")
        _checked[self.require_node()] = time.monotonic() + _CHECK_LIFE

    def count(self, sender: str, block: str = "latest") -> Steps[int]:
        """Return the number of an account's transactions up to this block, as the node reports it. Raise NodeError."""
        yield from self.check()
        return count_in((yield from self.answered("eth_getTransactionCount", sender, block)))

    def transaction_in(self, block: str, sender: str, nonce: int) -> Steps[dict[str, Any]]:
        """Return an account's transaction in a block, with `blockTimestamp`, or an empty dict. Raise NodeError."""
        found = yield from self.ask("eth_getBlockByNumber", block, True, part=_PART)
        listed = found.get("transactions") if isinstance(found, dict) else None
        wanted = sender.lower(), hex(nonce)
        for shown in listed if isinstance(listed, list) else ():
            if isinstance(shown, dict) and (str(shown.get("from")).lower(), shown.get("nonce")) == wanted:
                return shown | {"blockTimestamp": found.get("timestamp")}
        return {}


def pause() -> Steps[None]:
    """Let other work go on, and then give back the database connection, because the node's answer may take long."""
    yield
    connection.close()


def count_in(question: PendingCall) -> int:
    """Return the answer to `eth_getTransactionCount`. Raise NodeError."""
    if (count := question.number()) >= MAX_NONCE // 2:
        raise NodeFaulty("it reports an impossible nonce")
    return count


def block_number(answer: Any) -> int:
    """Return a block's number from a node's answer. Raise NodeUnavailable."""
    with suppress(BadParams):
        if (number := quantity("", answer)) <= MAX_NONCE:
            return number
    raise NodeFaulty("it reports an impossible block number")


def reason_of(error: NodeError) -> str:
    """Return a node's failure as a clause. The node's own words stand in quotes, which they can't close."""
    if isinstance(error, NodeRefused):
        return 'the node refused ("{}")'.format(error.message.replace('"', "'"))
    return str(error)


class NodeFailed(NothingSigned):
    """The error for a node that failed before anything was signed. Libraries find a revert's reason in `data`."""

    def __init__(self, error: NodeError) -> None:
        refused = isinstance(error, NodeRefused)
        super().__init__(reason_of(error), err_type="executor_result" if refused else "not_ready")
        revert = error.data if isinstance(error, NodeRefused) else None
        self.facts = {"data": revert} if revert and isinstance(revert, str) else {}


@contextmanager
def before_signing() -> Iterator[None]:
    """Turn a NodeError into NodeFailed."""
    try:
        yield
    except NodeError as error:
        raise NodeFailed(error) from error
