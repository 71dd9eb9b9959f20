"""Tests that a database from before a key gets back each share that the keystore still has, and no other."""

import json
from unittest.mock import patch
from uuid import uuid4

import pytest
from django.utils import timezone

from audit.models import Event
from keys.models import ApiKey, ApiUser, KeyShare, PairState, Policy
from keys.policies.attaching import key_policy_set
from keys.policies.received_rules import received_rules_attach
from keys.shares import bans
from keys.shares.erasure import material_refs
from keys.shares.identities import identity_open
from keys.shares.permissions import require
from keys.shares.storage import journal_entry, journal_name, share_open
from keystore import KeystoreUnavailable, keystore
from mpc.importing import ImportedKey
from mpc.secret import Secret
from node import jobs
from reshare.evidence import acceptor_record
from reshare.services import clean_up
from reshare.services.reconcile import reconcile
from tests.backups import restore
from tests.decided import decide
from tests.life import Party
from vertex.celery import app
from vertex.errors import ApiError

pytestmark = pytest.mark.check

IMPORTED = ImportedKey(Secret(bytes([7, *bytes(31)])), Secret(bytes(32)))


def generated(sites):
    sites.generate("ab")


def imported(sites):
    sites.generate("ab", imported=IMPORTED)


def joined(sites):
    sites.generate("ac")
    sites.reshare("ab", confirming="ac")


def reshared_twice(sites):
    sites.generate("ab")
    for _ in range(2):
        sites.reshare("ab", confirming="ab")


def refusal(share):
    with pytest.raises(ApiError) as refused:
        require(share, "sign")
    return refused.value.message


def attach_policy(share):
    key_policy_set(key_id=share.id, policy_id=Policy.objects.create(name=uuid4().hex).id, actor="admin")


def run_recovery_job(sites):
    jobs.run_jobs(job for job in jobs.JOBS if job.name == "share-recovery")
    while sites.vertex.tasks:
        name, arguments = sites.vertex.tasks.pop()
        app.tasks[name].run(*arguments)


def remove_identity_from_record(share):
    record = {name: value for name, value in journal_entry(share).items() if name not in ("identity_key", "name")}
    keystore().journal.replace(journal_name(share.identity.public, share.gid), json.dumps(record).encode())


@pytest.mark.parametrize("make", [generated, imported, joined, reshared_twice])
def test_share_returns_and_acts_once_it_has_a_policy(sites, make):
    copy = sites.copy_database("b")
    make(sites)
    before = sites.at("b").share
    sites.restore_database("b", copy)
    share = sites.at("b").share
    assert (share.id, share.identity_id, share.user_id) == (before.id, before.identity_id, before.user_id)
    assert (share.state, share_open(share).gid) == ("active", before.gid)
    assert identity_open(share.identity).public == before.identity.public
    assert not ApiKey.objects.exists()
    assert "attach a policy" in refusal(share)
    with pytest.raises(ApiError, match="lost"):
        received_rules_attach(key_id=share.id, actor="admin")
    attach_policy(share)
    require(sites.at("b").share, "sign")
    sites.reshare("ab", confirming="ab")  # a 2-of-2 key needs b's share for this


def test_share_from_a_backup_needs_the_agreement_again_and_a_policy(sites):
    sites.generate("ab")
    backup = sites.back_up("b")
    sites.install("b")
    copy = sites.copy_database("b")
    user = ApiUser.objects.create(name="b")
    share_id = restore(sites.vertex, Party("b", user, uuid4(), b""), backup).result["key_id"]
    sites.restore_database("b", copy)
    share = KeyShare.objects.get(id=share_id)
    sites.key_ids["b"] = share.identity_id
    assert (share.suspended, share.identity.is_restored) == (KeyShare.RESTORED, True)
    assert decide("let_act", share_id, "admin", acknowledged=True)
    sites.run_tasks()
    assert "attach a policy" in refusal(sites.at("b").share)
    attach_policy(share)
    sites.write_letters()
    sites.reshare("ab", confirming="a")


