"""Tests of automatic backups: every active share gets a file, and an old file goes only on evidence."""

import shutil
from collections import Counter
from datetime import timedelta

import pytest
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey
from django.db.models.functions import Now

from audit.holdings import old_quorums, totals
from audit.models import Decision, Holding
from keys import clock
from keys.models import KeyShare
from keys.safeguards.stopping import stop
from keys.shares import backup_requests
from mpc.wire import encode
from peers.letters import sending
from peers.schedule.status import obstacle_of
from reshare.backups import directory, keeper, passes
from reshare.backups.approval import UNAPPROVED, backup_fault
from reshare.backups.replacement import proves_replacement
from reshare.ledger.selectors import ledgers_of
from tests.decided import abort, decide
from tests.life import Killed
from tests.reshare.ledger.automatic import Backups, backups, full, order_deletion, refresh, report_at, shares_in, usable
from vertex.errors import ApiError
from vertex.kits.backup_container import FORMAT, Container

pytestmark = pytest.mark.long

__all__ = ["backups", "full"]


def test_files_follow_a_refresh_without_a_decision_or_a_comparison_of_ledgers(backups, sites):
    backups.enable("abc")
    assert backups.files("abc") == {"a": [1], "b": [1], "c": [1]}
    assert obstacle_of(sites.at("a").share) is None
    refresh(backups)
    assert backups.files("abc") == {"a": [2], "b": [2], "c": [2]}
    assert sites.ledgers("abc") == ["a automatic", "b automatic", "c automatic"]
    assert [usable(sites, name) for name in "abc"] == [3, 3, 3]
    assert list(Decision.objects.exclude(kind__in=["reshare", "deletion"]).values_list("kind")) == [
        ("automatic_backups",)
    ]
    assert not ledgers_of([sites.at("a").share])[0].keystore_copies


def test_holders_take_turns_so_that_only_the_first_needs_a_second_letter(backups, sites, monkeypatch, settings):
    backups.enable("abc")
    pauses, posts, post = {}, Counter(), sending._post
    monkeypatch.setattr(
        backup_requests, "enqueue", lambda _, countdown: pauses.update({settings.VERTEX_NAME: countdown})
    )
    sites.reshare("abc", confirming="ab")
    monkeypatch.setattr(sending, "_post", lambda *given: posts.update([settings.VERTEX_NAME]) or post(*given))
    assert len(set(pauses.values())) == 3
    for name in sorted(pauses, key=pauses.get) * 2:
        sites.become(name)
        passes.backups_task()
        backups.announce()
    assert (backups.files("abc"), posts) == ({name: [2] for name in "abc"}, {"a": 2, "b": 1, "c": 1})


def test_another_holders_file_causes_a_pass_only_while_an_old_file_waits(backups, sites, monkeypatch, settings):
    backups.enable("a")
    passed, keep = [], keeper.Keeper.keep
    monkeypatch.setattr(
        keeper.Keeper, "keep", lambda *given, **named: passed.append(settings.VERTEX_NAME) or keep(*given, **named)
    )
    backups.enable("bc")
    assert (usable(sites, "a"), "a" in passed) == (3, False)
    refresh(backups)
    assert (backups.files("a"), passed.count("a") > 1) == ({"a": [2]}, True)


def test_lost_announcements_are_made_up_for_after_one_sweep(backups, sites):
    backups.enable("abc")
    sites.reshare("abc", confirming="ab")
    sites.letters.clear()
    backups.sweep("a")
    assert backups.files("a") == {"a": [1, 2]}
    due = Holding.objects.filter(is_old=False, due_at__lte=Now())
    assert [(sites.owners[row.party], row.file_state) for row in due] == [("a", "readable")]
    backups.settle()
    assert backups.files("abc") == {"a": [2], "b": [2], "c": [2]}


def test_nothing_is_written_before_the_approval_and_a_rejection_is_not_asked_again(backups, sites):
    backups.configure("a")
    backups.sweep("a")
    assert (list(backups.folder("a").iterdir()), backup_fault().text) == ([], UNAPPROVED)
    assert Decision.objects.get(kind="automatic_backups").state == "proposed"
    passes.audit.reject(kind=passes.APPROVAL, subject=passes.SUBJECT, answer=passes.audit.OperatorAnswer("admin"))
    backups.sweep("a")
    assert Decision.objects.get(kind="automatic_backups").state == "rejected"


