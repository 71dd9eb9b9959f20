"""A wallet's surroundings in one process: a small chain behind a node, and a quorum that signs with a local key."""

import secrets
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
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
from tests.keys.views.test_keys import PUBLIC, SECRET, new_active_key
from tests.peers.made import new_peer
from tests.wallets.nodes import Asked, scripted_node
from transactions.ethereum import Unsigned, address_of, keccak256
from vertex.errors import ApiError
from wallets.ethereum.payments import watching
from wallets.models import Payment

ORDER = 0xFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFEBAAEDCE6AF48A03BBFD25E8CD0364141
SENDER, FRIEND, OTHER = address_of(bytes.fromhex(PUBLIC)), "0x" + "11" * 20, "0x" + "22" * 20
GWEI, ETHER, URL = 10**9, 10**18, "POST /wallets/ethereum/1"
PAYMENT = {"from": SENDER, "to": FRIEND, "value": hex(ETHER)}
SILENCE = object()  # as a lie: the node closes the connection
Json = dict[str, Any]


class Refusal(Exception):
    """A node's error."""


def signature_of(digest: bytes) -> Json:
    """Return a signature as the route `sign` does. Like the protocol's, it differs each time."""
    k = 1 + secrets.randbelow(ORDER - 1)
    r, y = PublicKey.from_secret(k.to_bytes(32)).point()
    s = pow(k, -1, ORDER) * (int.from_bytes(digest) + r * SECRET) % ORDER
    return {"r": f"{r:064x}", "s": f"{min(s, ORDER - s):064x}", "v": y % 2 ^ (s > ORDER - s), "der": "00"}


@dataclass
class Signed:
    transaction: Unsigned
    signature: Json

    @property
    def raw(self) -> bytes:
        return self.transaction.signed(int(self.signature["r"], 16), int(self.signature["s"], 16), self.signature["v"])

    @property
    def hash(self) -> str:
        return f"0x{keccak256(self.raw).hex()}"

    @property
    def json(self) -> Json:
        numbers = {name: hex(int(self.signature[name], 16)) for name in "rs"} | {"v": hex(self.signature["v"])}
        return {"hash": self.hash, "from": SENDER.lower(), "nonce": hex(self.transaction.nonce), **numbers}


