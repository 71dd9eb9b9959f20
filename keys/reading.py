"""The choice of the reader for a signing request: by the key's scheme, and by the request's fields."""

from base64 import b64decode
from collections.abc import Mapping
from typing import Any

from django.conf import settings

from keys.models import KeyShare
from keys.shares.addresses import bitcoin_wallet, ed25519_child
from transactions import bitcoin, ethereum, solana
from transactions.effects import Reading, Unreadable

Request = Mapping[str, Any]  # validated fields, with `msg` as bytes or hex


def read_request(key: KeyShare, request: Request) -> Reading:
    """Return what this key's signature of a request can cause. Raise Unreadable with the reason if that is unknown."""
    if "psbt" in request:
        return spend_of(key, request).reading
    if key.scheme == "ed25519":
        try:
            signer = ed25519_child(key.public_key or b"", key.chain_code or b"", request.get("derivation_path") or ())
        except ValueError:
            raise Unreadable("the key has no Solana account at this derivation path") from None
        return solana.read(_message(request), signer)
    if key.scheme == "bip340":
        raise Unreadable("a BIP340 message can't be read: send a Bitcoin payment as a PSBT to /wallets/bitcoin/psbt")
    return read_ethereum(request)


def read_ethereum(request: Request) -> Reading:
    """Return what an ECDSA signature of a request's `msg` can cause. Raise Unreadable."""
    if request.get("hash_algo") != "keccak256":
        raise Unreadable(
            "hash_algo must be keccak256, because only Ethereum messages may be signed as msg. "
            "Send a Bitcoin payment as a PSBT to /wallets/bitcoin/psbt"
        )
    return ethereum.read(_message(request), None if request.get("document") is None else request["document"].encode())


def spend_of(key: KeyShare, request: Request) -> bitcoin.Spend:
    """Return the payment in a request's `psbt`, with the hashes that the key must sign. Raise Unreadable."""
    try:
        wallet = bitcoin_wallet(key)
    except ValueError as error:
        raise Unreadable(str(error)) from None
    spend = bitcoin.read(b64decode(request["psbt"]), wallet)
    if any(len(each.path) > settings.VERTEX_MAX_PATH_DEPTH for each in spend.inputs):
        raise Unreadable(f"an input's derivation path may have at most {settings.VERTEX_MAX_PATH_DEPTH} steps")
    return spend


def _message(request: Request) -> bytes:
    return bytes.fromhex(request["msg"]) if isinstance(request["msg"], str) else bytes(request["msg"])