def test_new_key_gets_its_files_at_once(sites):
    (backups := Backups(sites)).enable("ab")
    sites.generate("abc")
    assert backups.files("ab") == {"a": [1], "b": [1]}


def test_share_that_never_becomes_active_gets_no_file(backups, sites):
    backups.enable("abcd")
    rows = sites.deal("abd")
    backups.sweep("abd")
    sites.vote(rows, "ab", abort)
    backups.settle()
    assert backups.files("abcd") == {"a": [1], "b": [1], "c": [1], "d": []}


def test_stopped_vertex_writes_nothing(backups, sites):
    backups.configure("a")
    sites.become("a")
    stop(actor="system", reason="test")
    backups.approve("a")
    assert backups.files("a") == {"a": []}


def test_old_files_stay_until_the_new_shares_have_their_threshold(backups, sites, full, settings):
    backups.enable("abc")
    full.update("bc")
    refresh(backups)
    backups.settle()
    assert backups.files("abc") == {"a": [1, 2], "b": [1], "c": [1]}
    sites.become("b")
    assert backup_fault().text.endswith("No space left on device")
    assert (usable(sites, "a"), old_quorums(), {total["state"] for total in totals()}) == (
        1,
        [],
        {"present", "waiting"},
    )
    settings.VERTEX_CLEAN_BY = 0
    assert (len(old_quorums()), {total["state"] for total in totals()}) == (1, {"present", "due"})
    full.remove("b")
    backups.settle()
    assert backups.files("abc") == {"a": [2], "b": [2], "c": []}
    sites.become("b")
    assert backup_fault() is None


def test_lone_file_is_replaced_once_the_other_holders_have_erased_without_one(backups, sites):
    backups.enable("a")
    refresh(backups)
    assert backups.files("a") == {"a": [2]}


def test_lone_file_stays_while_a_silent_holder_may_have_one(backups, sites, full):
    backups.enable("a")
    backups.configure("c")
    backups.approve("c")
    sites.letters.clear()
    sites.down = {"c"}
    refresh(backups, "abd")
    backups.settle()
    assert backups.files("ac") == {"a": [1, 2], "c": [1]}


def test_file_whose_announcement_was_lost_is_known_from_the_erasure_receipt(backups, sites, full):
    backups.enable("a")
    backups.configure("b")
    backups.approve("b")
    sites.letters.clear()
    full.add("b")
    refresh(backups)
    assert backups.files("ab") == {"a": [1, 2], "b": [1]}


def test_failed_write_doesnt_keep_another_holders_useless_file(backups, sites, full):
    backups.enable("ab")
    full.add("b")
    refresh(backups)
    refresh(backups)
    backups.settle()
    assert backups.files("ab") == {"a": [1, 3], "b": [1]}


def test_leaver_deletes_its_file_only_on_the_new_holders_statements(backups, sites):
    backups.enable("ac")
    sites.reshare("abd", confirming="ab")
    backups.settle()
    assert backups.files("ac") == {"a": [1, 2], "c": [1]}
    backups.enable("d")
    backups.settle()
    assert backups.files("acd") == {"a": [2], "c": [], "d": [2]}
    assert sites.ledgers("abd") == ["a automatic", "d automatic"]
    assert sites.ledgers("c") == []


def days_pass(monkeypatch, days):
    now = clock.now
    monkeypatch.setattr(clock, "now", lambda: now() + timedelta(days=days))


@pytest.mark.parametrize(("is_there", "left"), [(True, [2]), (False, [1, 2])])
def test_old_read_back_counts_only_if_its_holder_repeats_it(backups, sites, full, monkeypatch, is_there, left):
    backups.enable("abc")
    full.update("ac")
    refresh(backups)
    days_pass(monkeypatch, 4)
    sites.down = set() if is_there else {"b"}
    full.remove("a")
    sites.become("a")
    passes.redis_commands.send(("DEL", "b:backups:read-back"))
    backups.settle()
    assert backups.files("a") == {"a": left}


