"""Tests in which Ethereum programs use the key from the corpus's kit, without any vertex."""

import shutil
from pathlib import Path

import pytest

from keys.chains.ethereum import ethereum_address
from tests.vertex.kits.offline import PASSWORD, frozen, recovered, with_password
from tests.vertex.kits.spends import PATH, STEPS, spend_ethereum

KEY = frozen("ecdsa")
ROOT, CHILD = (ethereum_address(KEY.public_key, KEY.chain_code, steps) for steps in ((), STEPS))
ACCOUNTS = {"m.hex": ROOT, "m-0-7.hex": CHILD, "m-0-7.keystore.json": CHILD}
LIBRARIES = {
    "ethers": ("node", "ethers_recovered.mjs", ACCOUNTS | {"xprv.txt": f"{ROOT} {CHILD}"}),
    "eth-account": ("python", "eth_account_recovered.py", ACCOUNTS),  # it reads no xprv
}


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    machine = tmp_path_factory.mktemp("recovered")
    return recovered(machine, KEY.kit, "--path", PATH, *with_password(machine)) / KEY.name


def test_cast_spends_with_a_recovered_keystore(project, chain, folder):
    spend_ethereum(project, chain, folder, CHILD)


@pytest.mark.parametrize("library", LIBRARIES)
def test_library_shows_the_addresses_of_the_vertex_for_the_recovered_files(project, folder, library):
    program, script, addresses = LIBRARIES[library]
    shutil.copy(Path(__file__).with_name("clients") / script, project.folder)
    shown = project.run(program, script, PASSWORD, *(folder / file for file in addresses))
    assert dict(zip(addresses, shown.splitlines(), strict=True)) == addresses
