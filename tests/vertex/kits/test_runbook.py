"""Test of the offline commands in docs/run/recovery.md. tests/vertices/recovery follows the whole page."""

import json
import shutil

import pytest

from tests.backups import export, new_backup_key
from tests.vertex.kits.offline import CUSTODIANS, frozen
from tests.vertices.recovery.runbook import Reader

pytestmark = pytest.mark.long


def test_offline_commands_of_the_runbook_give_the_key(vertex, settings, tmp_path):
    reader, key, parties = Reader(tmp_path), frozen("ecdsa"), vertex.keygen("ab", 2, "ed25519")
    for source, name in zip((key.kit, *CUSTODIANS), ("kits.txt", "ann.key", "bob.key"), strict=True):
        shutil.copy(source, tmp_path / name)
    settings.VERTEX_BACKUP, settings.VERTEX_BACKUP_PUBLIC_KEY = "encrypted", new_backup_key(tmp_path / "backup.key")
    for party, name in zip(parties, "ab", strict=True):
        (tmp_path / f"{name}-backups").mkdir()
        (tmp_path / f"{name}-backups/share.backup").write_text(json.dumps(export(vertex, party)))
    with reader.part("All vertices are lost"):
        reader.type()
    for title, share in {"With a kit": key, "With backups of shares": parties[0].share}.items():
        reader.variables["KEY"] = share.public_key.hex()
        with reader.part(title):
            reader.type(3)
        written = tmp_path / "recovered" / share.public_key.hex() / "key.json"
        assert json.loads(written.read_text())["chain_code"] == share.chain_code.hex()
        shutil.rmtree(tmp_path / "recovered")
