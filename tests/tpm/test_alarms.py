"""Tests of what operators are told about the root key."""

import io
import re
import shutil
from datetime import timedelta
from pathlib import Path
from unittest.mock import Mock

import pytest
from django.core.management import CommandError, call_command
from django.utils import timezone

from keys import clock
from keys.erasures import snapshots
from keys.erasures.epochs import STOP_OLD_WORKER
from keys.models import Erasure
from keys.shares.copies import declare_copy
from keystore import KeystoreError, keystore
from keystore.root_rotation import Rotation, rotating
from node import doctor, worker
from node.gauges import ledger
from node.notices.alarms import Alarms
from node.replacement import RESTART
from node.root_key import RootKeyWatch
from tests.keys.notifications.messages.outbox import browser_of, person
from tests.reshare.attempts import new_share, old_share
from tests.tpm.test_facts import _worker, erased, states, turn  # noqa: F401
from vertex import liveness

ADVISES_RESTART = re.compile(r"Restart the|Stop all workers|Stop it|restart it")
LOSSES = {
    "cleared": lambda tpm: tpm.tool("clear"),
    "unreachable": lambda tpm: tpm.stop(),
    "state file lost": lambda tpm: keystore().root.directory.destroy("root-keys"),
}


@pytest.fixture
def shown(monkeypatch):
    """A function that returns the texts of the overview, of `doctor`, and of the alarms that are due for mail."""
    monkeypatch.setattr(doctor, "CHECKS", {"erasures": doctor.CHECKS["erasures"]})
    browser = browser_of(person("vic", "viewer"))

    def read():
        out, alarms, now = io.StringIO(), Alarms(), clock.now()
        try:
            call_command("doctor", stdout=out)
        except CommandError as error:
            out.write(str(error))
        list(alarms.notices(now))
        mail = [notice.text() for notice in alarms.notices(now + timedelta(minutes=20)) if notice.is_due]
        return browser.get("/console/").text.replace("&#x27;", "'"), out.getvalue(), "\n".join(mail)

    return read


def gauge(name):
    return next(each.samples[0].value for each in ledger.rotation() if each.name == name)


@pytest.mark.parametrize("loss", LOSSES)
@pytest.mark.parametrize("hours", [0, 9], ids=["recent erasure", "overdue erasure"])
def test_lost_root_key_is_urgent_everywhere_and_silences_advice_to_restart(tpm, shown, monkeypatch, loss, hours):
    turn("on")
    erased()
    Erasure.objects.update(created_at=timezone.now() - timedelta(hours=hours))
    monkeypatch.setattr(liveness, "memory_advice", lambda: RESTART)
    assert [bool(ADVISES_RESTART.search(text)) for text in shown()] == [True, True, False]
    assert gauge("vertex_root_key_lost") == 0
    LOSSES[loss](tpm)
    with pytest.raises(KeystoreError, match="Don't restart"):
        RootKeyWatch().step()
    for text in shown():
        assert all(words in text for words in ("has lost the root key", "Don't restart", "move all keys"))
        assert not ADVISES_RESTART.search(text)
    assert gauge("vertex_root_key_lost") == 1


def test_loss_is_noticed_while_a_rotation_waits_for_its_retry_or_holds_the_lock(tpm, settings, monkeypatch):
    turn("on")
    watch, settings.VERTEX_ROTATE_ROOT_KEY_EVERY = RootKeyWatch(), 3600
    monkeypatch.setattr(snapshots, "advance", advance := Mock(side_effect=KeystoreError))
    with pytest.raises(KeystoreError):
        watch.step()
    watch.step()
    assert (advance.call_count, snapshots.root_key_loss()) == (1, "")
    tpm.tool("clear")
    with rotating(keystore()), pytest.raises(KeystoreError):
        watch.step()
    assert snapshots.root_key_loss()


def test_replaced_directory_advises_no_restart_without_the_root_key(tpm, settings):
    turn("on")
    shutil.copytree(Path(settings.VERTEX_KEYSTORE).rename(f"{settings.VERTEX_KEYSTORE}.old"), settings.VERTEX_KEYSTORE)
    tpm.tool("clear")
    for call in (RootKeyWatch().step, lambda: snapshots.switch(use_tpm=False)):
        with pytest.raises(KeystoreError, match="Don't restart") as raised:
            call()
        assert not ADVISES_RESTART.search(str(raised.value))


def test_old_worker_is_not_to_be_stopped_without_the_root_key(tpm, monkeypatch):
    turn("on")
    monkeypatch.setattr(liveness, "has_old_worker", lambda: True)
    assert ADVISES_RESTART.search(STOP_OLD_WORKER)
    tpm.tool("clear")
    with pytest.raises(CommandError, match="Don't restart"):
        turn("off")


def test_successor_that_gets_no_root_key_warns_against_a_restart(tpm, monkeypatch):
    turn("on")
    tpm.tool("clear")
    monkeypatch.setattr(worker, "tune_process", Mock())
    monkeypatch.setattr(worker, "_prepare", keystore().uncached_keys)
    with pytest.raises(SystemExit, match="Don't restart"):
        worker._worker_init()


def test_unrecoverable_share_is_a_standing_alarm_and_postpones_rotations(shown):
    turn("on")
    watch, share = RootKeyWatch(), erased()
    shares = [new_share(), old_share("b"), old_share("c")]
    for each in shares:
        watch.step()
        assert (states(share), gauge("vertex_root_key_unrecoverable")) == (["pending"], 1)
        assert all("neither a recovery kit nor" in text for text in shown())
        with pytest.raises(CommandError, match="Keys with neither"):
            turn("on")
        declare_copy(each, "backup")
    watch.step()
    assert (states(share), gauge("vertex_root_key_unrecoverable")) == (["done"], 0)
    assert not any("neither a recovery kit nor" in text for text in shown())


def test_alarm_needs_no_erasure_and_ends_when_the_tpm_is_turned_off():
    turn("on")
    new_share()
    RootKeyWatch().step()
    assert gauge("vertex_root_key_unrecoverable") == 1
    turn("off")
    assert gauge("vertex_root_key_unrecoverable") == 0
    RootKeyWatch().step()
    assert gauge("vertex_root_key_unrecoverable") == 0


def test_share_that_appears_after_the_planning_postpones_the_rotation(monkeypatch):
    turn("on")
    watch, share = RootKeyWatch(), erased()
    with monkeypatch.context() as patch:
        patch.setattr(snapshots, "flush_wait", lambda: 60)
        watch.step()
    new_share()
    watch.step()
    assert (states(share), bool(keystore().root.state().planned)) == (["pending"], True)


def test_unfinished_rotation_is_not_postponed(monkeypatch):
    turn("on")
    share = erased()
    with monkeypatch.context() as patch:
        patch.setattr(Rotation, "complete", Mock(side_effect=SystemExit))
        with pytest.raises(SystemExit):
            snapshots.advance()
    new_share()
    RootKeyWatch().step()
    assert states(share) == ["done"]


def test_worker_finishes_a_rotation_whose_previous_key_is_lost(monkeypatch):
    turn("on")
    erased()
    with monkeypatch.context() as patch:
        patch.setattr(Rotation, "complete", Mock(side_effect=SystemExit))
        with pytest.raises(SystemExit):
            snapshots.advance()
    state, _ = keystore().root.reload()
    keystore().root.tpm.write(state.indices[1], state.password, b"\xff" * 32)
    with pytest.raises(KeystoreError, match="Don't restart"):
        RootKeyWatch().step()
    RootKeyWatch().step()
    assert snapshots.root_key_loss() == ""
