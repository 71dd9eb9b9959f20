"""Tests of shares whose data key was missing when they had to be erased. They count until operators end them."""

import shutil
from dataclasses import dataclass
from pathlib import Path
from uuid import UUID

import pytest
from django.db import OperationalError
from django.db.models import Q
from django.db.models.functions import Now

from audit.models import Deletion, Event, Holding
from audit.services import events as appending
from keys.erasures.selectors import own_claims
from keys.models import Erasure, KeyShare, Receipt
from keys.receipts.signed import parse
from keys.shares import erasure
from keys.shares.holdings import has_absent_shares
from keystore import KeystoreUnavailable
from keystore.files import FileKeys
from node import jobs
from reshare.engine.step_runner import StepRunner
from reshare.evidence import acceptor_record
from reshare.ledger.decisions import DESTROYED
from reshare.ledger.entries import GenerationEvidence, LedgerEntry
from reshare.ledger.intake import take
from reshare.models import Reshare
from reshare.proofs.rendering import as_lines
from reshare.services.decommission import why_kept
from reshare.services.reconcile import reconcile
from reshare.tasks import recover_task
from tests.console.pages import visible
from tests.decided import abort, confirm_as_policy, decide
from tests.reshare.full_disk import FullDisk
from tests.reshare.history.pages import deletion_url, holders, reshare_url, timeline
from tests.reshare.ledger.observations import survival_at
from tests.reshare.ledger.test_backup_readers import Reader, alarms, apply_rule
from tests.reshare.ledger.test_originals import UNSETTLED, report_at, upgrade

pytestmark = pytest.mark.long


@dataclass
class KeyFile:
    """The file of a share's data key, and a copy outside the keystore."""

    share_id: UUID
    path: Path
    copy: Path

    def put_back(self):
        shutil.copy(self.copy, self.path)


def copy_key(sites, name, share=None):
    share = share or sites.at(name).share
    path = Path(sites.keystores[name]) / "keys" / share.data_key
    return KeyFile(share.id, path, shutil.copy(path, sites.folder / share.data_key))


def take_key(sites, name, share=None):
    file = copy_key(sites, name, share)
    file.path.unlink()
    return file


def deal(sites):
    sites.generate("ab")
    return sites.deal("abc")


def reshare_without_key(sites):
    """Add c to a 2-of-2 key, while the old data key of b is elsewhere."""
    rows = deal(sites)
    file = take_key(sites, "b")
    sites.vote(rows, "ab")
    return rows, file


def key_found(sites, name, kind="DELETED"):
    """Return the check in each of a vertex's own receipts. It is None if the receipt doesn't list it."""
    party = sites.at(name).identity
    signed = Receipt.objects.filter(party=party, kind=kind).values_list("encoded", flat=True)
    return [parse(bytes(encoded)).body.get("checks", {}).get("key_found") for encoded in signed]


def restart(sites, names):
    for name in names:
        sites.become(name)
        reconcile()
    sites.run()


def test_absent_share_counts_everywhere_until_its_operators_state_its_destruction(sites, admin):
    sites.generate("abc")
    rows = sites.deal("abd")
    take_key(sites, "b")
    restart(sites, "b")
    sites.vote(rows, "abc")
    sites.write_letters()
    assert [key_found(sites, name) for name in "abc"] == [[None], [False], [None]]
    assert sites.ledgers("abcd") == ["b share"]
    for name in "abcd":
        party = sites.at(name)
        [generation] = admin.call(f"GET /keys/{party.key_id}/ledger").json()["generations"]
        assert [holding["key_absent"] for holding in generation["holdings"]] == [True]
        states = [each["old_share"] for each in admin.call(f"GET /reshares/{rows[name]}").json()["old_holders"]]
        assert sorted(states) == ["absent", "erased", "erased"]
        report = report_at(sites, name)
        assert (report.verdict, "data key was missing" in " ".join(report.warnings)) == (UNSETTLED, True)
        assert (DESTROYED.candidates().exists(), has_absent_shares()) == (name == "b", name == "b")
        assert (DESTROYED.of_holders().exists(), alarms(sites, name)) == (False, set())

    holding = sites.holding("b", "b", "share")
    assert "missing data key" in DESTROYED.condition_for([holding])
    sites.state_destroyed("b", holding)
    sites.write_letters()
    restart(sites, "abcd")
    assert sites.ledgers("abcd") == []
    report = report_at(sites, "a")
    text = "\n".join(as_lines(report))
    assert (report.is_settled, "missing at its erasure" in text, "restored" in text) == (True, True, False), text


