"""Helpers that give `Sites` automatic backups, and read their directories as the owner of the backup key would."""

import errno
import json
import shutil
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey

from mpc.sealing import SealError, unseal
from peers.delivery import deliver
from peers.models import Peer
from reshare.backups import directory, passes
from reshare.ledger.selectors import ledgers_of
from reshare.services.proof_scopes import scope_of
from reshare.services.write_proof import proof_of, report_about
from tests.decided import decide
from tests.life import RELAY
from tests.reshare.ledger.checkpoints import shared_beginning
from tests.reshare.ledger.sites import NAMES, Sites
from vertex.kits.backup_container import BACKUP, Container, parse_content


def shares_in(folder: Path, key: X25519PrivateKey) -> dict:
    """Return the content and the share of each file in a directory that this key opens, by its path."""
    found = {}
    for path in sorted(folder.glob("*.backup")):
        try:
            body = Container.parse(json.loads(path.read_text())["key_share"]).body
            found[path] = parse_content(unseal(key, body, BACKUP))
        except (ValueError, SealError):
            continue
    return found


@dataclass
class Backups:
    """The backup directories of the vertices. A parameter `names` has one letter for each vertex."""

    sites: Sites
    key: X25519PrivateKey = field(default_factory=X25519PrivateKey.generate)

    def folder(self, name) -> Path:
        return Path(self.sites.own_settings[name]["VERTEX_BACKUP_DIRECTORY"])

    def configure(self, name, folder="backups", key=None):
        (path := self.sites.folder / f"{name}-{folder}").mkdir(exist_ok=True)
        self.sites.own_settings[name] = {
            "VERTEX_BACKUP": "encrypted",
            "VERTEX_BACKUP_PUBLIC_KEY": (key or self.key).public_key().public_bytes_raw().hex(),
            "VERTEX_BACKUP_DIRECTORY": str(path),
        }

    def approve(self, name):
        self.sites.become(name)
        assert decide(passes.APPROVAL, passes.SUBJECT, "admin")
        self.sites.run_tasks()

    def enable(self, names):
        for name in names:
            self.configure(name)
            self.approve(name)
        self.announce()

    def announce(self):
        """Deliver the letters that were sent, and run the tasks that follow. No ledgers are compared."""
        up, letterboxes = sorted(set(NAMES) - self.sites.down), {}
        for name in up:
            self.sites.become(name)
            letterboxes |= dict.fromkeys(Peer.objects.values_list("letterbox", flat=True), name)
        while self.sites.letters or any(self.sites.tasks[name] for name in up):
            while self.sites.letters:
                letter = self.sites.letters.pop(0)
                if letter.letterbox in letterboxes:
                    self.sites.become(letterboxes[letter.letterbox])
                    deliver(RELAY, letter.letterbox, letter.body)
            for name in up:
                self.sites.become(name)
                self.sites.run_tasks()

    def sweep(self, names):
        for name in names:
            self.sites.become(name)
            passes.sweep_task()
            self.sites.run_tasks()

    def settle(self):
        """Let enough time pass for sweeps and for comparisons of ledgers."""
        for _ in range(2):
            self.sweep(sorted(set(NAMES) - self.sites.down))
            self.announce()
            self.sites.write_letters()
            self.announce()

    def files(self, names):
        """Return the generations of which each vertex has a readable file, counted from the key's first."""
        return {
            name: sorted(content.generation for content, _ in shares_in(self.folder(name), self.key).values())
            for name in names
        }

    def unmount(self, name):
        """Leave an empty mount point."""
        self.folder(name).rename(f"{self.folder(name)}-unmounted")
        self.folder(name).mkdir()

    def mount(self, name):
        assert not list(self.folder(name).iterdir())
        shutil.rmtree(self.folder(name))
        Path(f"{self.folder(name)}-unmounted").rename(self.folder(name))


@shared_beginning
def generated(sites):
    sites.generate("abc")
    sites.write_letters(1)


@pytest.fixture
def backups(sites, settings):
    settings.VERTEX_BACKUP_DIRECTORY_UNCOPIED = True
    generated(sites)
    return Backups(sites)


@pytest.fixture
def full(monkeypatch, settings):
    """The names of the vertices whose directories are full."""
    names, write = set(), directory._write

    def write_unless_full(path, data):
        if settings.VERTEX_NAME in names:
            raise OSError(errno.ENOSPC, "No space left on device")
        write(path, data)

    monkeypatch.setattr(directory, "_write", write_unless_full)
    return names


def refresh(backups, names="abc"):
    backups.sites.reshare(names, confirming="ab")
    backups.announce()


def usable(sites, name):
    return ledgers_of([sites.at(name).share])[0].survival.backups


def report_at(sites, name):
    return report_about(proof_of(scope_of(share=sites.at(name).share)))


def order_deletion(sites, name):
    [old] = [row for row in sites.exposure(name).holdings if sites.owners[row.party] == name and row.is_old]
    assert decide("delete_backup_files", old.id, "admin", acknowledged=True)
    sites.run_tasks()
