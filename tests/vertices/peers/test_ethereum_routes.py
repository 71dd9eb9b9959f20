"""Test of the routes for Ethereum programs, at vertices that have no Ethereum node."""

import pytest

from cluster.transfers import ETHER, RECIPIENT, transfer
from tests.vertices.peers.conftest import Wallets
from transactions.ethereum import address_of, keccak256, recover_address, rlp

pytestmark = pytest.mark.long


def test_both_routes_sign_a_complete_transaction_without_a_node(wallets: Wallets) -> None:
    wallet = wallets(scheme="ecdsa")
    address, transaction = address_of(bytes.fromhex(wallet.public_key)), transfer(ETHER, price=2, tip=1)
    numbers = {"value": ETHER, "nonce": 0, "gas": 21_000, "maxFeePerGas": 2, "maxPriorityFeePerGas": 1}
    fields = {"from": address, "to": "0x" + RECIPIENT.hex()} | {name: hex(each) for name, each in numbers.items()}
    request = {"jsonrpc": "2.0", "id": 1, "method": "eth_signTransaction", "params": [fields]}

    plain, geth = (wallet["a"].user.ok(f"POST /wallets/ethereum/1{end}", request)["result"] for end in ("", "/geth"))

    for signed in (bytes.fromhex(plain[2:]), bytes.fromhex(geth["raw"][2:])):
        parity, r, s = map(int.from_bytes, rlp.decode(signed[1:])[0][-3:])
        assert signed == transaction.signed(r, s, parity)
        assert recover_address(keccak256(transaction.encode()), r, s, parity) == address
