"""Tests in which keys from the corpus's kits spend Bitcoin and SOL, without any vertex."""

import pytest

from keys.chains.solana import solana_address
from tests.keys.kits.offline import frozen, recovered
from tests.keys.kits.spends import STEPS, spend_bitcoin, spend_solana
from transactions.bitcoin import Wallet


@pytest.mark.parametrize("scheme", ["ecdsa", "bip340"])
def test_bdk_spends_with_recovered_descriptors(project, tmp_path, scheme):
    key = frozen(scheme)
    address = Wallet(key.public_key, key.chain_code, scheme == "bip340", "regtest").address(STEPS)
    spend_bitcoin(project, recovered(tmp_path, key.kit, "--network=regtest") / key.name, address)


def test_litesvm_executes_a_payment_of_a_recovered_key(tmp_path):
    key = frozen("ed25519")
    address = solana_address(key.public_key, key.chain_code, STEPS)
    spend_solana(recovered(tmp_path, key.kit) / key.name / "key.json", address)
