"""Vertices as peers: they exchange cards, and sign through one vertex with keys of the release."""

import json
import secrets

from coincurve import PublicKey
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey

from cluster import peers
from tests.upgrade.checks import same
from tests.vertices.outside import Caller

PAIR, ALL = "ecdsa", "ed25519"  # the schemes of the 2-of-3 key and of the 3-of-3 key


class Peers:
    """The requests through one vertex. `folder` has the keys that `program.shared` has handed over."""

    def __init__(self, installation, folder, check):
        self.installation, self.check = installation, check
        handed = json.loads((folder / "shared.json").read_text())
        self.keys, self.api_keys = handed["keys"], handed["api_keys"]

    def fill(self):
        with self.check("the vertices exchange cards, and only a and b grant their peers signatures"):
            self.installation.introduce()
            for key in self.keys.values():
                for name in "ab":
                    vertex = self.installation.vertex(name)
                    share = peers.VertexShare(vertex, key["key_ids"][name], key["public_key"], "")
                    peers.allow(share, ["a", "b", "c"], {}, sign_anything=True)
            self.sign("c", ALL)

    def use(self):
        with self.check("the old 2-of-3 key signs through each vertex, and the 3-of-3 key through c"):
            for name in "abc":
                self.sign(name, PAIR)
            self.sign("c", ALL)
        with self.check("c refuses its peers, because no policy grants them signatures"):
            refused = self._call("a", PAIR, b"refused", signers=["c"]).body
            same([peer["outcome"] for peer in refused["peers"] if peer["name"] == "c"], ["refused"])

    def sign(self, name, scheme, **fields):
        """Sign through one vertex, and verify the signature with another library."""
        message, public_key = secrets.token_bytes(32), bytes.fromhex(self.keys[scheme]["public_key"])
        answer = self._call(name, scheme, message, **fields)
        assert answer.status == 200, answer.body
        if scheme == "ecdsa":
            assert PublicKey(public_key).verify(bytes.fromhex(answer.body["der"]), message), "the signature is wrong"
        else:
            Ed25519PublicKey.from_public_bytes(public_key).verify(bytes.fromhex(answer.body["signature"]), message)

    def _call(self, name, scheme, message, **fields):
        body = {"key_id": self.keys[scheme]["public_key"], "msg": message.hex(), **fields}
        user = Caller(self.installation.vertex(name).url, self.api_keys[name])
        return user.call(f"POST /{scheme}/sign", body | ({"hash_algo": "sha256"} if scheme == "ecdsa" else {}))