@pytest.mark.parametrize("days", [4, -1], ids=["too old", "from the future"])
def test_leaver_takes_no_replayed_read_backs(backups, sites, monkeypatch, days):
    backups.enable("acd")
    sites.reshare("abd", confirming="ab")
    backups.announce()
    sites.become("a")
    files = Holding.objects.filter(gid=sites.at("a").share.gid, kind="automatic")
    signed = [bytes(row.declaration) for row in files]
    sites.become("c")
    assert proves_replacement(sites.key_ids["c"], signed)
    days_pass(monkeypatch, days)
    assert not proves_replacement(sites.key_ids["c"], signed)


def test_file_stays_although_the_destruction_of_the_backup_that_completes_it_is_declared(backups, sites):
    sites.back_up("c")
    backups.enable("a")
    refresh(backups)
    sites.state_destroyed("c", sites.holding("c", "c", "backup"))
    backups.settle()
    assert backups.files("a") == {"a": [1, 2]}


def test_file_of_a_missing_share_cannot_be_ordered_away(backups, sites):
    backups.enable("a")
    KeyShare.objects.filter(id=sites.at("a").share.id).update(suspended=KeyShare.MISSING)
    with pytest.raises(ApiError, match="this is not"):
        decide("delete_backup_files", sites.holding("a", "a", "automatic").id, "admin", acknowledged=True)


def test_unmounted_directory_gets_no_file_and_proves_no_deletion(backups, sites):
    backups.enable("abc")
    backups.unmount("a")
    backups.sweep("a")
    assert "Mount it again" in backup_fault().text
    backups.announce()
    assert usable(sites, "b") == 2
    refresh(backups)
    order_deletion(sites, "a")
    backups.settle()
    assert [sites.owners[row.party] for row in sites.exposure("b").holdings if row.is_old] == ["a"]
    backups.mount("a")
    backups.settle()
    assert (backups.files("a"), sites.ledgers("abc")) == ({"a": [2]}, ["a automatic", "b automatic", "c automatic"])


def test_damaged_file_is_written_again(backups, sites):
    backups.enable("a")
    [path] = shares_in(backups.folder("a"), backups.key)
    path.write_text("damaged")
    sites.become("a")
    passes.redis_commands.send(("DEL", "a:backups:read-back"))
    backups.sweep("a")
    assert (backups.files("a"), sites.holding("a", "a", "automatic").count) == ({"a": [1]}, 1)


@pytest.mark.parametrize("change", ["moved file", "new directory"])
def test_file_out_of_reach_stays_listed_until_operators_account_for_it(backups, sites, change):
    backups.enable("abc")
    if change == "moved file":
        shutil.move(*shares_in(backups.folder("a"), backups.key), sites.folder)
    else:
        backups.configure("a", "other")
        backups.sweep("a")
        assert backups.files("a") == {"a": []}
        backups.approve("a")
    backups.sweep("a")
    assert backups.files("a") == {"a": [1]}
    refresh(backups)
    assert (backups.files("a"), sites.ledgers("abc").count("a automatic")) == ({"a": [2]}, 2)
    order_deletion(sites, "a")
    backups.announce()
    assert sites.ledgers("abc").count("a automatic") == 1


def test_files_under_a_changed_key_stop_counting_and_are_replaced_after_the_approval(backups, sites):
    backups.enable("abc")
    backups.configure("a", key=(new_key := X25519PrivateKey.generate()))
    backups.sweep("a")
    backups.announce()
    assert (backups.files("a"), usable(sites, "b")) == ({"a": [1]}, 2)
    backups.approve("a")
    backups.announce()
    assert (backups.files("a"), len(shares_in(backups.folder("a"), new_key)), usable(sites, "b")) == ({"a": []}, 1, 3)


