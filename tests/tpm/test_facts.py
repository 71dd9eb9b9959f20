"""Tests of `vertex keystore_tpm`, and of the erasures that a rotation claims."""

import io
from unittest.mock import Mock
from uuid import uuid4

import pytest
from django.core.management import CommandError, call_command
from django.db import OperationalError
from django.utils import timezone

from audit.models import Event
from audit.services import events as appending
from keys.erasures import coverage, snapshots
from keys.erasures.selectors import facts_of
from keys.models import Erasure, KeyShare, ProtocolSession
from keys.shares import queries
from keys.shares.copies import declare_copy
from keys.shares.erasure import share_erase, share_key_exists
from keys.shares.storage import share_open
from keys.vertex_identity import ensure_node
from keystore import KeystoreError, keystore
from keystore.root_rotation import Rotation, rotating
from node.root_key import RootKeyWatch
from reshare.ledger.selectors import KeyLedger
from tests.reshare.attempts import new_share, old_share
from tests.reshare.full_disk import FullDisk
from vertex import liveness


@pytest.fixture(autouse=True)
def _worker(vertex, settings, tpm):
    settings.VERTEX_TPM, settings.VERTEX_TPM_UNCOPIED, settings.VERTEX_ROTATE_ROOT_KEY_EVERY = tpm.address, True, 0
    settings.VERTEX_NAME = "with-tpm"
    ensure_node()
    yield
    liveness.connection().delete(snapshots._fault_name(), snapshots._loss_name())
    snapshots.set_unrecoverable_share("")


def command(*arguments):
    call_command(*arguments, stdout=(out := io.StringIO()))
    return out.getvalue()


def turn(mode):
    return command("keystore_tpm", mode, "--confirm", "with-tpm")


def is_on():
    return keystore().root.state().is_on


def erased(epoch=1):
    return Erasure.objects.create(cause="share", share_id=uuid4(), epoch=epoch, has_snapshot_protection=True).share_id


def states(*shares):
    return [facts.snapshots.state for facts in facts_of(shares).values()]


def test_tpm_stays_off_until_an_operator_types_the_name(monkeypatch):
    erased()
    snapshots.advance()
    for typed in ("", "yes\n"):
        monkeypatch.setattr("sys.stdin", io.StringIO(typed))
        with pytest.raises(CommandError, match="nothing was changed"):
            command("keystore_tpm", "on")
    assert keystore().root.tpm.defined() == set()
    monkeypatch.setattr("sys.stdin", io.StringIO("with-tpm\n"))
    output = command("keystore_tpm", "on")
    assert all(words in output for words in ("EXPERIMENTAL", "restoring a snapshot loses ALL", "loses the key"))
    assert all(words in output for words in ("real funds", "flush", "owner and lockout passwords", "Firmware"))
    assert "is in the TPM's index" in command("keystore_check")
    assert ["the TPM is off" in turn("off") for _ in range(2)] == [True, True]


def test_turning_on_needs_backups():
    share = new_share()
    with pytest.raises(CommandError, match="Keys with neither: 3"):
        turn("on")
    declare_copy(share, "backup")
    with pytest.raises(CommandError, match="Keys with neither: 2"):
        turn("on")
    for name in "bc":
        declare_copy(old_share(name), "backup")
    turn("on")
    assert is_on()


def test_kit_takes_the_place_of_backups(monkeypatch):
    new_share()
    monkeypatch.setattr(KeyLedger, "survival", Mock(by_kit=True, backups=0))
    turn("on")
    assert is_on()


def test_other_kinds_of_keystores_are_refused(settings):
    settings.VERTEX_KEYSTORE_KIND = "pkcs11"
    with pytest.raises(CommandError, match="VERTEX_KEYSTORE_KIND"):
        turn("on")


def test_old_worker_prevents_turning_on_and_rotating(monkeypatch):
    monkeypatch.setattr(liveness, "has_old_worker", old_worker := Mock(return_value=True))
    with pytest.raises(CommandError, match=r"0\.4\.0"):
        turn("on")
    assert not is_on()
    old_worker.return_value = False
    turn("on")
    old_worker.return_value, share = True, erased()
    with pytest.raises(KeystoreError):
        snapshots.advance()
    assert (states(share), "0.4.0" in snapshots.rotation_fault()) == (["pending"], True)


def test_rotation_waits_for_its_interval_and_its_lock_and_causes_no_other(settings):
    turn("on")
    share, settings.VERTEX_ROTATE_ROOT_KEY_EVERY = erased(), 3600
    snapshots.advance()
    settings.VERTEX_ROTATE_ROOT_KEY_EVERY = 0
    with rotating(keystore()):
        snapshots.advance()
    assert states(share) == ["pending"]
    snapshots.advance()
    assert (states(share), Erasure.objects.filter(cause="root_key").update(epoch=2)) == (["done"], 1)
    snapshots.advance()
    assert Event.objects.get(action="erasure.root_key_rotated").data["key_ids"] == [str(share)]


@pytest.mark.parametrize("step", ["complete", "end"])
def test_resumed_rotation_claims_no_later_erasure(monkeypatch, step):
    turn("on")
    without_epoch, noted = erased(None), erased()
    with monkeypatch.context() as patch:
        patch.setattr(Rotation, step, Mock(side_effect=SystemExit))
        with pytest.raises(SystemExit):
            snapshots.advance()
    later = erased()
    Erasure.objects.filter(epoch=None).update(epoch=2)
    snapshots.advance()
    assert states(noted, without_epoch, later) == ["done", "pending", "pending"]
    snapshots.advance()
    assert states(without_epoch, later) == ["done", "done"]


