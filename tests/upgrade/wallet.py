"""Ethereum payments of a real quorum across the upgrade. test_payments.py has the rare states of a payment."""

from dataclasses import dataclass

from cluster import peers
from tests.upgrade.checks import same, until
from tests.vertices.outside import Caller
from tests.wallets.pool import ETHER, Pool, Refusal, Signed
from transactions.ethereum import Unsigned, address_of, rlp

RECIPIENT = "0x" + "11" * 20


@dataclass
class Received(Signed):
    """A transaction that the node has received from a vertex."""

    sender: str

    @property
    def json(self):
        return super().json | {"from": self.sender.lower()}


class Wallet:
    """A key of a and b, and the chain on which a's user pays with it. `node` is the vertices' Ethereum node."""

    def __init__(self, installation, node, check):
        self.installation, self.check, self.chain = installation, check, Pool(mines=False)
        node.script = self._respond

    def fill(self):
        with self.check("one payment is mined, and one is pending"):
            shares = peers.make_key(self.installation.vertices[:2])
            for share in shares:
                peers.allow(share, ["a", "b"], {}, sign_anything=True)
                peers.wait_for_names(share)
            self.user = Caller(shares[0].vertex.url, shares[0].api_key)
            self.address = address_of(bytes.fromhex(shares[0].public_key))
            self.hashes = [self._pay("mined")]
            self.chain.finalize()
            self.hashes.append(self._pay("pending"))

    def use(self):
        with self.check("retried payments return their first transactions, and a new one takes the next nonce"):
            same([self._pay("mined"), self._pay("pending")], self.hashes)
            self.hashes.append(self._pay("new"))
            self.chain.finalize()
            same([each.hash for each in self.chain.mined], self.hashes)
        with self.check("the payment history lists each payment once"):
            until(lambda: len(self.user.ok("GET /payments")["results"]), 3)
            for nonce, each in enumerate(self.hashes):
                same(self.user.ok(f"GET /wallets/payments/{each}")["nonce"], nonce)

    def _pay(self, idempotency_key):
        payment = {"from": self.address, "to": RECIPIENT, "value": hex(ETHER)}
        call = {"jsonrpc": "2.0", "id": 1, "method": "eth_sendTransaction", "params": [payment]}
        response = self.user.ok("POST /wallets/ethereum/1", call, idempotency_key=idempotency_key)
        assert "result" in response, response
        return response["result"]

    def _respond(self, asked):
        method, params = asked.call["method"], asked.call["params"]
        if method == "eth_sendRawTransaction":
            raw = bytes.fromhex(params[0][2:])
            *fields, parity, r, s = rlp.decode(raw[1:])[0]
            signature = {"r": r.hex(), "s": s.hex(), "v": int.from_bytes(parity)}
            self.chain.signed.append(Received(Unsigned.decode(raw[:1] + rlp.encode(fields)), signature, self.address))
        try:
            asked.answer(result=self.chain.truth(method, params))
        except Refusal as refusal:
            asked.answer(error={"code": -32000, "message": str(refusal)})