@pytest.mark.parametrize("name", "ab")
def test_pages_do_not_call_an_absent_share_erased(sites, name):
    rows, _ = reshare_without_key(sites)
    party = sites.at("b").identity
    browser = sites.console(name)
    for url in (reshare_url(Reshare.objects.get(id=rows[name])), deletion_url(Deletion.objects.get(party=party))):
        page = browser.get(url)
        assert holders(page)[party][1] == "may still exist"
        assert "b erased its old share" not in timeline(page)
    text = visible(browser.get("/console/audit/deletion/"))
    assert ("its data key was missing" in text, "State the destruction" in text) == (True, name == "b"), text
    log = visible(browser.get("/console/audit/event/"))
    assert ("its old share was missing" in log, "its data key was missing" in log) == (True, name == "b"), log


def fail_once(monkeypatch, owner, name, *, after):
    """Let the first call of a function fail, before or after its effect."""
    original = getattr(owner, name)

    def fail(*arguments, **named):
        monkeypatch.setattr(owner, name, original)
        if after:
            original(*arguments, **named)
        raise KeystoreUnavailable

    monkeypatch.setattr(owner, name, fail)


CRASHES = {
    "before the erasure": (StepRunner, "_erase", False),
    "before the first key is destroyed": (erasure, "material_destroy", False),
    "after the first key is destroyed": (FileKeys, "destroy", True),
    "after the journal's copy is destroyed": (erasure, "material_destroy", True),
    "before the share is marked as erased": (StepRunner, "_verify", True),
}


@pytest.mark.parametrize("restores_database", [False, True])
@pytest.mark.parametrize("is_absent", [False, True])
@pytest.mark.parametrize("crash", CRASHES)
def test_crash_neither_invents_nor_hides_an_absence(sites, monkeypatch, crash, is_absent, restores_database):
    rows = deal(sites)
    copy = sites.copy_database("b")
    file = take_key(sites, "b") if is_absent else copy_key(sites, "b")
    owner, name, after = CRASHES[crash]
    fail_once(monkeypatch, owner, name, after=after)
    confirm_as_policy(Reshare.objects.get(id=rows["b"]))
    with pytest.raises(KeystoreUnavailable):
        apply_rule()
    assert KeyShare.objects.get(id=file.share_id).state == "superseded"
    if restores_database:
        sites.restore_database("b", copy)
    restart(sites, "b")
    assert key_found(sites, "b") == [False if is_absent else None]
    assert sites.ledgers("ab") == (["b share"] if is_absent else [])


@pytest.mark.parametrize("is_absent", [False, True])
def test_restored_database_learns_from_the_journal_whether_the_key_was_absent(sites, is_absent):
    rows = deal(sites)
    copy = sites.copy_database("b")
    file = take_key(sites, "b") if is_absent else copy_key(sites, "b")
    sites.vote(rows, "ab")
    file.put_back()
    sites.restore_database("b", copy)
    sites.run()
    sites.write_letters()
    assert (file.path.exists(), set(key_found(sites, "b"))) == (False, {False if is_absent else None})
    assert sites.ledgers("ab") == (["b share"] if is_absent else [])


def sweep(sites):
    [job] = (job for job in jobs.JOBS if job.name == "share-recovery")
    job.run()
    assert "reshare.recover" in [task for task, _ in sites.vertex.tasks]
    recover_task()


