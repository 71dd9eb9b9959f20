"""Tests with a TPM that loses its latest writes in a power cut of its host, as swtpm does by default."""

from datetime import timedelta

import pytest
from django.utils import timezone

from keys import clock
from keys.erasures import snapshots
from keystore import KeystoreError, keystore
from tests.tpm.conftest import Disk
from tests.tpm.test_facts import _worker, erased, states, turn  # noqa: F401


@pytest.fixture
def own(settings, tpm):
    """The vertex's keystore, with one share."""
    made = Disk(keystore().root.directory._path, tpm.address, master=bytes.fromhex(settings.VERTEX_MASTER_KEY))
    made.add_share()
    return made


@pytest.fixture
def wait(monkeypatch):
    """A function that lets seconds pass."""
    passed = [0]
    monkeypatch.setattr(clock, "now", lambda: timezone.now() + timedelta(seconds=sum(passed)))
    return passed.append


@pytest.fixture
def due(own, settings, wait):
    """An erasure whose rotation is due, at the default interval."""
    turn("on")
    settings.VERTEX_ROTATE_ROOT_KEY_EVERY = 3600
    wait(3600)
    return erased()


def test_new_root_key_becomes_current_minutes_after_it_was_written(own, due, wait):
    current, seen = keystore().root.state().current, []
    for seconds in (0, 120, 60):
        wait(seconds)
        snapshots.advance()
        seen.append((keystore().root.state().current == current, *states(due)))
    assert seen == [(True, "pending"), (True, "pending"), (False, "done")]


@pytest.mark.parametrize("lost_pass", [0, 1], ids=["new key", "destruction of the old key"])
def test_power_cut_after_a_pass_loses_no_share_and_keeps_no_old_key(own, due, wait, tpm, lost_pass):
    snapshot = own.copy()
    for number in range(4):
        saved = tpm.saved()
        snapshots.advance()
        if number == lost_pass:
            own.add_share()
            tpm.lose_writes(saved)
        own.check()
        wait(snapshots.FLUSH_WAIT)
    assert states(due) == ["done"]
    with pytest.raises(KeystoreError):
        snapshot.open()


def test_key_that_is_written_again_waits_again(own, due, wait, tpm):
    saved = tpm.saved()
    snapshots.advance()
    tpm.lose_writes(saved)
    wait(snapshots.FLUSH_WAIT)
    snapshots.advance()
    assert states(due) == ["pending"]


def test_turning_on_waits_too_and_survives_a_reset_of_the_tpm(own, settings, wait, tpm, monkeypatch):
    settings.VERTEX_ROTATE_ROOT_KEY_EVERY, saved, waits = 3600, tpm.saved(), []

    def sleep(seconds):
        assert not keystore().root.state().is_on
        if not waits:
            tpm.lose_writes(saved)
        waits.append(seconds)
        wait(seconds)

    monkeypatch.setattr(snapshots, "sleep", sleep)
    assert "3 minutes" in turn("on")
    assert (sum(waits), keystore().root.state().is_on) == (pytest.approx(2 * snapshots.FLUSH_WAIT, abs=5), True)
    own.check()


def test_turning_off_during_the_wait_leaves_nothing_in_the_tpm(own, due):
    snapshots.advance()
    turn("off")
    assert (states(due), keystore().root.tpm.defined()) == (["done"], set())
    own.check()
