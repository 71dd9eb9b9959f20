"""The client of a chain's node. A node is an outside service, which can be silent, slow or wrong.

Its URL is a secret, and no error of this module contains a part of it.
"""

import re
import time
from concurrent.futures import Future
from dataclasses import dataclass, field
from functools import cache
from itertools import accumulate, count
from typing import Any
from urllib.parse import quote, unquote

import httpx2
import msgspec
from django.conf import settings

from vertex import outbound
from wallets.ethereum import connections

MAX_DEPTH = 32  # levels of nested objects and lists in an answer
MAX_MESSAGE = 500  # characters of a node's error message
MAX_DATA = 64 << 10  # bytes of the JSON in an error's `data`, which has the reason of a revert; longer data is dropped
HIDDEN = "<hidden>"
_BUSY_STATUSES, _BUSY_CODES = (408, 429, 502, 503, 504), (429, -32005)  # EIP-1474 calls the last "limit exceeded"
_TOO_MUCH_GAS = re.compile("transaction gas limit", re.IGNORECASE)  # Besu also rejects this with -32005
_QUANTITY = re.compile("0x[0-9a-fA-F]{1,64}")
_NOT_STRUCTURE = bytes(set(range(256)) - set(b'"[]{}'))
_LEVELS = dict(zip(b"[{]}", (1, 1, -1, -1), strict=True))
_ids = count(1)


class NodeError(Exception):
    """A question to a node that has no result. The node may have acted on it nevertheless."""


class NodeUnavailable(NodeError):
    """No usable answer. The message is a clause about the node, and contains nothing that the node wrote."""


class NodeFaulty(NodeUnavailable):
    """An answer that can't be true."""

    def __init__(self, fault: str) -> None:
        super().__init__(f"the node failed ({fault})")


class NodeRefused(NodeError):
    """A node's JSON-RPC error. `message` and the texts in `data` are the node's own, but bounded and printable."""

    def __init__(self, code: int, message: str, data: Any = None) -> None:
        super().__init__(code, message, data)
        self.code, self.message, self.data = code, message, data

    def __str__(self) -> str:
        return self.message


class NodeBusy(NodeUnavailable):
    """A JSON-RPC error that is no verdict on the question, such as a provider's rate limit."""

    def __init__(self, chain: int, refusal: NodeRefused) -> None:
        super().__init__(f"the node of chain {chain} is overloaded or is throttling this vertex's requests")
        self.refusal = refusal


@dataclass(frozen=True, slots=True)
class Node:
    """The node that the settings name for a chain. Any thread may use it."""

    chain: int
    url: str = field(repr=False)

    def ask(self, method: str, *params: Any, seconds: float) -> "PendingCall":
        """Start a request and return at once. The whole exchange may take `seconds`, counted from now.

        The request is repeated only if a kept-alive connection turns out to be closed, and then once.
        """
        number, deadline = next(_ids), time.monotonic() + seconds
        body = msgspec.json.encode({"jsonrpc": "2.0", "id": number, "method": method, "params": params})
        return PendingCall(
            self, number, deadline, connections.post(self.url, outbound.trust(), body, deadline=deadline)
        )


def node_of(chain: int) -> Node | None:
    """Return the node of a chain, or None if `VERTEX_ETHEREUM_NODES` names none."""
    url = settings.VERTEX_ETHEREUM_NODES.get(chain)
    return Node(chain, url) if url else None


