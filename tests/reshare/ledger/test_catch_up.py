"""Tests that the ledger's catch-up jobs run until they have really finished, and then only after a restore."""

import shutil
from pathlib import Path
from unittest.mock import Mock

import pytest
from django.db import OperationalError

from audit.models import Holding
from keys import catch_up
from keys.catch_up import Job
from keys.models import FinishedCatchUp, KeyShare, ShareExport
from keys.shares import copies
from keystore import KeystoreUnavailable, keystore
from mpc.importing import ImportedKey
from mpc.secret import Secret
from reshare.ledger import repair
from reshare.services.reconcile import reconcile
from tests.backups import export

AT_START = {Job.EXPORTS, Job.STATEMENTS, Job.IMPORTS, Job.OUTCOMES, Job.ENDED_SHARES}
IMPORTED = ImportedKey(Secret(bytes([7, *bytes(31)])), Secret(bytes(32)))


def unfinished():
    return {job for job in AT_START if not catch_up.is_finished(job)}


def forget_declarations():
    """Leave only the rows and events of the copies."""
    Holding.objects.all().delete()
    for name in keystore().journal.list(copies.JOURNAL):
        keystore().journal.destroy(name)


def declared_backups():
    return Holding.objects.filter(kind="backup").exclude(declaration=None).count()


@pytest.fixture
def undeclared(vertex, settings):
    """Two parties, each with a backup that has only its `ShareExport`."""
    settings.VERTEX_BACKUP, settings.VERTEX_TWO_PERSON = "plaintext", False
    parties = vertex.keygen("ab", 2, "ed25519")
    for party in parties:
        export(vertex, party)
    forget_declarations()
    return parties


def test_finished_jobs_do_not_run_again(undeclared, monkeypatch):
    reconcile()
    assert (declared_backups(), unfinished()) == (2, set())
    forget_declarations()
    for name in ("record_earlier_statements", "_declare_imports", "queries.unaccounted_generations"):
        monkeypatch.setattr(f"reshare.ledger.repair.{name}", Mock(side_effect=AssertionError(name)))
    monkeypatch.setattr("reshare.services.recover_shares._ended_without_cause", Mock(side_effect=AssertionError))
    reconcile()
    assert declared_backups() == 0


def test_interrupted_job_continues_at_the_next_start(undeclared, monkeypatch):
    declare_copy = copies.declare_copy

    def fail_after_the_first(share, kind, **details):
        if declared_backups():
            raise KeystoreUnavailable("the keystore is down")
        declare_copy(share, kind, **details)

    with monkeypatch.context() as patched, pytest.raises(KeystoreUnavailable):  # noqa: PT012
        patched.setattr(copies, "declare_copy", fail_after_the_first)
        reconcile()
    assert (declared_backups(), unfinished()) == (1, AT_START)
    reconcile()
    assert (declared_backups(), unfinished()) == (2, set())
    assert set(Holding.objects.values_list("count", flat=True)) == {1}


def test_outcomes_are_not_finished_after_a_database_error(undeclared, monkeypatch):
    share = undeclared[0].share
    monkeypatch.setattr(repair.queries, "unaccounted_generations", lambda: [(share.identity_id, bytes(share.gid))])
    monkeypatch.setattr(repair, "store_outcomes", Mock(side_effect=[OperationalError, None]))
    with pytest.raises(OperationalError):
        reconcile()
    assert unfinished() == {Job.OUTCOMES}
    reconcile()
    assert unfinished() == set()


def test_job_waits_for_an_identity_key_that_is_missing(undeclared, settings, tmp_path):
    file = Path(settings.VERTEX_KEYSTORE, "keys", undeclared[0].share.identity.data_key)
    shutil.move(file, tmp_path / "away")
    reconcile()
    assert (declared_backups(), unfinished()) == (1, {Job.EXPORTS, Job.STATEMENTS})
    shutil.move(tmp_path / "away", file)
    reconcile()
    assert (declared_backups(), unfinished()) == (2, set())


def test_imports_wait_for_a_quarantined_share(sites):
    sites.generate("ab", imported=IMPORTED)
    share = sites.at("b").share
    forget_declarations()
    KeyShare.objects.update(state="quarantined", activated_at=None)
    repair.restore_copies()
    assert (Holding.objects.exists(), catch_up.is_finished(Job.IMPORTS)) == (False, False)
    KeyShare.objects.update(state="active", activated_at=share.activated_at)
    repair.restore_copies()
    assert (Holding.objects.filter(kind="import").exists(), catch_up.is_finished(Job.IMPORTS)) == (True, True)


@pytest.mark.parametrize("kind", [ShareExport.RESTORED, ShareExport.RESCUE])
def test_backup_that_a_vertex_can_still_leave_undeclared_is_declared_at_every_start(undeclared, kind):
    catch_up.record_finished(Job.EXPORTS)
    ShareExport.objects.filter(share=undeclared[0].key_id).update(kind=kind)
    reconcile()
    assert declared_backups() == 1


@pytest.mark.parametrize("was_finished", [False, True])
def test_restored_database_runs_the_jobs_again(sites, was_finished):
    sites.generate("ab")
    sites.back_up("a")
    if was_finished:
        reconcile()
    forget_declarations()
    earlier = sites.copy_database("a")
    assert bool(earlier.get(FinishedCatchUp._meta.db_table)) == was_finished
    sites.back_up("a")
    reconcile()
    forget_declarations()
    sites.restore_database("a", earlier)
    assert (declared_backups(), unfinished()) == (1, set())
