"""Proxies on loopback that disturb chosen JSON-RPC calls, or keep a round of the signing protocol from a vertex."""

import json
import logging
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

import httpx
import msgspec

from relay.wire import PROTOCOL_SLOT, Exchanged, RoomAnswer
from tests.faults.proxy import Proxy
from tests.vertices.outside import PATIENCE
from tests.wallets.nodes import Asked, ScriptedNode, scripted_node

log = logging.getLogger(__name__)
log.setLevel(logging.INFO)


@dataclass
class Call:
    """A JSON-RPC call at a proxy. A fault that doesn't answer it closes the connection."""

    asked: Asked
    target: Callable[[Any], Any]

    def pass_on(self) -> Any:
        """Send the call to the real server, and return that server's answer without passing it back."""
        return self.target(self.asked.call)

    def answer(self, body: Any, status: int = 200) -> None:
        self.asked.handler.close_connection = False
        self.asked.send(json.dumps(body).encode(), status, **{"Content-Type": "application/json"})

    def lie(self, **fields: Any) -> None:
        self.answer({"jsonrpc": "2.0", "id": self.asked.call["id"], **fields})


Fault = Callable[[Call], object]


def honest(call: Call) -> None:
    call.answer(call.pass_on())


def lose_request(call: Call) -> None:
    """Close the connection, and pass nothing on."""


def lose_answer(call: Call) -> None:
    call.pass_on()


def unavailable(call: Call) -> None:
    """Pass the call on, and answer like a gateway that has lost its server."""
    call.pass_on()
    call.answer("no upstream", 503)


def refuse(message: str, *, passes_on: bool = False) -> Fault:
    """Return a fault that answers with an error."""

    def fault(call: Call) -> None:
        if passes_on:
            call.pass_on()
        call.lie(error={"code": -32000, "message": message})

    return fault


def change(changed: Callable[[Any], Any]) -> Fault:
    """Return a fault that changes the true result."""
    return lambda call: call.lie(result=changed(call.pass_on()["result"]))


def in_turn(*faults: Fault) -> Fault:
    """Return a fault that applies each of these to one call, and is honest afterwards."""
    left = iter(faults)
    return lambda call: next(left, honest)(call)


@dataclass
class Gate:
    """A place at which a proxy's threads wait until the test opens it."""

    reached: threading.Event = field(default_factory=threading.Event)
    opened: threading.Event = field(default_factory=threading.Event)

    def wait(self) -> None:
        self.reached.set()
        self.opened.wait(PATIENCE)

    def before(self, fault: Fault) -> Fault:
        """Return a fault that waits here first."""
        return lambda call: (self.wait(), fault(call))

    def after(self, fault: Fault) -> Fault:
        """Return a fault that waits here last."""
        return lambda call: (fault(call), self.wait())


class RpcProxy:
    """A proxy in front of a node or a vertex. It is honest until a test sets a fault."""

    def __init__(self, server: ScriptedNode, client: httpx.Client, target: str) -> None:
        self.url, self._server = server.url, server
        self._target = lambda call: client.post(target, json=call).json()
        self._faults: dict[str, tuple[str, Fault]] = {}
        server.script = self._serve

    def on(self, method: str, fault: Fault, about: str = "") -> None:
        """Disturb a method (`*`: all), but only its calls whose parameters contain the address `about`."""
        self._faults[method] = about, fault

    def heal(self) -> None:
        self._faults = {}

    @property
    def requests(self) -> int:
        return len(self._server.asked)

    def calls(self, method: str, about: str) -> list[Any]:
        """Return the parameters of each call of a method that has contained an address."""
        calls = [asked.call for asked in list(self._server.asked) if isinstance(asked.call, dict)]
        return [call["params"] for call in calls if call["method"] == method and _names(call, about)]

    def _serve(self, asked: Asked) -> None:
        faults, method = self._faults, asked.call["method"] if isinstance(asked.call, dict) else "*"
        about, fault = faults.get(method) or faults.get("*") or ("", honest)
        asked.close()
        arrived, outcome = time.time(), "ended"
        try:
            (fault if _names(asked.call, about) else honest)(Call(asked, self._target))
        except httpx.TransportError as error:
            outcome = repr(error)
        finally:  # pytest shows this after a failure, so that a stall can be traced to the proxy or to its server
            log.info("%s arrived at %.3f and %s after %.3f s", method, arrived, outcome, time.time() - arrived)


def _names(call: Any, address: str) -> bool:
    return address[2:].lower() in json.dumps(call).lower()


@contextmanager
def rpc_proxy(target: str) -> Iterator[RpcProxy]:
    """Run a proxy for the time of a block."""
    limits = httpx.Limits(max_connections=None, keepalive_expiry=1)
    with httpx.Client(timeout=PATIENCE, trust_env=False, limits=limits) as client, scripted_node() as server:
        yield RpcProxy(server, client, target)


class RelayProxy(Proxy):
    """A proxy between one vertex and the relay. The vertex never gets the others' messages of the round `withheld`.

    The others still get all messages of the vertex, so to the vertex they seem to withhold theirs.
    """

    def __init__(self, relay_port: int) -> None:
        super().__init__(lambda path: relay_port, seed=0)
        self.withheld: int | None = None
        self.on_withholding: Callable[[], object] = lambda: None

    def heal(self) -> None:
        self.withheld, self.on_withholding = None, lambda: None

    def forward(self, method: str, path: str, headers: dict[str, str], body: bytes) -> tuple[int, str, bytes]:
        status, kind, answer = super().forward(method, path, headers, body)
        if self.withheld is None or status != 200 or "/exchange" not in path:
            return status, kind, answer
        found = msgspec.msgpack.decode(answer, type=Exchanged | list[RoomAnswer])
        if isinstance(found, Exchanged):
            return status, kind, msgspec.msgpack.encode(self._without(found))
        rooms = [RoomAnswer(self._without(each.exchanged)) if each.exchanged else each for each in found]
        return status, kind, msgspec.msgpack.encode(rooms)

    def _without(self, exchanged: Exchanged) -> Exchanged:
        kept = tuple(
            each for each in exchanged.messages if (each.session, each.round) != (PROTOCOL_SLOT, self.withheld)
        )
        if kept != exchanged.messages:
            self.on_withholding()
        return msgspec.structs.replace(exchanged, messages=kept)
