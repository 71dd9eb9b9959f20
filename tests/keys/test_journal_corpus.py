"""Tests that stored journal entries keep their names and meaning."""

from datetime import UTC, datetime
from uuid import UUID

import pytest

from audit.declarations import FileState
from audit.models import Event
from keys import identity_switch
from keys.models import PartyIdentity, SecretDigest
from keys.safeguards.secret_changes import check_worker_secrets
from keys.shares import absences, copies
from keys.shares.holdings import Generation
from keys.vertex_identity import SealedKey
from keystore import keystore
from reshare.backups import keeper
from reshare.evidence import erasure_record
from reshare.rule.types import Holder, HolderStatus
from tests.keys.corpus import HERE, read

ME, GID, RID = (bytes([number]) * 32 for number in (1, 2, 3))
PARTIES = [bytes([number]) * 32 for number in range(10, 15)]


@pytest.fixture(autouse=True)
def stored_journal(vertex):
    for file in HERE.glob("keystores/journal-*.json"):
        for name, entry in read(file).items():
            keystore().journal.create(name, bytes.fromhex(entry))


def test_evidence_of_an_erasure():
    statuses = "lost", "proved", "pair_state_missing", "not_checked", "silent"
    seen = erasure_record.read(ME, RID).about(PARTIES)
    assert list(seen.values()) == [Holder(HolderStatus(status), status == "silent") for status in statuses]
    assert erasure_record.read(ME, GID).after_completion


def test_findings_of_an_erasure():
    assert absences.was_absent(ME, GID)
    assert list(absences._records({"found"})) == [
        absences.ErasureRecord(UUID(int=1), "absent", ["absent", "pair"]),
        absences.ErasureRecord(UUID(int=2), "found", ["found"]),
    ]


def test_unsigned_backups():
    [name] = keystore().journal.list(copies.UNSIGNED)
    assert copies.read_unsigned(name) == copies.UnsignedBackups(ME, GID, threshold=2, count=3, since=1_799_000_000)


def test_record_of_an_automatic_backup():
    file = keeper._File(PartyIdentity(public=ME), Generation(UUID(int=1), GID, GID, 2, is_old=True))
    assert file.record == keeper.FileRecord(
        name="key-1-02.backup",
        generation=1,
        directory_id="directory",
        backup_key="09" + "00" * 31,
        digest=bytes([3]) * 32,
        has_strays=True,
        deleting_as=FileState.REPLACED,
    )


def test_switch_of_the_identity_key():
    assert identity_switch._last_switch() == identity_switch.Switch(
        renewal=UUID(int=1),
        key=SealedKey(public_pem="public", sealed_secret=b"sealed", data_key="new"),
        former_data_key="former",
        at=datetime(2027, 1, 9, tzinfo=UTC),
        actor="admin",
        was_stolen=True,
    )


@pytest.mark.parametrize(("password", "changes"), [("password", 0), ("another", 1)])
def test_digest_of_a_secret(settings, password, changes):
    salt = bytes.fromhex("50af23f05a921da82d6c910836a612f5")
    digest = bytes.fromhex("7d319180d3075dfd53b71132348030411bff3f4315044c5fd04b4aa5165da4e3")
    SecretDigest.objects.create(setting="VERTEX_MAIL_URL", salt=salt, digest=digest)
    settings.VERTEX_MAIL_URL = f"smtps://vertex:{password}@mail.example"
    check_worker_secrets()
    assert Event.objects.filter(action="secret.changed").count() == changes
