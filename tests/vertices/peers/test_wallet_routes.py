"""Tests of the routes for Bitcoin's and Solana's programs. tests/chains runs those programs themselves."""

from base64 import b64decode, b64encode
from itertools import product

import pytest
import wallycore as wally
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey

from tests.transactions.bitcoin import samples
from tests.vertices.outside import Caller
from tests.vertices.peers.conftest import Wallets
from transactions.bitcoin import Wallet

pytestmark = pytest.mark.long


def test_psbt_from_the_keys_xpub_is_signed_by_peers(wallets: Wallets) -> None:
    wallet = wallets(scheme="ecdsa")
    shown = [wallet[name].user.ok(f"GET /keys/{wallet.public_key}")["xpub"] for name in "ab"]
    extended = bytes(wally.base58check_to_bytes(shown[0]))
    payment = samples.draft(Wallet(extended[45:], extended[13:45], False, "main"), inputs=2)

    body = {"key_id": wallet.public_key, "psbt": samples.text(payment.encode())}
    answer = wallet["a"].user.ok("POST /wallets/bitcoin/psbt", body)

    signed = wally.psbt_from_bytes(b64decode(answer["psbt"]), 0)
    wally.psbt_finalize(signed, 0)
    assert wally.tx_get_txid(wally.psbt_extract(signed, 0))[::-1].hex() == answer["txid"] == payment.txid
    assert shown[0] == shown[1]


def test_each_transit_route_serves_a_login_with_the_api_key(wallets: Wallets) -> None:
    wallet = wallets()
    user, public_key = wallet["a"].user, Ed25519PublicKey.from_public_bytes(bytes.fromhex(wallet.public_key))
    vault = Caller(user.url, None)

    for root, method in product(("/wallets/transit/v1", "/v1/wallets/transit"), ("POST", "PUT")):
        token = vault.ok(f"{method} {root}/auth/approle/login", {"secret_id": user.token})["auth"]["client_token"]
        for end in ("", "/sha2-256"):
            message, route = (
                f"{method}{root[:3]}{end}".encode(),
                f"{method} {root}/transit/sign/{wallet.public_key}{end}",
            )
            signed = vault.ok(route, {"input": b64encode(message).decode()}, x_vault_token=token)["data"]
            public_key.verify(b64decode(signed["signature"].removeprefix("vault:v1:")), message)
        assert user.ok(f"GET {root}/transit/keys/{wallet.public_key}")["data"]["type"] == "ed25519"
