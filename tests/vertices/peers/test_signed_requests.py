"""The story of a key that requires signed requests at b and c, while a is taken over."""

import pytest
from cryptography.hazmat.primitives.serialization import BestAvailableEncryption, Encoding, NoEncryption, PrivateFormat
from vertex_client import Vertex

from tests.keys.callers import ALICE, BOB, CAROL, PRIVATE, TWO_OF_THREE, signed
from tests.vertices.peers.plans import policy_of, users
from tests.vertices.peers.test_new_quorums import replace_c
from tests.vertices.python_client import command

pytestmark = pytest.mark.long

__all__ = ["users"]


@pytest.mark.parametrize(("scheme", "change"), [("ecdsa", {"hash_algo": "sha256d"}), ("bip340", {"tweak": ""})])
def test_only_two_callers_get_a_signature_before_and_after_d_replaces_c(cluster, users, tmp_path, scheme, change):
    key, other = (users.make_key(scheme=scheme) for _ in range(2))
    for wallet in key, other:
        wallet.set_rule("bc", "signed_by", **TWO_OF_THREE)
    body = key.body()
    request = signed(scheme, body)

    def check(wallet, peers):
        # Vertex a has no rule, so it passes on whatever a thief would.
        changes = change, {"msg": "00"}, {"derivation_path": [1]}, {"key_id": other.public_key}
        refused = [(body, "is not signed"), (signed(scheme, body, [ALICE, ALICE]), "too few")]
        for sent, cause in [*refused, *((request | changed, "different request") for changed in changes)]:
            assert wallet.refusal(sent)["err_msg"].count(cause) == 2
        assert wallet.released(body) == ""
        for peer in peers:
            wallet.sign(request | {"signers": [peer]})
        wallet.sign(
            signed(scheme, wallet.body(derivation_path=[1], **change if scheme == "bip340" else {}), [BOB, CAROL])
        )

    check(key, "bc")
    moved = replace_c(users, key)
    assert not policy_of(moved["d"])["callers_sign_anything"]
    check(moved, "bd")

    words = ["--message", "hello", "--path", "0/1", "--idempotency-key", "once"]
    for name, encryption in ("Alice", NoEncryption()), ("Bob", BestAvailableEncryption(b"password")):
        (tmp_path / name).write_bytes(PRIVATE[name].private_bytes(Encoding.PEM, PrivateFormat.PKCS8, encryption))
        words += ["--request-key", str(tmp_path / name)]
    with Vertex(cluster.vertex("a").url, api_key=users.api_keys["a"]) as vertex:
        named = key.public_key, key.public_key, key.public_key[:10]
        first, again, short = (command(vertex, "sign", name, *words, typed="password\n") for name in named)
    assert (first.exit_code, again.output) == (0, first.output)
    assert "full public key" in short.output