@pytest.mark.parametrize("is_stated", [False, True])
@pytest.mark.parametrize("check", [sweep, lambda sites: reconcile()], ids=["sweep", "start"])
def test_key_that_returns_is_destroyed_and_ends_no_holding(sites, check, is_stated):
    _, file = reshare_without_key(sites)
    if is_stated:
        sites.state_destroyed("b", sites.holding("b", "b", "share"))
    sites.become("b")
    Erasure.objects.update(memory_cleared_at=Now())
    file.put_back()
    check(sites)
    check(sites)
    assert not file.path.exists()
    assert [event.subject for event in Event.objects.filter(action="share.key_returned")] == [str(file.share_id)]
    assert Erasure.objects.get(memory_cleared_at=None).share_id == file.share_id
    sites.write_letters()
    assert sites.ledgers("ab") == ([] if is_stated else ["b share"])


def test_copy_of_a_destroyed_key_is_destroyed_at_the_start_once_its_event_is_written(sites, monkeypatch):
    rows = deal(sites)
    file = copy_key(sites, "b")
    sites.vote(rows, "ab")
    sites.become("b")
    file.put_back()
    with monkeypatch.context() as failing:
        failing.setattr(appending, "append", FullDisk(lambda event: event["action"] == "share.key_returned"))
        with pytest.raises(OperationalError):
            reconcile()
    assert file.path.exists()
    reconcile()
    assert (file.path.exists(), Event.objects.filter(action="share.key_returned").count()) == (False, 1)


def test_rotation_of_the_root_key_is_not_claimed_for_an_absent_share(sites, settings, monkeypatch):
    settings.VERTEX_KEYSTORE_UNCOPIED = False
    monkeypatch.setattr(erasure, "has_snapshot_protection", lambda share, entry: True)
    reshare_without_key(sites)
    for name, state in (("a", "pending"), ("b", "not_covered")):
        sites.become(name)
        assert [claim.facts.snapshots.state for claim in own_claims(Q(state="erased"))] == [state]


def test_start_finds_the_absence_of_a_share_that_only_the_journal_has_given_up(sites):
    sites.generate("ab")
    party = sites.at("b")
    gid, record = bytes(party.share.gid), acceptor_record.read(party.identity, bytes(party.share.gid))
    acceptor_record.replace(party.identity, gid, expected=record, record=record._replace(deleted=True))
    take_key(sites, "b")
    reconcile()
    assert (party.state, party.share.erasure, sites.ledgers("b")) == ("erased", {"key_found": False}, ["b share"])


def test_reader_of_a_backup_cannot_end_an_absent_restored_copy(sites):
    sites.generate("ab")
    reader = Reader(sites)
    sites.restore_share("a", sites.back_up("a"))
    take_key(sites, "a")
    sites.delete_share("a")
    forged = reader.declaration(gid=reader.gid, kind="restored", destroyed_at=2)
    reader.send("a", LedgerEntry(reader.gid, declarations=[forged]))
    assert "a restored" in sites.ledgers("a")


def test_upgrade_lists_an_absent_share_that_an_older_release_has_ended(sites):
    reshare_without_key(sites)
    for name in "ab":
        sites.become(name)
        Holding.objects.update(key_absent=False)
        upgrade(sites, name, "b")
        assert sites.holding(name, "b", "share").key_absent


def test_later_receipt_that_omits_the_absence_ends_nothing(sites):
    _, file = reshare_without_key(sites)
    sites.become("b")
    KeyShare.objects.filter(id=file.share_id).update(erasure={})
    Receipt.objects.filter(kind="DELETED", party=sites.at("b").identity).delete()
    apply_rule()
    party = sites.at("b").identity
    entries = list(GenerationEvidence(sites.key_ids["b"], bytes(Reshare.objects.get().gid)).entries())
    sites.become("a")
    take(entries, actor="admin")
    assert Receipt.objects.filter(kind="DELETED", party=party).count() == 2
    Holding.objects.filter(party=party).update(ended_at=Now())
    restart(sites, "a")
    assert sites.ledgers("a") == ["b share"]
    Holding.objects.all().delete()  # the verifier must find it in the receipts
    assert report_at(sites, "a").verdict == UNSETTLED