@dataclass(frozen=True, slots=True)
class PendingCall:
    """A request that is on its way. Its answer may be fetched any number of times, or never."""

    _node: Node
    _id: int
    _deadline: float
    _reply: Future[connections.HttpReply]

    def answer(self) -> Any:
        """Wait for the result and return it, None for null. Raise NodeRefused or NodeUnavailable."""
        try:
            reply = self._reply.result(max(0, self._deadline - time.monotonic()))
        except TimeoutError:
            reply = connections.HttpReply(problem=connections.SILENT)
        if reply.problem:
            raise self._unavailable(reply.problem)
        fields = _object_in(reply.body)
        is_ours = type(fields.get("id")) is int and fields["id"] == self._id
        error = fields.get("error")
        # A node that has not read the request, as at a rate limit, answers without its id.
        if _is_error(error) and (is_ours or fields.get("id") is None) and not 300 <= reply.status < 400:
            refusal = _refusal(fields["error"], _secrets_in(self._node.url))
            is_rate_limit = refusal.code in _BUSY_CODES and not _TOO_MUCH_GAS.search(refusal.message)
            is_busy = reply.status in _BUSY_STATUSES or is_rate_limit
            raise NodeBusy(self._node.chain, refusal) if is_busy else refusal
        if reply.status != httpx2.codes.OK:
            raise self._unavailable(f"returned HTTP status {reply.status}")
        if error is not None or "result" not in fields:
            raise self._unavailable("sent an invalid JSON-RPC response")
        if not is_ours:
            raise self._unavailable("sent a response to a different request")
        return fields["result"]

    def number(self) -> int:
        """Return a result that is a hex quantity below 2**256. Raise NodeUnavailable for any other result."""
        result = self.answer()
        if not isinstance(result, str) or not _QUANTITY.fullmatch(result):
            raise self._unavailable("returned a value that is not a number")
        return int(result, 16)

    def _unavailable(self, problem: str) -> NodeUnavailable:
        return NodeUnavailable(f"the node of chain {self._node.chain} {problem}")


def _object_in(body: bytearray) -> dict[str, Any]:
    """Return the JSON object in a body, or an empty one if there is none or it is too deep."""
    try:
        value = None if _is_too_deep(body) else msgspec.json.decode(body)
    except (msgspec.MsgspecError, ValueError):
        return {}
    return value if isinstance(value, dict) else {}


def _is_too_deep(body: bytearray) -> bool:
    """Measure the depth before parsing, because the parser recurses."""
    marks = bytes(body).replace(b"\\\\", b"").replace(b'\\"', b"").translate(None, _NOT_STRUCTURE)
    brackets = re.sub(rb'"[^"]*"?', b"", marks.replace(b'""', b""))
    return any(depth > MAX_DEPTH for depth in accumulate(map(_LEVELS.__getitem__, brackets)))


def _is_error(error: Any) -> bool:
    if not isinstance(error, dict) or not isinstance(error.get("message"), str):
        return False
    return type(error.get("code")) is int and abs(error["code"]) < 2**31


def _refusal(error: dict[str, Any], secrets: re.Pattern[str]) -> NodeRefused:
    def cleaned(value: Any) -> Any:
        if isinstance(value, dict):
            return {cleaned(name): cleaned(item) for name, item in value.items()}
        if isinstance(value, list):
            return [cleaned(item) for item in value]
        if isinstance(value, str):
            return "".join(character if character.isprintable() else " " for character in secrets.sub(HIDDEN, value))
        return value

    data = error.get("data") if len(msgspec.json.encode(error.get("data"))) <= MAX_DATA else None
    return NodeRefused(error["code"], cleaned(error["message"][:MAX_DATA])[:MAX_MESSAGE], cleaned(data))


@cache
def _secrets_in(url: str) -> re.Pattern[str]:
    """Return a pattern for the parts of a URL that a node's error could repeat, also with other escapes."""
    parsed = httpx2.URL(url)
    target = parsed.raw_path.decode()
    parts = {url, target, parsed.host, parsed.username, parsed.password, connections.basic_token(parsed)}
    parts |= {*parsed.userinfo.decode().split(":"), *(pair.split("=", 1)[-1] for pair in target.split("&")[1:])}
    parts |= {value for _, value in parsed.params.multi_items()}
    # Short segments and labels are words such as "eth" and "v3".
    parts |= {piece for piece in (*re.split("[/?&=]", target), *parsed.host.split(".")) if len(piece) >= 6}
    forms = {form for part in parts for form in (part, unquote(part), quote(unquote(part), safe=""))}
    ranked = sorted(forms - {"", "/", "%2F"}, key=len, reverse=True)
    # A short part counts only as a whole word, so that hex data stays intact.
    patterns = (re.escape(form) if len(form) >= 8 else rf"(?<!\w){re.escape(form)}(?!\w)" for form in ranked)
    return re.compile("|".join(patterns), re.IGNORECASE)