@pytest.mark.parametrize(
    ("action", "modes"),
    [
        ("keystore.tpm_enabled", ["on"]),
        ("erasure.root_key_rotated", ["on", "on"]),
        ("keystore.tpm_disabled", ["on", "off"]),
    ],
)
def test_rotation_stays_unfinished_until_its_event_is_written(monkeypatch, action, modes):
    for mode in modes[:-1]:
        turn(mode)
    with monkeypatch.context() as patch:
        patch.setattr(appending, "append", FullDisk(lambda event: event["action"] == action))
        with pytest.raises(OperationalError):
            turn(modes[-1])
    snapshots.advance()
    assert (Event.objects.filter(action=action).count(), keystore().root.state().previous) == (1, "")


def test_absent_tpm_is_a_fault_even_without_erasures_and_erases_nothing(tpm):
    turn("on")
    share = new_share()
    tpm.stop()
    with pytest.raises(KeystoreError):
        RootKeyWatch().step()
    assert "VERTEX_TPM" in snapshots.rotation_fault()
    assert share_key_exists(share)
    assert share_open(share).gid == bytes(share.gid)
    assert all(share_erase(old_share("b")).values()), "an erasure doesn't wait for the TPM"
    tpm.start()
    RootKeyWatch().step()
    assert snapshots.rotation_fault() == snapshots.root_key_loss() == ""


def test_turning_off_settles_pending_facts_also_after_a_database_restore():
    turn("on")
    noted, without_epoch = erased(), erased(None)
    turn("off")
    assert states(noted, without_epoch) == ["done", "not_covered"]
    for mode in ("off", "on"):
        turn(mode)
        Erasure.objects.filter(share_id=without_epoch).update(has_snapshot_protection=True, epoch=2)
        snapshots.advance()
        assert states(noted, without_epoch) == ["done", "not_covered"]


def test_turning_off_beside_a_stray_value_claims_no_rotation_and_names_the_indices():
    turn("on")
    share, state = erased(), keystore().root.state()
    keystore().root.tpm.write(state.indices[1], state.password, b"\xff" * 32)
    output = turn("off")
    assert all(words in output for words in ("the TPM is off", *map(hex, state.indices)))
    assert states(share) == ["not_covered"]
    assert not Event.objects.filter(action="erasure.root_key_rotated").exists()
    assert Event.objects.filter(action="keystore.tpm_disabled").count() == 1


def test_withdrawn_declaration_claims_nothing(settings):
    turn("on")
    share, settings.VERTEX_TPM_UNCOPIED = erased(), False
    snapshots.advance()
    assert states(share) == ["not_covered"]


HISTORIES = {
    "on session store": "pending",
    "on session store on": "pending",
    "on session store erase": "pending",
    "session store on": "not_covered",
    "session store on erase": "not_covered",
    "session on store": "not_covered",
    "on store": "not_covered",
    "on session off on store": "not_covered",
    "on session store off": "not_covered",
    "on session store off on": "not_covered",
    "on undeclare session store declare": "not_covered",
    "on session store undeclare": "not_covered",
}


@pytest.mark.parametrize(("history", "expected"), HISTORIES.items())
def test_only_a_share_that_never_existed_without_the_tpm_is_covered(settings, monkeypatch, history, expected):
    sessions = []
    monkeypatch.setattr(queries, "sessions_that_carried", lambda *ids: sessions)
    steps = {
        "on": lambda: snapshots.switch(use_tpm=True),
        "off": lambda: snapshots.switch(use_tpm=False),
        "session": lambda: sessions.append((uuid4(), keystore().keys.make())),
        "store": new_share,
        "erase": lambda: share_erase(old_share("a")),
        "declare": lambda: setattr(settings, "VERTEX_TPM_UNCOPIED", True),
        "undeclare": lambda: setattr(settings, "VERTEX_TPM_UNCOPIED", False),
    }
    for step in (*history.split(), "erase"):
        steps[step]()
    assert states(old_share("a").id) == [expected]


def test_restored_and_imported_shares_are_not_covered(monkeypatch):
    turn("on")
    share, ref = new_share(), keystore().keys.make()
    monkeypatch.setattr(queries, "sessions_that_carried", lambda *ids: [(uuid4(), ref)])
    assert coverage.is_made_under_tpm(share, ref)
    assert not coverage.is_made_under_tpm(KeyShare(backed_up_at=timezone.now()), ref)
    ProtocolSession.objects.create(kind="import", share=share, room="room", deadline=timezone.now())
    assert not coverage.is_made_under_tpm(share, ref)


def test_lost_state_file_raises_the_alarm():
    turn("on")
    share = erased()
    keystore().root.directory.destroy("root-keys")
    with pytest.raises(KeystoreError):
        RootKeyWatch().step()
    assert (states(share), "Don't restart" in snapshots.rotation_fault()) == (["pending"], True)


def test_rotation_does_not_claim_a_share_whose_key_was_restored():
    turn("on")
    restored, gone = erased(), erased()
    Erasure.objects.filter(share_id=restored).update(data_key=keystore().keys.make())
    snapshots.advance()
    assert states(restored, gone) == ["pending", "done"]