def test_loss_of_an_absent_share_spares_its_holders_new_share(sites):
    reshare_without_key(sites)
    before = survival_at(sites, "a")
    assert decide("vertex_lost", sites.holding("a", "b", "share").id, "admin", acknowledged=True)
    assert (survival_at(sites, "a"), report_at(sites, "a").only_lost_shares_stand) == (before, True)


def test_absent_restored_copy_and_its_original_each_need_a_statement(sites):
    sites.generate("ab")
    sites.restore_share("b", sites.back_up("b"))
    sites.write_letters(1)
    rows = sites.deal("abc")
    take_key(sites, "b")
    sites.vote(rows, "ab")
    for kind, left in (("restored", ["b restored", "b share"]), ("share", ["b share"])):
        sites.write_letters()
        assert sites.ledgers("ab") == left
        assert [holding.kind for holding in DESTROYED.candidates()] == [kind]
        sites.state_destroyed("b", sites.holding("b", "b", kind))
    sites.write_letters()
    assert sites.ledgers("ab") == []


@pytest.mark.parametrize("ending", ["aborted", "failed"])
def test_unused_new_share_counts_if_its_key_was_absent(sites, monkeypatch, ending):
    files, prove = [], StepRunner._prove

    def take_new_key():
        files.append(take_key(sites, "b", KeyShare.objects.get(state="quarantined")))

    def lose_key_and_prove(runner, step):
        if sites.owners[runner._snapshot.view.me] == "b":
            take_new_key()
        prove(runner, step)

    if ending == "failed":
        monkeypatch.setattr(StepRunner, "_prove", lose_key_and_prove)
        deal(sites)
        assert key_found(sites, "b", "FAILED") == [False]
    else:
        rows = deal(sites)
        sites.become("b")
        take_new_key()
        sites.vote(rows, "ab", abort)
    [file] = files
    sites.write_letters()
    restart(sites, "ab")
    sites.become("b")
    assert (KeyShare.objects.get(id=file.share_id).state, sites.ledgers("ab")) == ("discarded", ["b parked"])
    assert "May still exist: parked share" in " ".join(as_lines(report_at(sites, "a")))

    sites.become("b")
    file.put_back()
    sweep(sites)
    assert (file.path.exists(), sites.ledgers("ab")) == (False, ["b parked"])
    sites.state_destroyed("b", sites.holding("b", "b", "parked"))
    sites.write_letters()
    restart(sites, "ab")
    assert sites.ledgers("ab") == []


@pytest.mark.parametrize("is_stated", [False, True])
def test_missing_share_that_its_user_deletes_counts_also_after_the_next_reshare(sites, is_stated):
    sites.generate("abc")
    take_key(sites, "c")
    restart(sites, "c")
    sites.delete_share("c")
    party = sites.at("c")
    assert (party.state, sites.ledgers("c")) == ("erased", ["c share"])
    assert "record their destruction first" in why_kept(party.share.identity)
    text = visible(sites.console("c").get("/console/audit/deletion/")).partition("What could still sign?")[2]
    assert ("its data key was missing" in text, "lost with its vertex" in text) == (True, False), text
    for kind in ("vertex_lost", "vertex_found"):
        assert decide(kind, sites.holding("c", "c", "share").id, "admin", acknowledged=True)
    assert sites.ledgers("c") == ["c share"]
    if is_stated:
        sites.state_destroyed("c", sites.holding("c", "c", "share"))
        assert sites.ledgers("c") == []

    sites.write_letters()
    sites.down = {"c"}
    sites.reshare("ab", confirming="ab")
    sites.down = set()
    sites.write_letters()
    assert key_found(sites, "c") == [False]
    assert sites.ledgers("abc") == ([] if is_stated else ["c share"])
    assert report_at(sites, "a").is_settled == is_stated
