"""Tests that memory counts as cleared only after every process that could know the secret has ended."""

import shutil
import signal
import subprocess
import sys
from datetime import timedelta
from pathlib import Path
from unittest.mock import Mock
from uuid import uuid4

import pytest
from django.db import OperationalError
from django.db.models import Q
from django.utils import timezone

from audit.models import Event
from audit.services import events as appending
from keys.erasures import epochs, memory
from keys.erasures.queries import record_erasure
from keys.erasures.selectors import facts_of, own_claims
from keys.models import ApiUser, Erasure, KeyShare
from keys.models.erasures import UNANNOUNCED
from keys.shares.identities import identity_create
from keystore import keystore
from keystore.epochs import epochs_of
from keystore.opening import directory_epochs
from node.replacement import Replacement
from tests.reshare.attempts import Attempt, old_quorum
from tests.reshare.full_disk import FullDisk
from vertex import contacts, liveness
from vertex.postgres.rows import fetch

SHARE = uuid4()
OPEN_AND_WAIT = (
    "import pathlib, sys, keystore.epochs as e; e.epochs_of(pathlib.Path(sys.argv[1])); print(flush=True); input()"
)


@pytest.fixture(autouse=True)
def _worker(vertex, settings):
    settings.VERTEX_REPLACE_WORKERS_EVERY = 0
    liveness.connection().delete(liveness._name("old-worker"), liveness._name("heartbeat:worker"))
    directory_epochs()
    yield
    liveness.connection().delete(liveness._name("old-worker"), liveness._name("memory-advice"))


def replace_worker():
    """Give this process the lock of a new one."""
    epochs_of.cache_clear()  # this closes the directory, which releases its lock
    directory_epochs()


def state(share=SHARE):
    memory.advance()
    return facts_of([share])[share].memory.state


def erase_and_replace():
    record_erasure("share", SHARE)
    assert state() == "pending"
    replace_worker()


def test_suspended_process_keeps_the_fact_pending_until_it_ends(settings):
    command = [sys.executable, "-c", OPEN_AND_WAIT, settings.VERTEX_KEYSTORE]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as other:
        try:
            assert other.stdout.readline()
            other.send_signal(signal.SIGSTOP)
            erase_and_replace()
            assert state() == "pending"
        finally:
            other.kill()
    assert state() == "done"
    assert Event.objects.get(action="erasure.memory_cleared").data["key_ids"] == [str(SHARE)]


def test_later_erasure_waits_for_the_next_epoch_and_its_interval(settings, monkeypatch):
    erase_and_replace()
    monkeypatch.setattr(memory, "SETTLE", 0)
    settings.VERTEX_REPLACE_WORKERS_EVERY = 300
    record_erasure("share", later := uuid4())
    assert (state(), state(later)) == ("done", "pending")
    assert directory_epochs().own == directory_epochs().current()


@pytest.mark.parametrize(("age", "locks"), [(0, 0), (memory.SETTLE + 1, 1)], ids=["fresh", "settled"])
def test_erasure_causes_work_only_once_it_has_settled(settings, monkeypatch, age, locks):
    settings.VERTEX_REPLACE_WORKERS_EVERY = 300
    monkeypatch.setattr(memory, "free_database_locks", lock := Mock(wraps=memory.free_database_locks))
    record_erasure("share", SHARE)
    Erasure.objects.update(created_at=timezone.now() - timedelta(seconds=age))
    memory.advance()
    assert (lock.call_count, Erasure.objects.exclude(epoch=None).count()) == (locks, locks)


def test_share_that_is_erased_again_is_pending_again():
    erase_and_replace()
    assert state() == "done"
    record_erasure("share", SHARE)
    assert state() == "pending"


def test_share_that_an_earlier_release_erased_is_not_covered():
    assert state() == "not_covered"


def test_lost_counter_begins_another_epoch(settings):
    record_erasure("share", SHARE)
    memory.advance()
    Path(settings.VERTEX_KEYSTORE, "epoch").write_text("damaged")
    replace_worker()
    assert state() == "pending"
    replace_worker()
    assert state() == "done"


def test_fact_is_not_recorded_without_its_event(monkeypatch):
    erase_and_replace()
    monkeypatch.setattr(appending, "append", FullDisk(lambda event: True))
    with pytest.raises(OperationalError):
        memory.advance()
    assert memory.uncleared().exists()


def test_reshare_records_each_share_but_begins_no_epoch_while_a_session_key_reveals_it(monkeypatch):
    old_quorum()
    attempt = Attempt().run_until_stored()
    for name in "ab":
        attempt.confirm(name)
    attempt.settle()
    erased = set(KeyShare.objects.filter(state="erased").values_list("id", flat=True))
    assert (len(erased), set(Erasure.objects.values_list("share_id", flat=True))) == (3, erased)
    readable = erased.pop()
    monkeypatch.setattr(memory, "session_keys_left", lambda share: share.id == readable)
    memory.advance()
    replace_worker()
    assert [state(share) for share in (readable, *erased)] == ["pending", "done", "done"]


