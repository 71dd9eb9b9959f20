"""A wallet's surroundings in one process: a small chain behind a node, and a quorum that signs with a local key."""

import secrets
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from datetime import timedelta
from functools import partial
from typing import Any

import pytest
from coincurve import PublicKey
from django.db import transaction
from django.db.models import F
from django.db.models.functions import Now

from keys.calls import operations
from keys.models import KeyShare
from keys.policies.check import Permit, use_permits
from keys.sessions.signing_requests import may_be_signed
from peers.models import PeerParty
from peers.signing import calls
from peers.signing.requests import Request
from tests.api import Api
from tests.keys.factories import SECRET, new_active_key
from tests.peers.made import new_peer
from tests.wallets.nodes import Asked, scripted_node
from tests.wallets.pool import ETHER, NODES, SENDER, Json, Pool, Refusal, Signed
from transactions.ethereum import Unsigned, keccak256
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError
from wallets.ethereum.payments import watching
from wallets.models import Payment

ORDER = 0xFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFEBAAEDCE6AF48A03BBFD25E8CD0364141
FRIEND, OTHER = "0x" + "11" * 20, "0x" + "22" * 20
URL = "POST /wallets/ethereum/1"
PAYMENT = {"from": SENDER, "to": FRIEND, "value": hex(ETHER)}
SILENCE = object()  # as a lie: the node closes the connection
_ONE_AT_A_TIME = threading.Lock()
BUSY = object()  # as a lie: a provider's rate limit


def signature_of(digest: bytes) -> Json:
    """Return a signature as the route `sign` does. Like the protocol's, it differs each time."""
    k = 1 + secrets.randbelow(ORDER - 1)
    r, y = PublicKey.from_secret(k.to_bytes(32)).point()
    s = pow(k, -1, ORDER) * (int.from_bytes(digest) + r * SECRET) % ORDER
    return {"r": f"{r:064x}", "s": f"{min(s, ORDER - s):064x}", "v": y % 2 ^ (s > ORDER - s), "der": "00"}


