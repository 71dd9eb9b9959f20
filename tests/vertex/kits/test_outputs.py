"""Tests that a whole key's files give a vertex's addresses, are imported again, and sign for Solana."""

import json
import re
from base64 import b64encode

import pytest
import wallycore as wally
from nacl.signing import VerifyKey
from vertex_client.wallets import read_wallet_key

from keys.chains.bitcoin import bitcoin_wallet
from keys.chains.solana import solana_address
from keys.chains.table import families_of
from mpc.schemes import SCHEMES
from tests.transactions.solana.samples import SIGNER
from tests.vertex.kits.offline import CHAIN_CODE, SECRET, frozen, refusal, run
from tests.vertex.kits.spends import PATH, STEPS, solana_message, spend_solana
from vertex.kits.signing import ed25519_signature
from vertex.kits.whole_key import read_whole_key

ANSWER = {"private_key": SECRET.hex(), "chain_code": CHAIN_CODE.hex()}
ACCOUNT = solana_address(frozen("ed25519").public_key, CHAIN_CODE, STEPS)


@pytest.fixture
def export(tmp_path):
    (tmp_path / "export").write_text(json.dumps(ANSWER), "utf-16")
    return tmp_path / "export"


def converted(export, scheme, *options):
    run("convert", export, "--scheme", scheme, "--out", export.parent / "out", "--path", PATH, *options)
    return export.parent / "out" / frozen(scheme).name


@pytest.mark.parametrize("network", ["main", "test", "signet", "regtest"])
@pytest.mark.parametrize("scheme", ["ecdsa", "bip340"])
def test_files_have_the_addresses_of_a_vertex(export, settings, scheme, network):
    settings.VERTEX_BITCOIN_NETWORK = network
    key, folder = frozen(scheme), converted(export, scheme, "--network", network)
    assert key.public_key[0] == 3  # an odd y
    listed, wallet = (folder / "addresses.txt").read_text(), bitcoin_wallet(key)
    for family in families_of(scheme):
        assert f"{PATH} {family.name} {family.address(key, STEPS)}\n" in listed
        assert family.wallet_facts(key)[0] in listed
    root, wif, plain = (
        read_wallet_key((folder / name).read_text(), scheme) for name in ("xprv.txt", "m-0-7.wif", "m-0-7.hex")
    )
    assert root.other_forms["extended"] == wallet.xpub
    assert wif.other_forms["compressed"] == plain.other_forms["compressed"] == wallet.child(STEPS).hex()
    assert ("mainnet" in wif.form) == (network == "main")
    descriptors = [
        wally.descriptor_parse(each, None, 0, 0) for each in (folder / "descriptors.txt").read_text().split()
    ]
    scripts = [wally.descriptor_to_script(each, 0, 0, 0, 0, 7, 0) for each in descriptors]
    assert scripts == [wallet.script((0, 7)), wallet.script((1, 7))]


@pytest.mark.parametrize("scheme", SCHEMES)
def test_client_imports_a_recovered_key_and_an_export_with_the_chain_code(export, scheme):
    text = (converted(export, scheme) / "key.json").read_text()
    assert read_wallet_key(json.loads(text)["private_key"], scheme).public_key == frozen(scheme).name
    for key in (read_wallet_key(text), read_wallet_key(json.dumps(ANSWER), scheme)):
        assert (key.scheme, key.public_key, key.chain_code.reveal()) == (scheme, frozen(scheme).name, CHAIN_CODE.hex())
        assert key.key_format == ("scalar" if scheme == "ed25519" else None)


FAULTS = {
    "chain_code": {"chain_code": None},
    "private_key": {"private_key": SECRET.hex()[1:]},
    "does not match public_key": {"public_key": "11" * 32},
    "key_format": {"key_format": "seed"},
    "ecdsa, ": {"scheme": "ecdsa"},
    "scheme": {"scheme": []},
}


@pytest.mark.parametrize("cause", FAULTS)
def test_wrong_key_file_is_refused_by_command_and_client(export, cause):
    export.write_text(json.dumps(ANSWER | FAULTS[cause]))
    assert cause in refusal("sign", "-", "--key", export)
    with pytest.raises(ValueError, match=cause):
        read_wallet_key(export.read_text(), "ed25519")


def test_export_spends_from_a_derived_solana_account(export):
    assert f"{PATH} solana {ACCOUNT}\n" in (converted(export, "ed25519") / "addresses.txt").read_text()
    spend_solana(export, ACCOUNT)


def test_only_a_transaction_of_the_account_is_signed(export, tmp_path):
    message = tmp_path / "message"
    causes = {solana_message(SIGNER): f"signed by {SIGNER}", b64encode(b"hello").decode(): "transaction", "é": "base64"}
    for text, cause in causes.items():
        message.write_text(text, "utf-8")
        assert cause in refusal("sign", message, "--key", export, "--path", PATH)
    message.write_text(solana_message(ACCOUNT, payer=SIGNER))
    assert run("sign", message, "--key", export, "--path", PATH).splitlines()[-1].startswith(f"Signer: {ACCOUNT}=")


def test_message_is_read_as_solanas_command_prints_it(export, tmp_path):
    message, text = tmp_path / "message", solana_message(ACCOUNT)
    line = f"Transaction Message: {text[:50]}\n{text[50:]}\n"
    for printed in (line, f"Blockhash: {SIGNER}\n{line}Absent Signers (Pubkey):\n {ACCOUNT}\n"):
        message.write_text(printed)
        assert f"Signer: {ACCOUNT}=" in run("sign", message, "--key", export, "--path", PATH)
    message.write_text(2 * line)
    assert "several messages" in refusal("sign", message, "--key", export, "--path", PATH)


@pytest.mark.parametrize("scheme", SCHEMES)
def test_note_names_files_that_exist(export, scheme):
    folder = converted(export, scheme)
    named = set(re.findall(r"[\w.-]+\.(?:txt|json|hex)", (folder / "README.txt").read_text())) - {"m.keystore.json"}
    assert {"key.json"} < named <= {path.name for path in folder.iterdir()}


def test_nonces_differ_even_without_randomness(export, monkeypatch):
    key = read_whole_key(export, "ed25519")
    assert ed25519_signature(key, b"a") != ed25519_signature(key, b"a")
    monkeypatch.setattr("os.urandom", bytes)
    signatures = [ed25519_signature(*each) for each in ((key, b"a"), (key, b"b"), (key.child([1]), b"a"))]
    assert len({each[:32] for each in signatures}) == 3
    assert VerifyKey(key.public_key).verify(b"a", signatures[0]) == b"a"
