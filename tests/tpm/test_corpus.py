"""Tests that a keystore which 0.5.0 stored under a TPM root key still opens."""

import json

from keystore.directory import Directory
from keystore.tpm import Tpm
from tests.keys.corpus import HERE
from tests.tpm.conftest import Disk


def test_stored_keystore_opens_with_its_root_key(tpm, tmp_path):
    stored = json.loads((HERE / "keystores/tpm.json").read_text())
    chip = Tpm(tpm.address, Directory(tmp_path))
    for index, value in stored["indices"].items():
        chip.define(int(index, 16), stored["password"])
        chip.write(int(index, 16), stored["password"], bytes.fromhex(value))
    shares = {ref: bytes.fromhex(sealed) for ref, sealed in stored["shares"].items()}
    disk = Disk(tmp_path / "keystore", tpm.address, shares)
    for folder in ("", "keys", "journal"):
        (disk.path / folder).mkdir(mode=0o700)
    for name, content in stored["files"].items():
        (disk.path / name).write_bytes(bytes.fromhex(content))

    disk.check()
    assert disk.open().journal.read("acceptor/aa/01") == b"promised"
