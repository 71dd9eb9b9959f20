"""A test in which the key from the corpus's kit spends ether, without any vertex."""

from keys.chains.ethereum import ethereum_address
from tests.keys.kits.offline import frozen, recovered, with_password
from tests.keys.kits.spends import PATH, STEPS, spend_ethereum


def test_cast_spends_with_a_recovered_keystore(project, chain, tmp_path):
    key = frozen("ecdsa")
    folder = recovered(tmp_path, key.kit, "--path", PATH, *with_password(tmp_path)) / key.name
    spend_ethereum(project, chain, folder, ethereum_address(key.public_key, key.chain_code, STEPS))
