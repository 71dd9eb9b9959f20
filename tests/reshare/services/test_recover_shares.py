"""A missing data key destroys nothing, and a share that was wrongly recorded as gone can be recovered."""

import shutil
from pathlib import Path

import pytest
from django.utils import timezone

from audit.models import Event
from keys import catch_up
from keys.models import KeyShare, PairState
from keys.shares.bans import open_bans
from keys.shares.erasure import share_key_exists
from keystore import keystore
from keystore.files import FileKeys
from reshare.models import ShareReport
from reshare.services.delete_share import delete_request, delete_task
from reshare.services.reconcile import reconcile
from reshare.services.restore_backup import agreed_task
from reshare.tasks import check_share_task, recover_task
from tests.decided import confirm, decide, with_approval
from tests.reshare.requests import new_parties, refresh, reshare
from vertex.errors import ApiError


@pytest.fixture(autouse=True)
def _one_operator(settings):
    settings.VERTEX_TWO_PERSON = False


@pytest.fixture
def take_out(vertex, settings, tmp_path):
    """A function that removes a data key's file, and returns a function that puts it back."""

    def remove(ref):
        file = Path(settings.VERTEX_KEYSTORE) / "keys" / ref
        shutil.move(file, tmp_path / ref)
        return lambda: shutil.move(tmp_path / ref, file)

    return remove


def signs(vertex, parties):
    return {call.state for call in vertex.sign(parties)} == {"done"}


def let_act(party):
    assert decide("let_act", party.key_id, "admin")
    agreed_task(str(party.key_id))


@pytest.mark.parametrize("which", ["old_share", "new_share"])
def test_keystore_that_wrongly_reports_a_key_as_missing_changes_nothing(vertex, monkeypatch, which):
    parties = vertex.keygen("ab", 2, "ed25519")
    rows = reshare(vertex, parties, [], 2)
    share, exists = getattr(rows[0], which), FileKeys.exists
    with monkeypatch.context() as stale:
        stale.setattr(FileKeys, "exists", lambda keys, ref: ref != share.data_key and exists(keys, ref))
        vertex.run()
    after = KeyShare.objects.get(id=share.id)
    assert (after.state, after.suspended, share_key_exists(after)) == (share.state, "", True)
    confirm(rows[1])
    vertex.run()
    assert signs(vertex, new_parties(parties, rows))


def test_missing_share_comes_back_suspended_and_signs_once_operators_agree(vertex, take_out):
    parties = a, _ = vertex.keygen("ab", 2)
    put_back = take_out(a.share.data_key)
    reconcile()
    recover_task()
    with pytest.raises(ApiError, match="no longer has") as refused:
        vertex.sign(parties)
    assert (refused.value.err_type, a.state, open_bans(a.share)) == ("share_erased", "active", [])

    put_back()
    recover_task()
    assert a.share.suspended == KeyShare.RESTORED
    assert Event.objects.filter(action="share.found", subject=str(a.key_id)).count() == 1
    let_act(a)
    assert signs(vertex, parties)


def end_as_an_older_release_did(share_id, state):
    KeyShare.objects.filter(id=share_id).update(state=state, sealed_share=None, data_key=None, erased_at=timezone.now())


def test_new_share_that_an_older_release_discarded_by_mistake_is_recovered(vertex):
    old = vertex.keygen("ab", 2, "ed25519")
    rows = reshare(vertex, old, [], 2)
    confirm(rows[1])
    vertex.run()
    parties = a, _ = new_parties(old, rows)
    end_as_an_older_release_did(a.key_id, "discarded")
    KeyShare.objects.filter(id=a.key_id).update(activated_at=None)
    reconcile()
    assert (a.state, a.share.suspended) == ("active", KeyShare.RESTORED)
    let_act(a)
    assert signs(vertex, parties)


@pytest.mark.parametrize("missing", ["keys", "journal"])
def test_recovery_of_ended_shares_is_not_finished_until_the_keystore_is_repaired(vertex, settings, tmp_path, missing):
    a, _ = vertex.keygen("ab", 2, "ed25519")
    shutil.copytree(settings.VERTEX_KEYSTORE, tmp_path / "whole")
    if missing == "keys":
        keystore().keys.destroy(a.share.data_key)
    else:
        keystore().journal.destroy(f"share/{a.identity.hex()}/{bytes(a.share.gid).hex()}")
    end_as_an_older_release_did(a.key_id, "erased")
    reconcile()
    assert (a.state, catch_up.is_finished(catch_up.Job.ENDED_SHARES)) == ("erased", False)
    shutil.copytree(tmp_path / "whole", settings.VERTEX_KEYSTORE, dirs_exist_ok=True)
    reconcile()
    assert (a.state, catch_up.is_finished(catch_up.Job.ENDED_SHARES)) == ("active", True)


@pytest.mark.parametrize("how", ["reshared", "deleted"])
def test_deliberately_erased_share_stays_erased_when_an_older_keystore_returns(vertex, settings, tmp_path, how):
    parties = a, _ = vertex.keygen("ab", 2, "ed25519")
    shutil.copytree(settings.VERTEX_KEYSTORE, tmp_path / "snapshot")
    if how == "reshared":
        refresh(vertex, parties)
    else:
        call = vertex.operation(a)
        with_approval(lambda: delete_request(user=a.user, operation=call, key_id=a.key_id, scheme="ed25519"))
        delete_task(str(call.id))
    KeyShare.objects.filter(id=a.key_id).update(erasure={})
    for file in Path(settings.VERTEX_KEYSTORE, "journal").glob("acceptor.*"):
        file.unlink()
    shutil.copytree(tmp_path / "snapshot", settings.VERTEX_KEYSTORE, dirs_exist_ok=True)
    reconcile()
    assert (a.state, a.share.sealed_share) == ("erased", None)
    assert catch_up.is_finished(catch_up.Job.ENDED_SHARES)


@pytest.mark.parametrize("noticed_by", ["a restart", "the refresh"])
def test_missing_pair_state_is_a_ban_that_operators_can_lift(vertex, noticed_by):
    parties = a, b = vertex.keygen("ab", 2)
    keystore().keys.destroy(PairState.objects.get(share=a.key_id).data_key)
    if noticed_by == "a restart":
        reconcile()
    else:
        assert "clean" not in {row.state for row in refresh(vertex, parties)}
    assert [bytes(pair.peer) for pair in open_bans(a.share)] == [b.identity]
    assert decide("lift_bans", a.key_id, "admin")
    assert signs(vertex, new_parties(parties, refresh(vertex, parties)))


def test_loss_that_a_signature_finds_is_reported(vertex):
    parties = a, b = vertex.keygen("ab", 2, "ed25519")
    keystore().keys.destroy(a.share.data_key)
    vertex.sign(parties)
    for name, arguments in vertex.tasks:
        if name == check_share_task.name:
            check_share_task(*arguments)
    assert (a.share.is_missing, b.share.is_missing) == (True, False)
    assert ShareReport.objects.get().due_at is not None
