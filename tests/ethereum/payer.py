"""A new account that pays a new recipient, the means to disturb it, and the chain's verdict."""

import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any
from urllib.parse import urlsplit

import httpx

from tests.ethereum.accounts import Account, dollars, ether
from tests.ethereum.chain import ETHER, Chain, RpcError, new_address
from tests.ethereum.proxies import Gate, RelayProxy, RpcProxy, lose_answer, lose_request
from tests.vertices.outside import PATIENCE, until
from tests.vertices.peers.companies import Companies

AMOUNT = ETHER // 10
SEND = "eth_sendRawTransaction"
ROUND_BEFORE_RELEASE, LAST_ROUND = 2, 3
NO_ANSWER = "no answer"
# On a slow machine any call can end with one of these errors, and then needs its repetition.
PASSING = ("not_ready", "may_be_signed", "executor_result", NO_ANSWER)
Outcome = str | dict[str, Any]  # a hash, or the data of an error


class ProxiedCluster(Companies):
    """Vertices of which a reaches the relay through `relay_proxy`."""

    @cached_property
    def relay_proxy(self) -> RelayProxy:
        proxy = RelayProxy(urlsplit(self.relay.url).port or 0)
        proxy.start()
        self._stack.callback(proxy.stop)
        return proxy

    def settings_of(self, name: str) -> dict[str, str]:
        return {"VERTEX_RELAY_URL": self.relay_proxy.url, "VERTEX_SWEEP": "0.5"} if name == "a" else {}


