"""Tests of the routes for Bitcoin's and Solana's programs. tests/chains runs those programs themselves."""

from base64 import b64decode

import wallycore as wally

from tests.cluster.peers.conftest import Wallets
from tests.transactions.bitcoin import samples
from transactions.bitcoin import Wallet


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