def test_both_shares_of_an_open_reshare_wait_for_a_policy(sites):
    copy = sites.copy_database("b")
    sites.generate("ab")
    sites.deal("ab")
    sites.restore_database("b", copy)
    shares = KeyShare.objects.order_by("generation")
    assert [share.state for share in shares] == ["retiring", "quarantined"]
    assert all("attach a policy" in refusal(share) for share in shares)


def test_new_share_of_a_known_key_waits_if_its_policy_was_lost(sites):
    sites.generate("ab")
    copy = sites.copy_database("b")
    attach_policy(sites.at("b").share)
    sites.reshare("ab", confirming="ab")
    sites.restore_database("b", copy)
    share = sites.at("b").share
    assert (share.generation, share.state) == (2, "active")
    assert "attach a policy" in refusal(share)


def empty_key_in_backup(sites):
    """Generate a key with a policy at b. Return a copy of b's database in which the key is empty, and has none."""
    copies, new_party = [], sites.new_party

    def with_copy(name):
        party = new_party(name)
        if name == "b":
            policy = Policy.objects.create(name="rules")
            copies.append(sites.copy_database("b"))
            KeyShare.objects.filter(id=party.key_id).update(policy=policy)
        return party

    with patch.object(sites, "new_party", with_copy):
        sites.generate("ab")
    return copies[0]


def test_key_that_was_empty_waits_for_the_policy_that_it_got_later(sites):
    sites.restore_database("b", empty_key_in_backup(sites))
    assert "attach a policy" in refusal(sites.at("b").share)


def test_clean_up_of_an_empty_row_spares_the_identity_of_a_later_share(sites):
    copy = empty_key_in_backup(sites)
    sites.reshare("ab", confirming="ab")
    sites.restore_database("b", copy)
    long_ago = timezone.now() - 2 * clean_up.DISCARDED_FOR
    assert KeyShare.objects.filter(gid=None).update(state="discarded", erased_at=long_ago) == 1
    clean_up.clean_up_task()
    assert keystore().keys.exists(sites.at("b").share.identity.data_key)


def test_console_asks_for_a_policy_and_offers_the_recorded_one(sites):
    sites.become("b")
    policy = Policy.objects.create(name="treasury rules")
    copy = sites.copy_database("b")
    sites.generate("ab")
    KeyShare.objects.filter(id=sites.at("b").key_id).update(name="treasury", policy=policy)
    sites.reshare("ab", confirming="ab")
    sites.restore_database("b", copy)
    share, browser = sites.at("b").share, sites.console("b")
    assert (share.name, share.policy) == ("treasury", policy)
    assert "Attach a policy" in browser.get("/console/").content.decode()
    page = browser.get(f"/console/keys/keyshare/{share.id}/change/", follow=True).content.decode()
    assert "Attach these rules" not in page
    link = page.partition('id="received"')[2].partition('href="')[2].partition('"')[0]
    assert "treasury rules" in browser.get(link).content.decode()


@pytest.mark.parametrize("is_stored", [True, False])
def test_key_that_was_discarded_as_empty_gets_a_share_that_others_count_on(sites, is_stored):
    sites.generate("ac")
    copies = []
    sites.vote(sites.deal("ab", before=lambda parties: copies.append(sites.copy_database("b"))), "ac")
    party, old_gid = sites.at("b"), sites.at("c").share.gid
    sites.load_database("b", copies[0])
    KeyShare.objects.update(state="discarded", erased_at=timezone.now())  # as a plan does when it ends
    if not is_stored:
        keystore().journal.destroy(acceptor_record.name(party.identity, old_gid))
    reconcile()
    assert KeyShare.objects.get().state == ("active" if is_stored else "discarded")


