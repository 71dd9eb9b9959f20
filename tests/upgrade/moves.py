"""A key that moves through one vertex while its holders run different releases."""

import secrets

from coincurve import PublicKey

from cluster import peers
from tests.upgrade.checks import same, until


class MovingKey:
    """A 2-of-2 key that the earlier release generates at the peers a and b. A further vertex d is never upgraded."""

    def __init__(self, installation, release, check):
        self.installation, self.release, self.check = installation, release, check
        pair = [installation.vertex(name) for name in "ab"]
        shares = peers.make_key(pair)
        self.public_key = shares[0].public_key
        self.api_keys = {share.vertex.name: share.api_key for share in shares}
        for share in shares:
            peers.wait_for_names(share)

    def move_through_new_vertex(self):
        """Move the key from a and b to a and d, while only a is upgraded."""
        with self.check("a new vertex drives a move, in which an old one leaves and an old one joins"):
            d = self.installation.add_vertex()
            for name in "ab":
                peers.introduce(self.installation, [self.installation.vertex(name), d])
            self._move(driver="a", leaver="b", joiner="d")
        with self.check("the moved key signs through the new vertex and through the old one"):
            self._sign_through("a", "d")

    def move_through_old_vertex(self):
        """Move the key from a and d to b and d, after the upgrade of b. Then remove d."""
        with self.check("an old vertex drives a move, in which a new one leaves and a new one joins"):
            self._move(driver="d", leaver="a", joiner="b")
        with self.check("it signs through each of its new holders, and no vertex has refused a letter"):
            self._sign_through("b", "d")
            for name in "abd":
                listed = peers.call(self.installation.vertex(name), "GET /peers")["results"]
                same([peer["letters_refused"] for peer in listed], [{}, {}])
        if self.release.has_ledger:
            with self.check("old and new vertices accept each other's files of receipts"):
                self._pass_receipts("d", "b")
                self._pass_receipts("b", "d")
        self.installation.destroy_vertex("d")

    def _move(self, driver, leaver, joiner):
        deciding = [self.installation.vertex(name) for name in (driver, leaver, joiner)]
        peers.move_key(self._share(driver), "ecdsa", deciding, parties=[driver, joiner], new_threshold=2)
        states = {driver: "active", leaver: "erased", joiner: "active"}
        until(lambda: {name: self._key(name)["state"] for name in states}, states)
        owner = self._key(joiner)["user_id"]
        self.api_keys[joiner] = peers.call(deciding[-1], f"GET /admin/generate-api-key?user_id={owner}")["api_key"]

    def _sign_through(self, *holders):
        shares = [self._share(name) for name in holders]
        for share in shares:
            peers.allow(share, holders, {}, sign_anything=True)
        for share in shares:
            message = secrets.token_bytes(32)
            body = {"key_id": self.public_key, "msg": message.hex(), "hash_algo": "sha256"}
            signature = peers.call(share.vertex, "POST /ecdsa/sign", body, token=share.api_key)["der"]
            assert PublicKey(bytes.fromhex(self.public_key)).verify(bytes.fromhex(signature), message)

    def _pass_receipts(self, sender, receiver):
        file = peers.call(self.installation.vertex(sender), f"GET /keys/{self._key(sender)['key_id']}/ledger/receipts")
        assert file["entries"]
        peers.call(self.installation.vertex(receiver), "POST /ledger/receipts", file)

    def _key(self, name):
        return peers.call(self.installation.vertex(name), f"GET /keys/{self.public_key}")

    def _share(self, name):
        vertex = self.installation.vertex(name)
        return peers.VertexShare(vertex, self._key(name)["key_id"], self.public_key, self.api_keys[name])
