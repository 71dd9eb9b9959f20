"""A chain's node that checks the signature of each transaction, and mines it at once."""

import json

from tests.wallets import pool
from tests.wallets.pool import Pool, Refusal, Signed
from transactions.ethereum import Unsigned, keccak256, recover_address, rlp
from wallets.ethereum.connections import HttpReply


class ChainNode:
    """The node. `chain.signed` has each transaction that it has received."""

    def __init__(self):
        self.chain = Pool()

    def reply_to(self, question):
        method, params = question["method"], question["params"]
        if method == "eth_sendRawTransaction":
            self.chain.signed.append(_decoded(bytes.fromhex(params[0][2:])))
        try:
            answer = {"result": self.chain.truth(method, params)}
        except Refusal as refusal:
            answer = {"error": {"code": -32000, "message": refusal.args[0]}}
        return HttpReply(200, bytearray(json.dumps({"jsonrpc": "2.0", "id": question["id"], **answer}).encode()))


def _decoded(raw):
    (*fields, parity, r, s), _ = rlp.decode(raw[1:])
    message, parity = raw[:1] + rlp.encode(fields), int.from_bytes(parity)
    assert recover_address(keccak256(message), int.from_bytes(r), int.from_bytes(s), parity) == pool.SENDER
    return Signed(Unsigned.decode(message), {"r": r.hex(), "s": s.hex(), "v": parity})
