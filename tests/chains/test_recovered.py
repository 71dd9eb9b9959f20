"""Tests in which keys from the corpus's kits spend Bitcoin and SOL, without any vertex."""

import json
import shutil

import pytest

from keys.chains.solana import solana_address
from tests import packages
from tests.vertex.kits.offline import frozen, recovered
from tests.vertex.kits.spends import STEPS, spend_bitcoin, spend_solana
from transactions.bitcoin import Wallet


@pytest.mark.parametrize("scheme", ["ecdsa", "bip340"])
def test_bdk_spends_with_recovered_descriptors(project, tmp_path, scheme):
    key = frozen(scheme)
    address = Wallet(key.public_key, key.chain_code, scheme == "bip340", "regtest").address(STEPS)
    spend_bitcoin(project, recovered(tmp_path, key.kit, "--network=regtest") / key.name, address)


@pytest.mark.parametrize("network", ["main", "regtest"])
def test_electrum_shows_the_address_of_a_recovered_key(project, tmp_path, network):
    packages.need("electrum")
    key = frozen("ecdsa")
    folder = recovered(tmp_path, key.kit, f"--network={network}") / key.name
    for file in ("zprv.txt", "m-0-0.electrum.txt"):
        electrum = [shutil.which("electrum"), "--offline", "--dir", tmp_path / file]
        electrum += ["--regtest"] if network == "regtest" else []
        project.run(*electrum, "restore", (folder / file).read_text().strip())
        [first, *_] = json.loads(project.run(*electrum, "listaddresses"))
        assert first == Wallet(key.public_key, key.chain_code, False, network).address((0, 0))


def test_litesvm_executes_a_payment_of_a_recovered_key(tmp_path):
    key = frozen("ed25519")
    address = solana_address(key.public_key, key.chain_code, STEPS)
    spend_solana(recovered(tmp_path, key.kit) / key.name / "key.json", address)