@dataclass
class Scene(Pool):
    """`lies` replace the node's answers to a method, or to "*". They get the true method.

    Each call to sign takes the first of `local_failures`: an error, "withheld" (a peer alone gets the signature),
    "slow" (it ends at `finish_slow`), or None. Without one it is signed, unless `peer_rule` returns an error.
    """

    api: Api
    key: KeyShare
    asked: list[str] = field(default_factory=list)
    lies: dict[str, Callable[[Callable[[], Any]], Any]] = field(default_factory=dict)
    local_failures: list[Any] = field(default_factory=list)
    slow: list[Request] = field(default_factory=list)
    peer_rule: Callable[[Unsigned], ApiError | None] | None = None

    # --- the wallet ---

    def rpc(self, method: str, *params: Any, **headers: str) -> Json:
        response = self.api.call(
            f"POST /wallets/ethereum/{self.chain}",
            {"jsonrpc": "2.0", "id": 1, "method": method, "params": params},
            **headers,
        )
        assert response.status_code == 200
        return response.json()

    def pay(self, key: str | None = None, **changed: Any) -> str:
        """Return the hash of a payment, or its error's type."""
        answer = self.rpc("eth_sendTransaction", PAYMENT | changed, **({"idempotency_key": key} if key else {}))
        self.error = answer.get("error")
        return answer["result"] if self.error is None else self.error["data"]["err_type"]

    def order(self, verb: str, payment: str, key: str | None = None, **fees: Any) -> Json:
        """Return the answer to `speed-up` or `cancel`."""
        headers = {"idempotency_key": key} if key else {}
        return self.api.call(f"POST /wallets/payments/{payment}/{verb}", fees, **headers).json()

    def shown(self, payment: str) -> Json:
        return self.api.call(f"GET /wallets/payments/{payment}").json()

    @property
    def advice(self) -> str | None:
        return self.error and self.error["data"].get("advice")

    def paid(self) -> list[tuple[int, str, int]]:
        """Return nonce, recipient and value of the mined transactions."""
        mined = (each.transaction for each in self.mined)
        return [(each.nonce, f"0x{each.to.hex()}", each.value) for each in mined]

    def work(self, times: int = 1, *, later: timedelta = timedelta()) -> None:
        """Let a worker check all payments of the account, after this time has passed."""
        for _ in range(times):
            Payment.objects.update(**{at: F(at) - later for at in ("used_at", "began_at", "asked_at", "ordered_at")})
            due = Payment.objects.filter(due_at__isnull=False)
            due.update(due_at=Now())
            watching.watch_task([str(each.id) for each in due])

    # --- the quorum ---

    def plan(self, key: KeyShare, opened: list[Request], holders: Any) -> None:
        for request in opened:
            if request.row.decision is not None:
                text = "operators must approve, or use Prefer: respond-async"
                waits = {"code": ErrorCode.APPROVAL_REQUIRED, "decision_id": request.row.decision}
                self._end(request, ApiError("policy_validation_failed", text, **waits))
            elif "only_asks" in request.row.item:
                self._end(request, {})
            elif (local_failure := self.local_failures.pop(0) if self.local_failures else None) == "slow":
                self.slow.append(request)
            else:
                self._end(
                    request,
                    local_failure if isinstance(local_failure, ApiError) else self._sign(request, local_failure),
                )

    def finish_slow(self, error: ApiError | None = None) -> None:
        request = self.slow.pop(0)
        self._end(request, error or self._sign(request, None))

    @transaction.atomic
    def release(self, request: Request, permit: Permit) -> None:
        use_permits([permit])

    def _sign(self, request: Request, local_failure: str | None) -> Json | ApiError:
        item = request.row.item
        permit = Permit.from_data(KeyShare.objects.get(id=self.key.id), item["permit"])
        if self.peer_rule and (refusal := self.peer_rule(Unsigned.decode(permit.call.message))):
            return refusal
        try:
            self.release(request, permit)
        except ApiError as error:
            return error
        signature = signature_of(bytes.fromhex(item["digest"]))
        if permit.call.message[0] != 0x19:
            self.signed.append(Signed(Unsigned.decode(permit.call.message), signature))
        return may_be_signed([item["digest"]], "beta did not finish") if local_failure == "withheld" else signature

    @transaction.atomic
    def _end(self, request: Request, outcome: Json | ApiError) -> None:
        operations.finish_each({request.id: outcome})

    # --- the node ---

    def become(self, node: str, **changed: Any) -> None:
        """Behave like one of `NODES`."""
        vars(self).update(NODES[node] | changed)

    def truth(self, method: str, params: list[Any]) -> Any:
        with _ONE_AT_A_TIME:
            return super().truth(method, params)

    def answer(self, asked: Asked) -> None:
        method, params = asked.call["method"], asked.call["params"]
        self.asked.append(method)
        try:
            result = self.lies.get(method, self.lies.get("*", lambda truth: truth()))(
                partial(self.truth, method, params)
            )
        except Refusal as refusal:
            code, message = self.errors.get(refusal.args[0], (-32000, refusal.args[0]))
            asked.answer(error={"code": code, "message": message, "data": refusal.data})
        else:
            if result is BUSY:
                asked.answer(429, error={"code": 429, "message": "compute units per second exceeded"})
            else:
                asked.close() if result is SILENCE else asked.answer(result=result)


def signed_elsewhere(scene: Scene, **changed: Any) -> Signed:
    """Return a transaction like the first one, which the vertex doesn't know."""
    sent = replace(scene.signed[0].transaction, **changed)
    return Signed(sent, signature_of(keccak256(sent.encode())))


def refusing(message: str, *, although_done: bool = False, **more: Any) -> Callable[[Callable[[], Any]], Any]:
    """Return a lie that is this error."""

    def lie(truth: Callable[[], Any]) -> Any:
        if although_done:
            truth()
        raise Refusal(message, **more)

    return lie


@pytest.fixture
def scene(transactional_db: None, alice: Api, settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Scene]:
    made = Scene(alice, new_active_key(alice))
    PeerParty.objects.create(party=bytes(32), peer=new_peer("beta"))
    monkeypatch.setattr(calls, "plan", made.plan)
    monkeypatch.setattr("wallets.ethereum.chain._checked", {})
    with scripted_node() as node:
        node.script, settings.VERTEX_ETHEREUM_NODES = made.answer, dict.fromkeys((1, 10, 137, 42161), node.url)
        yield made
