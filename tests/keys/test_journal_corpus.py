"""Tests that the journal entries which 0.7.0 introduced keep their names and meaning."""

from uuid import UUID

import pytest

from keys.shares import absences, copies
from keystore import keystore
from reshare.evidence import erasure_record
from reshare.rule.types import Holder, HolderStatus
from tests.keys.corpus import HERE, read

ME, GID, RID = (bytes([number]) * 32 for number in (1, 2, 3))
PARTIES = [bytes([number]) * 32 for number in range(10, 15)]


@pytest.fixture(autouse=True)
def stored_journal(vertex):
    for name, entry in read(HERE / "keystores/journal-0.7.0.json").items():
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