@dataclass
class Scene:
    """The chain mines one transaction in each block. `lies` replace the node's answers, and get the true method.

    Each call to sign takes the first of `mishaps`: an error, "withheld" (a peer alone gets the signature), "slow" (it
    ends at `finish_slow`), or None. Without one it is signed.
    """

    api: Api
    key: KeyShare
    base_fee: int | None = 10 * GWEI
    mines: bool = True
    mined: list[Signed] = field(default_factory=list)
    pool: dict[int, Signed] = field(default_factory=dict)
    lies: dict[str, Callable[[Callable[[], Any]], Any]] = field(default_factory=dict)
    mishaps: list[Any] = field(default_factory=list)
    signed: list[Signed] = field(default_factory=list)
    slow: list[Request] = field(default_factory=list)

    # --- the wallet ---

    def rpc(self, method: str, *params: Any, **headers: str) -> Json:
        response = self.api.call(URL, {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}, **headers)
        assert response.status_code == 200
        return response.json()

    def pay(self, key: str | None = None, **changed: Any) -> str:
        """Return the hash of a payment, or its error's type."""
        answer = self.rpc("eth_sendTransaction", PAYMENT | changed, **({"idempotency_key": key} if key else {}))
        self.error = answer.get("error")
        return answer["result"] if self.error is None else self.error["data"]["err_type"]

    def paid(self) -> list[tuple[int, str, int]]:
        """Return nonce, recipient and value of the mined transactions."""
        mined = (each.transaction for each in self.mined)
        return [(each.nonce, f"0x{each.to.hex()}", each.value) for each in mined]

    def work(self, times: int = 1, *, later: timedelta = timedelta()) -> None:
        """Let a worker check all payments of the account, after this time has passed."""
        for _ in range(times):
            Payment.objects.update(used_at=F("used_at") - later, began_at=F("began_at") - later)
            due = Payment.objects.filter(due_at__isnull=False)
            due.update(due_at=Now())
            watching.watch_task([str(each.id) for each in due])

    # --- the quorum ---

    def plan(self, key: KeyShare, opened: list[Request], holders: Any) -> None:
        for request in opened:
            if request.row.decision is not None:
                waits = ApiError("policy_validation_failed", "operators must approve", decision_id=request.row.decision)
                self._end(request, waits)
            elif "only_asks" in request.row.item:
                self._end(request, {})
            elif (mishap := self.mishaps.pop(0) if self.mishaps else None) == "slow":
                self.slow.append(request)
            else:
                self._end(request, mishap if isinstance(mishap, ApiError) else self._sign(request, mishap))

    def finish_slow(self, error: ApiError | None = None) -> None:
        request = self.slow.pop(0)
        with transaction.atomic():
            self._end(request, error or self._sign(request, None))

    def _sign(self, request: Request, mishap: str | None) -> Json | ApiError:
        item = request.row.item
        permit = Permit.from_data(KeyShare.objects.get(id=self.key.id), item["permit"])
        use_permits([permit])
        signature = signature_of(bytes.fromhex(item["digest"]))
        if permit.call.message[0] != 0x19:
            self.signed.append(Signed(Unsigned.decode(permit.call.message), signature))
        return may_be_signed([item["digest"]], "beta did not finish") if mishap == "withheld" else signature

    def _end(self, request: Request, outcome: Json | ApiError) -> None:
        operations.finish_each({request.id: outcome})

    # --- the node ---

    def submit(self, signed: Signed) -> str:
        nonce, held = signed.transaction.nonce, self.pool.get(signed.transaction.nonce)
        if nonce < len(self.mined):
            raise Refusal("nonce too low")
        if held is not None and held.transaction.max_fee_per_gas >= signed.transaction.max_fee_per_gas:
            raise Refusal("already known" if held.hash == signed.hash else "replacement transaction underpriced")
        self.pool[nonce] = signed
        if self.mines:
            self.mine()
        return signed.hash

    def mine(self) -> None:
        while len(self.mined) in self.pool:
            self.mined.append(self.pool.pop(len(self.mined)))

    def answer(self, asked: Asked) -> None:
        method, params = asked.call["method"], asked.call["params"]
        try:
            result = self.lies.get(method, lambda truth: truth())(partial(self._truth, method, params))
        except Refusal as refusal:
            asked.answer(error={"code": -32000, "message": refusal.args[0], "data": "0x08c379a0"})
        else:
            asked.close() if result is SILENCE else asked.answer(result=result)

    def _truth(self, method: str, params: list[Any]) -> Any:
        match method, params:
            case "eth_sendRawTransaction", [raw]:
                return self.submit(next(each for each in self.signed if f"0x{each.raw.hex()}" == raw))
            case "eth_getTransactionByHash", [wanted]:
                return next((each.json for each in (*self.mined, *self.pool.values()) if each.hash == wanted), None)
            case "eth_getTransactionCount", [_, block]:
                return hex(len(self.mined) if block in ("latest", "pending") else int(block, 16))
            case "eth_getBlockByNumber", [number, True]:
                return {"transactions": [self.mined[int(number, 16) - 1].json]}
            case "eth_getBlockByNumber", _:
                fee = {} if self.base_fee is None else {"baseFeePerGas": hex(self.base_fee)}
                return {"number": hex(len(self.mined)), "gasLimit": hex(30_000_000), **fee}
        numbers = {"eth_chainId": 1, "eth_blockNumber": len(self.mined), "eth_getBalance": 100 * ETHER}
        return hex((numbers | {"eth_estimateGas": 21_000, "eth_gasPrice": (self.base_fee or 0) + GWEI})[method])


def refusing(message: str, *, although_done: bool = False) -> Callable[[Callable[[], Any]], Any]:
    """Return a lie that is this error."""

    def lie(truth: Callable[[], Any]) -> Any:
        if although_done:
            truth()
        raise Refusal(message)

    return lie


@pytest.fixture
def scene(transactional_db: None, alice: Api, settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Scene]:
    made = Scene(alice, new_active_key(alice))
    PeerParty.objects.create(party=bytes(32), peer=new_peer("beta"))
    monkeypatch.setattr(calls, "plan", made.plan)
    with scripted_node() as node:
        node.script, settings.VERTEX_ETHEREUM_NODES = made.answer, {1: node.url}
        yield made
