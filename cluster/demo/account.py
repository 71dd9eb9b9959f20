"""A key as an Ethereum account, whose payments are checked with two libraries."""

from typing import Any

from coincurve import PublicKey
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.utils import Prehashed
from cryptography.hazmat.primitives.hashes import SHA256

from cluster.demo import ethereum
from cluster.demo.story import check

CHAIN_ID = 1
GWEI = 10**9
ETHER = 10**18
RECIPIENT = bytes.fromhex("d8da6bf26964af9d7eed9e03e53415d37aa96045")


class Account:
    """The account of a public key (hex). `last` is its last signed transaction, serialised."""

    def __init__(self, public_key: str) -> None:
        self.public_key = public_key
        self.address = ethereum.address_of(bytes.fromhex(public_key))
        self.last = b""
        self._nonce = 0

    def next(self) -> ethereum.Transaction:
        """Return the transaction that is to be signed next."""
        return ethereum.Transaction(
            chain_id=CHAIN_ID,
            nonce=self._nonce,
            max_priority_fee=2 * GWEI,
            max_fee=30 * GWEI,
            gas_limit=21_000,
            to=RECIPIENT,
            value=ETHER // 100,
        )

    def accept(self, signature: dict[str, Any]) -> str:
        """Check a signature of the next transaction, go on to the following one, and return a line about the checks."""
        transaction = self.next()
        raw = transaction.signed(signature)
        check(ethereum.sender(raw) == self.address, "the transaction's sender, recovered, is not the key's address")
        digest = ethereum.keccak256(transaction.message())
        point = PublicKey(bytes.fromhex(self.public_key)).format()
        openssl = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256K1(), point)
        openssl.verify(bytes.fromhex(signature["der"]), digest, ec.ECDSA(Prehashed(SHA256())))
        self._nonce += 1
        self.last = raw
        return "the sender is the key's address, OpenSSL agrees"