def test_deleting_a_share_keeps_its_file_until_an_order(backups, sites):
    backups.enable("abc")
    file = sites.holding("a", "a", "automatic")
    for kind in ("delete_backup_files", "copies_destroyed"):
        with pytest.raises(ApiError, match="this is not"):
            decide(kind, file.id, "admin", acknowledged=True)
    sites.delete_share("a")
    backups.settle()
    assert backups.files("a") == {"a": [1]}
    sites.become("a")
    assert decide("delete_backup_files", file.id, "admin", acknowledged=True)
    backups.announce()
    assert (backups.files("a"), sites.ledgers("bc")) == ({"a": []}, ["b automatic", "c automatic"])


def test_deleted_file_says_nothing_about_a_manual_backup(backups, sites):
    sites.back_up("c")
    backups.enable("abc")
    refresh(backups)
    assert [row.kind for row in sites.exposure("a").holdings if row.is_old] == ["backup"]


def test_directory_with_snapshots_leaves_possible_copies_until_it_is_declared_free_of_them(backups, sites, settings):
    settings.VERTEX_BACKUP_DIRECTORY_UNCOPIED = False
    backups.enable("ab")
    refresh(backups)
    [ledger] = ledgers_of([sites.at("c").share])
    assert sorted((sites.owners[row.party], row.kind) for row in ledger.keystore_copies) == [
        ("a", "automatic"),
        ("b", "automatic"),
    ]
    assert report_at(sites, "c").verdict.endswith("MAY SURVIVE in copies of backup directories")
    settings.VERTEX_BACKUP_DIRECTORY_UNCOPIED = True
    backups.settle()
    assert not ledgers_of([sites.at("c").share])[0].keystore_copies
    assert report_at(sites, "c").is_settled


def test_restored_database_loses_no_file_and_lists_no_deleted_one(backups, sites):
    backups.enable("abc")
    before = sites.copy_database("a")
    refresh(backups)
    sites.restore_database("a", before)
    backups.settle()
    assert backups.files("a") == {"a": [2]}
    assert sites.ledgers("abc") == ["a automatic", "b automatic", "c automatic"]


def test_vertex_restored_from_a_file_makes_its_own_and_the_first_one_stays_listed(backups, sites):
    backups.enable("abc")
    [(content, _)] = shares_in(backups.folder("a"), backups.key).values()
    del sites.own_settings["a"]
    sites.restore_share("a", Container(format=FORMAT, kind="plaintext", body=encode(content)).text())
    sites.write_letters()
    backups.enable("a")
    assert (backups.files("a"), usable(sites, "b")) == ({"a": [1, 1]}, 3)
    refresh(backups)
    backups.settle()
    assert backups.files("abc") == {"a": [1, 2], "b": [2], "c": [2]}
    assert [sites.owners[x.party] for x in sites.exposure("b").holdings if x.is_old and x.kind == "automatic"] == ["a"]


STEPS = {
    "before the declaration": (keeper, "declare_file"),
    "before the write": (directory.BackupDirectory, "write"),
    "before the rename": (directory, "_read"),
    "before the deletion": (directory.BackupDirectory, "delete"),
    "after the deletion": (keeper.Keeper, "_end"),
    "before the end of the record": (keeper._File, "forget"),
}


@pytest.mark.parametrize("step", STEPS)
def test_crash_leaves_no_unlisted_file_and_the_sweep_finishes_the_work(backups, sites, monkeypatch, step):
    backups.enable("abc")
    sites.own_settings["a"]["VERTEX_BACKUP_DIRECTORY"], folder = "", backups.folder("a")
    refresh(backups)
    sites.own_settings["a"]["VERTEX_BACKUP_DIRECTORY"] = str(folder)
    original = getattr(*STEPS[step])

    def crash(*arguments, **options):
        if step == "before the rename" and arguments[0].suffix != ".part":
            return original(*arguments)
        raise Killed

    with monkeypatch.context() as patch:
        patch.setattr(*STEPS[step], crash)
        with pytest.raises(Killed):
            backups.sweep("a")
    listed = [row for row in sites.exposure("a").holdings if sites.owners[row.party] == "a"]
    assert len(listed) >= len([path for path in folder.iterdir() if path.name != directory.MARKER])
    backups.settle()
    assert (backups.files("a"), len(list(folder.iterdir()))) == ({"a": [2]}, 2)
    assert sites.ledgers("abc") == ["a automatic", "b automatic", "c automatic"]