@dataclass(frozen=True)
class Payer:
    """The account `sender` of a key, which pays `amount` wei to `recipient` through the vertex a."""

    account: Account
    cluster: ProxiedCluster
    chain: Chain
    node: RpcProxy
    token: str
    sender: str
    threads: ThreadPoolExecutor
    recipient: str = field(default_factory=new_address)
    amount: int = AMOUNT
    gates: list[Gate] = field(default_factory=list)

    def other(self) -> "Payer":
        """Return the same account with a new recipient and a smaller amount."""
        return replace(self, recipient=new_address(), amount=AMOUNT // 10)

    def request(self, **numbers: int) -> dict[str, str]:
        named = {name: hex(number) for name, number in numbers.items()}
        return {"from": self.sender, "to": self.recipient, "value": hex(self.amount), **named}

    def attempt(self, key: str = "", **numbers: int) -> Outcome:
        """Call `eth_sendTransaction` once. `key` is the Idempotency-Key, and `numbers` are further fields."""
        headers = {"Idempotency_Key": f"{self.sender}-{key}"} if key else {}
        try:
            return str(self.account.rpc.call("eth_sendTransaction", self.request(**numbers), **headers))
        except RpcError as error:
            return dict(error.data)
        except httpx.TransportError as error:
            return {"err_type": NO_ANSWER, "err_msg": repr(error)}

    def begin(self) -> Future[Outcome]:
        return self.threads.submit(self.attempt)

    def pay(self, key: str = "", *, after: Outcome | None = None, **numbers: int) -> str:
        """Repeat the call until it names a hash, as a careful program does. `after` is its first outcome."""
        outcome, deadline = after or self.attempt(key, **numbers), time.monotonic() + PATIENCE
        while not isinstance(outcome, str):
            if outcome.get("err_code") == "duplicate_payment":
                return str(outcome["transaction_hash"])
            assert outcome["err_type"] in PASSING, outcome
            assert time.monotonic() < deadline, outcome
            time.sleep(0.1)
            outcome = self.attempt(key, **numbers)
        return outcome

    def fail(self, err_type: str, words: str = "", key: str = "", **numbers: int) -> dict[str, Any]:
        """Repeat the call until it ends with this error, and return that. No call may return a hash."""
        deadline = time.monotonic() + PATIENCE
        while True:
            outcome = self.attempt(key, **numbers)
            assert isinstance(outcome, dict), outcome
            if outcome["err_type"] == err_type and words in outcome["err_msg"]:
                return outcome
            assert outcome["err_type"] in PASSING, outcome
            assert time.monotonic() < deadline, outcome

    def limit(self, at: str = "", **limits: int) -> None:
        """Let the rules of these vertices (default: all) have these limits for both assets."""
        self.account.set_rule(at, assets=[ether(**limits), dollars(self.token, **limits)])

    def gate(self) -> Gate:
        """Return a gate that is opened at the latest when the test ends."""
        self.gates.append(Gate())
        return self.gates[-1]

    def hold_at(self, step: str) -> Gate:
        """Let the payment stop at one of `STEPS`. What waits at the gate is lost."""
        gate, relay = self.gate(), self.cluster.relay_proxy
        match step:
            case "before the nonce":
                self.node.on("eth_estimateGas", gate.before(lose_request), self.recipient)
            case "while signing" | "after the release":
                relay.on_withholding = gate.wait
                relay.withheld = ROUND_BEFORE_RELEASE if step == "while signing" else LAST_ROUND
            case "signed but not sent":
                self.node.on(SEND, gate.before(lose_request), self.recipient)
            case "sent but not answered":
                self.node.on(SEND, gate.after(lose_answer), self.recipient)
        return gate

    def begin_until(self, step: str) -> Future[Outcome]:
        """Begin a call, and return when its payment is held at a step."""
        gate, call, deadline = self.hold_at(step), self.begin(), time.monotonic() + PATIENCE
        while not gate.reached.wait(0.1):
            assert time.monotonic() < deadline, f"no payment came to the step {step!r}"
            if call.done():  # on a slow machine a call can end before the step
                assert isinstance(call.result(), dict), call.result()
                call = self.begin()
        return call

    def heal(self) -> None:
        """End all faults of the node and the relay."""
        self.node.heal()
        self.cluster.relay_proxy.heal()
        for gate in self.gates:
            gate.opened.set()

    @contextmanager
    def unmined(self) -> Iterator[None]:
        """Let the chain mine nothing until the end of the block."""
        self.chain.call("evm_setAutomine", False)
        try:
            yield
        finally:
            self.chain.call("evm_mine")
            self.chain.call("evm_setAutomine", True)

    def held_nonces(self) -> list[int]:
        """Return the nonces with which the vertex may still send something."""
        query = "SELECT nonce FROM wallets_payment WHERE sender = %s AND due_at IS NOT NULL AND nonce >= %s ORDER BY 1"
        return [nonce for (nonce,) in self.cluster.sql("a", query, self.sender, self.chain.nonce(self.sender))]

    def sent(self) -> set[str]:
        """Return the different transactions to the recipient that the vertex has given to its node."""
        return {signed for [signed] in self.node.calls(SEND, self.recipient)}

    def decisions(self, at: str) -> dict[str, str]:
        """Return the state of each of a vertex's decisions about payments to the recipient, by its id."""
        query = "SELECT id::text, state FROM audit_decision WHERE statement::text ILIKE %s"
        return dict(self.cluster.sql(at, query, f"%{self.recipient[2:]}%"))

    def approve(self, at: str) -> None:
        """Approve a vertex's decision about the payment, which must be the only one."""
        [decision] = self.decisions(at)
        self.cluster.admins[at].ok(f"POST /decisions/{decision}/approve", {})

    def verdict(self, token: str | None = None) -> tuple[float, int]:
        """Return how often the recipient was paid, and the account's nonce, once the vertex has sent everything."""
        until(self.held_nonces, [])
        return self.chain.balance(self.recipient, token) / self.amount, self.chain.nonce(self.sender)


STEPS = ("before the nonce", "while signing", "after the release", "signed but not sent", "sent but not answered")


def pay_across_a_kill(payer: Payer, step: str, processes: tuple[str, ...]) -> str:
    """Kill processes of a with SIGKILL while a payment is at this step. Then repeat it, and return its hash."""
    first = payer.begin_until(step)
    with payer.cluster.killed("a", *processes):
        payer.heal()
    return payer.pay(after=first.result())
