"""The demo's steps with an Ed25519 and a BIP340 key, which sign before and after their shares change."""

import secrets
from collections.abc import Sequence
from dataclasses import dataclass

from coincurve import PublicKeyXOnly
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey
from vertex_client import Key, Quorum
from vertex_client.answers import Scheme, SchnorrSignature

from cluster.cluster import Cluster
from cluster.demo.client import approve_and_reshare, names_text, sign_refusals, states, until
from cluster.demo.console import confirm
from cluster.demo.story import Story, check

NO_SCRIPT_TREE = b""  # the `tweak` of a taproot output that only the key can spend
SCHEMES: tuple[Scheme, ...] = ("ed25519", "bip340")


@dataclass
class SchnorrKey:
    """An Ed25519 or BIP340 key of a quorum."""

    quorum: Quorum
    key: Key

    def sign(self, signers: Sequence[str], tweak: bytes | None = None) -> str:
        """Sign a random message, check the signature with another library, and return a line about it."""
        message = secrets.token_bytes(100)
        signed = self.quorum.sign(self.key, message, by=signers, tweak=tweak)
        public = self.key.public_key if tweak is None else self.quorum.derive(self.key, [], tweak=tweak)
        scheme = self.key.scheme
        check(isinstance(signed, SchnorrSignature), f"{scheme}: {signed} is not a Schnorr signature")
        signature = bytes.fromhex(signed.signature)  # type: ignore[union-attr]  # checked
        check(self._verifies(bytes.fromhex(public), message, signature), f"{scheme}: a bad signature")
        library = "OpenSSL" if scheme == "ed25519" else "libsecp256k1"
        under = "" if tweak is None else " under a taproot key"
        return f"{scheme}: {names_text(signers)} signed{under}; verified with {library}"

    def _verifies(self, public_key: bytes, message: bytes, signature: bytes) -> bool:
        if self.key.scheme == "bip340":
            return PublicKeyXOnly(public_key).verify(signature, message)
        Ed25519PublicKey.from_public_bytes(public_key).verify(signature, message)  # raises if the signature is wrong
        return True


def first_keys(story: Story, quorum: Quorum) -> list[SchnorrKey]:
    """Generate a 2-of-3 Ed25519 key and a 2-of-3 BIP340 key, and sign with each."""
    with story.step("A, B and C generate 2-of-3 Ed25519 and BIP340 keys, and sign with both") as show:
        keys = []
        for scheme in SCHEMES:
            key = SchnorrKey(quorum, quorum.keygen(scheme, 2, ["a", "b", "c"]))
            show(f"{scheme} public key {key.key.public_key}")
            show(key.sign(["a", "b"]))
            keys.append(key)
        show(keys[1].sign(["b", "c"], tweak=NO_SCRIPT_TREE))
    return keys


def new_generations(story: Story, cluster: Cluster, quorum: Quorum, keys: Sequence[SchnorrKey]) -> None:
    """Refresh the first key, and replace a party of the second key. Check that both public keys stay the same."""
    refreshed, reshared = keys
    with story.step("The Ed25519 key is refreshed, and D replaces C in the BIP340 key; both keys still sign") as show:
        moved = quorum.refresh(refreshed.key)
        until(lambda: states(quorum, moved.new) == {"active"}, "the refreshed shares are active")
        until(lambda: states(quorum, moved.old) == {"erased"}, "the shares before them are erased")
        check(quorum.reload(moved.new).public_key == refreshed.key.public_key, "the Ed25519 key has changed")
        refreshed.key = moved.new
        show(refreshed.sign(["b", "c"]))

        replaced = approve_and_reshare(quorum, reshared.key, ["a", "b", "d"], 2)
        for name in ("a", "b"):
            confirm(cluster.vertex(name), quorum.vertices[name].reshare(replaced.rid).reshare_id)
        until(lambda: states(quorum, replaced.new) == {"active"}, "the new shares are active")
        until(lambda: states(quorum, replaced.old) == {"erased"}, "the old shares are erased")
        check(quorum.reload(replaced.new).public_key == reshared.key.public_key, "the BIP340 key has changed")
        reshared.key = replaced.new
        show(reshared.sign(["b", "d"]))
        show(reshared.sign(["a", "d"], tweak=NO_SCRIPT_TREE))
        refused = sign_refusals(quorum, replaced.old, b"", ["a", "c"])
        check(refused == {"a": "share_erased", "c": "share_erased"}, f"old shares answered {refused}")
        show("old shares: share_erased")
