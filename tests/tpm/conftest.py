"""Fixtures with a simulated TPM. No test uses a real one."""

import shutil
from contextlib import closing
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest

from keystore.files import FileKeystore
from keystore.sealing import MasterKeys
from tests import packages
from tests.keystore.providers import MASTER, SECRET
from tests.reshare.ledger.sites import databases, sites
from tests.tpm.swtpm import Swtpm, rotate

__all__ = ["databases", "sites"]


@dataclass
class Disk:
    """A keystore's directory, and the ciphertexts of its live shares by their data keys."""

    path: Path
    address: str
    shares: dict[str, bytes] = field(default_factory=dict)
    master: bytes = MASTER

    def open(self, master=None, other=None):
        return FileKeystore(self.path, MasterKeys(master or self.master, other), self.address)

    def add_share(self, store=None):
        keys = (store or self.open()).keys
        ref = keys.make()
        self.shares[ref] = keys.wrap(ref, SECRET, b"")
        return ref

    def check(self, store=None):
        """Check that all shares open, by default as after a restart."""
        keys = (store or self.open()).keys
        assert {keys.unwrap(ref, sealed, b"") for ref, sealed in self.shares.copy().items()} == {SECRET}

    def copy(self, name="copy"):
        return replace(self, path=shutil.copytree(self.path, self.path.with_name(name)), shares=dict(self.shares))


@pytest.fixture
def tpm():
    packages.need("swtpm", "tpm2-tools")
    with closing(Swtpm()) as simulator:
        yield simulator


@pytest.fixture
def bare(tpm, tmp_path):
    """A keystore with two shares, whose TPM is still off."""
    made = Disk(tmp_path / "keystore", tpm.address)
    made.add_share()
    made.add_share()
    return made


@pytest.fixture
def disk(bare):
    """The same keystore with the TPM on."""
    rotate(bare.open())
    return bare
