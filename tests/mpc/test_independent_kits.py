"""Tests that a reader and vectors which follow kit-format.md agree with the product (tests/mpc/independent)."""

import json
import shutil
import subprocess
import sys

import pytest

from mpc.errors import Malformed
from mpc.kit import encryption, parts, recovery
from mpc.schemes import SCHEMES
from mpc.wire import encode
from tests.mpc import kits
from tests.mpc.independent import kit_reader
from tests.mpc.independent.multiplication import flip
from tests.mpc.test_independent_vectors import load, patched
from tests.vertex.kits.offline import CHAIN_CODE, CORPUS, CUSTODIANS, PASSWORD, SECRET
from vertex.kits.custodians import fingerprint, public_text
from vertex.kits.files import KIT, block, blocks_at
from vertex.kits.key_files import read_key, secret_text
from vertex.kits.verifying import checksum

VECTORS = load("kits")
KEYS = list(map(read_key, CUSTODIANS))
ERRORS = {
    "encoding": "not a Kit",
    "header": "header is invalid",
    "consent": "a party has not (signed|proved)",
    "chain code": "chain code was changed",
    "part": "a part was changed",
    "encryption": "proof of an encryption|not reduced",
}


def stored(file):
    [data] = blocks_at(CORPUS / file, KIT)
    return data


def run_reader(folder, text, *keys):
    """Run a copy of the reader outside the checkout, and return the keys that it prints."""
    (folder / "kits.txt").write_text(text)
    command = [sys.executable, "-I", shutil.copy(kit_reader.__file__, folder), "kits.txt", *keys]
    return list(map(json.loads, subprocess.check_output(command, cwd=folder).splitlines()))


def test_reader_recovers_the_stored_kits_of_all_schemes(tmp_path):
    joined = "".join((CORPUS / f"{scheme}.txt").read_text() for scheme in SCHEMES)
    expected = [{"scheme": scheme, "private_key": SECRET.hex(), "chain_code": CHAIN_CODE.hex()} for scheme in SCHEMES]
    assert run_reader(tmp_path, joined, *CUSTODIANS) == expected


def test_reader_recovers_a_new_kit_with_two_of_three_custodians(tmp_path):
    """The stored kits' private key is the same in both byte orders, and they need all custodians."""
    kit = kits.kit("ed25519", "AB", owners="AB-")
    for number in (3, 1):
        (tmp_path / f"{number}.key").write_text(secret_text(kits.custodian_key(number)))
    [key] = run_reader(tmp_path, block(KIT, encode(kit)), "3.key", "1.key")
    secret = kit.header.group.decode_scalar(bytes.fromhex(key["private_key"]))
    assert kit.header.group.base_mul(secret).to_bytes() == kit.header.public_key


def test_reader_opens_a_key_with_a_passphrase(monkeypatch):
    monkeypatch.setattr("getpass.getpass", lambda prompt: f" {PASSWORD}".replace("ü", "u\u0308"))
    assert kit_reader.read_key(CORPUS / "custodian-1-encrypted.txt").public_key() == KEYS[0].public_key()


def test_reader_skips_bad_rows():
    data = stored("ecdsa.txt")
    row = data.index(bytes.fromhex(VECTORS["kits"]["ecdsa.txt"]["encryptions"][0]["row_0"]["v_b"]))
    value_and_next_ciphertext = flip(flip(data, 8 * row), 8 * (row + 2 * 144 - 1))
    assert kit_reader.recover(value_and_next_ciphertext, KEYS)["private_key"] == SECRET.hex()


def test_reader_refuses_too_few_custodians_and_a_changed_chain_code():
    with pytest.raises(ValueError, match="2 of its custodians, and got 1"):
        kit_reader.recover(stored("ecdsa.txt"), [KEYS[0], KEYS[0]])
    with pytest.raises(ValueError, match="does not fit its header"):
        kit_reader.recover(stored("ecdsa.txt").replace(CHAIN_CODE, bytes(32)), KEYS)


@pytest.mark.parametrize("file", VECTORS["kits"])
def test_stored_kit_has_the_values_of_its_vector(file):
    vector, kit = VECTORS["kits"][file], parts.verified(stored(file))
    header, opened = kit.header, []
    assert (encode(header).hex(), header.id.hex()) == (vector["header"], vector["id"])
    assert [point.to_bytes().hex() for point in kit.points] == vector["S"]
    assert checksum(kit) == f"checksum {vector['checksum']}"
    for party, part in zip(header.parties, kit.parts, strict=True):
        for key, (point, label, proof) in zip(KEYS, parts.encryptions(header, party, part), strict=True):
            y = header.group.encode_scalar(encryption.decrypt(header.group, point, key, label, proof))
            opened.append((label.hex(), point.to_bytes().hex(), y.hex()))
    assert opened == [(each["L"], each["F(c)"], each["y"]) for each in vector["encryptions"]]
    assert [encode(recovery.open_piece(kit, key)).hex() for key in KEYS] == vector["pieces"]
    assert vector["pieces"][0] in VECTORS["sealed_pieces"]
    assert VECTORS["custodians"] == [
        {"K": each.key.hex(), "text": public_text(each.key), "fingerprint": fingerprint(each.key)}
        for each in header.custodians
    ]


@pytest.mark.parametrize("case", VECTORS["refused"], ids=lambda case: f"{case['kit']}: {case['how']}")
def test_changed_kit_fails_the_check_that_its_vector_names(case):
    with pytest.raises(Malformed, match=ERRORS[case["check"]]):
        parts.verified(patched(stored(case["kit"]), case))