def test_workers_without_a_directory_only_report_the_fact_and_withdraw_it_if_one_returns(monkeypatch):
    workers = [epochs.DatabaseEpochs()]
    monkeypatch.setattr(memory, "worker_epochs", lambda: workers[-1])
    monkeypatch.setattr(liveness, "ALIVE_FOR", 0)

    def disconnect_old_worker():
        fetch("SELECT pg_terminate_backend(%s, 5000)", [workers[0]._connection.info.backend_pid])

    try:
        record_erasure("share", SHARE)
        memory.advance()
        workers.append(epochs.DatabaseEpochs())
        disconnect_old_worker()
        workers[0].keep_lock()
        assert state() == "pending"
        disconnect_old_worker()
        assert state() == "reported"
        Erasure.objects.update(is_announced=True, is_memory_announced=True)
        workers[0].keep_lock()
        with monkeypatch.context() as patch:
            patch.setattr(appending, "append", FullDisk(lambda event: True))
            with pytest.raises(OperationalError):
                memory.advance()
        assert (state(), state()) == ("pending", "pending")
        assert Erasure.objects.filter(UNANNOUNCED).exists(), "the peers must get the correction"
        assert Event.objects.get(action="erasure.memory_uncleared").data["key_ids"] == [str(SHARE)]
        disconnect_old_worker()
        assert state() == "reported"
    finally:
        for worker in workers:
            worker._connection.close()


def test_earlier_worker_without_its_lock_keeps_the_fact_pending_while_it_reports(monkeypatch):
    key = uuid4().hex
    monkeypatch.setattr(contacts, "_key", lambda: key)
    monkeypatch.setattr(contacts, "REPORT_LIFE", 600)
    monkeypatch.setattr(liveness, "ALIVE_FOR", 0)
    monkeypatch.setattr(memory, "worker_epochs", lambda: workers[-1])
    workers = []

    def start_worker():
        monkeypatch.setattr(contacts, "_own", reporter := contacts.Reporter())
        workers.append(epochs.DatabaseEpochs())
        reporter.report("worker", ["sign"])
        return reporter

    try:
        old = start_worker()
        record_erasure("share", SHARE)
        memory.advance()
        start_worker()
        contacts.Reporter().report("listen", ["listen"])
        fetch("SELECT pg_terminate_backend(%s, 5000)", [workers[0]._connection.info.backend_pid])
        assert state() == "pending"
        liveness.connection().hdel(key, old._id)
        assert state() == "reported"
    finally:
        for worker in workers:
            worker._connection.close()


def test_restored_data_key_keeps_the_fact_pending_until_it_is_gone_and_workers_are_replaced_again():
    erase_and_replace()
    Erasure.objects.update(data_key=(ref := keystore().keys.make()))
    assert state() == "pending"
    keystore().keys.destroy(ref)
    assert state() == "pending"
    replace_worker()
    assert state() == "done"


def test_worker_whose_directory_was_replaced_keeps_the_fact_pending(settings):
    erase_and_replace()
    shutil.copytree(Path(settings.VERTEX_KEYSTORE).rename(f"{settings.VERTEX_KEYSTORE}.old"), settings.VERTEX_KEYSTORE)
    Replacement().step()
    assert state() == "pending"


@pytest.mark.parametrize("cause", ["earlier worker", "restored data key", "second erasure"])
def test_claim_that_is_pending_again_is_newer_than_the_one_it_replaces(monkeypatch, cause):
    user = ApiUser.objects.create(name="owner of the erased share")
    share = KeyShare.objects.create(user=user, identity=identity_create(), scheme="ecdsa")
    record_erasure("share", share.id)
    Erasure.objects.update(epoch=2, memory_cleared_at=timezone.now(), is_only_reported=True)
    [stale] = own_claims(Q(id=share.id))
    if cause == "earlier worker":
        monkeypatch.setattr(memory, "worker_epochs", lambda: Mock(spec=epochs.DatabaseEpochs))
        monkeypatch.setattr(memory.queries, "held_epochs", lambda: [1])
        memory._withdraw_reports()
    elif cause == "restored data key":
        Erasure.objects.update(data_key=keystore().keys.make(), is_only_reported=False)
        memory.still_erased(list(Erasure.objects.all()))
    else:
        record_erasure("share", share.id)
    [claim] = own_claims(Q(id=share.id))
    assert (stale.facts.memory.state, claim.facts.memory.state) == ("reported", "pending")
    assert claim.at > stale.at