def test_catch_up_adds_the_identity_key_to_a_record_without_one(sites, monkeypatch):
    copy = sites.copy_database("b")
    sites.generate("ab")
    remove_identity_from_record(sites.at("b").share)

    def refuse(*arguments):
        raise KeystoreUnavailable("the disk is full")

    with monkeypatch.context() as patched:
        patched.setattr(keystore().journal, "swap", refuse)
        with pytest.raises(KeystoreUnavailable):
            run_recovery_job(sites)
    run_recovery_job(sites)
    jobs.run_jobs(job for job in jobs.JOBS if job.name == "share-recovery")
    assert not sites.vertex.tasks
    sites.restore_database("b", copy)
    assert identity_open(sites.at("b").share.identity).public == sites.at("b").identity


def test_catch_up_does_not_write_a_record_that_was_erased_meanwhile(sites, monkeypatch):
    sites.generate("ab")
    remove_identity_from_record(sites.at("b").share)
    journal, swap = keystore().journal, keystore().journal.swap

    def erase_first(name, expected, data):
        journal.destroy(name)
        swap(name, expected, data)

    monkeypatch.setattr(journal, "swap", erase_first)
    run_recovery_job(sites)
    assert journal.list("share/") == []


@pytest.mark.parametrize("lacks", ["record", "data key"])
def test_share_without_an_identity_key_is_reported(sites, lacks):
    copy = sites.copy_database("b")
    sites.generate("ab")
    share = sites.at("b").share
    if lacks == "record":
        remove_identity_from_record(share)
    else:
        keystore().keys.destroy(share.identity.data_key)
    sites.restore_database("b", copy)
    assert Event.objects.get(action="share.not_restored").subject == str(share.id)
    assert not KeyShare.objects.exists()


@pytest.mark.parametrize("ending", ["deleted", "replaced"])
def test_erased_share_does_not_return_and_leaves_no_identity_key(sites, ending):
    copy = sites.copy_database("b")
    sites.generate("abc")
    sealed = journal_entry(sites.at("b").share)["identity_key"]["sealed"].encode()
    if ending == "deleted":
        sites.delete_share("b")
    else:
        sites.reshare("ac", confirming="abc")
    sites.restore_database("b", copy)
    assert not KeyShare.objects.exists()
    assert not any(sealed in keystore().journal.read(name) for name in keystore().journal.list(""))


@pytest.mark.parametrize(
    ("has_row", "has_key", "is_newest_first"),
    [(False, True, True), (False, True, False), (False, False, True), (True, False, True)],
)
def test_interrupted_deletion_is_completed(sites, monkeypatch, has_row, has_key, is_newest_first):
    copy = sites.copy_database("b")
    joined(sites)
    copy = sites.copy_database("b") if has_row else copy
    share, journal = sites.at("b").share, keystore().journal
    refs, listed = material_refs(share), journal.list
    record = acceptor_record.read(share.identity.public, share.gid)
    acceptor_record.replace(share.identity.public, share.gid, expected=record, record=record._replace(deleted=True))
    if not has_key:
        keystore().keys.destroy(share.data_key)

    def is_later(name):
        return name.endswith(share.gid.hex()) != is_newest_first

    monkeypatch.setattr(journal, "list", lambda prefix: sorted(listed(prefix), key=is_later))
    sites.restore_database("b", copy)
    assert KeyShare.objects.get().state == "erased"
    assert (journal.list("share/"), refs & set(keystore().keys.list())) == ([], set())


def test_ban_holds_for_a_share_that_returns(sites):
    sites.scheme, copy = "ecdsa", sites.copy_database("b")
    sites.generate("abc")
    cheater = sites.at("c").identity
    bans.ban_parties(sites.at("b").share, [cheater], reason="a failed check")
    sites.restore_database("b", copy)
    assert bans.banned_parties(sites.at("b").share) == (cheater,)
    assert PairState.objects.exclude(banned_at=None).get().peer == cheater
