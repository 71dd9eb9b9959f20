"""Tests of the letters by which peers complete each other's ledgers."""

from datetime import timedelta
from types import SimpleNamespace
from unittest.mock import Mock
from uuid import uuid4

import pytest
from django.db.models.functions import Now

from audit.holdings import take_due
from audit.models import Deletion, Holding
from keys.models import ProtocolSession
from keys.receipts import receipts
from keys.shares.identities import identity_open
from peers import ledger, ledger_pacing
from peers.letters.kinds import LedgerEvidence, WhichParties
from peers.models import Peer
from reshare.ledger.entries import accounts_of
from reshare.models import Reshare
from tests.console.cases import holding, new_key
from tests.console.pages import visible
from tests.decided import abort, confirm_as_policy

pytestmark = pytest.mark.long


def pad_receipts(sites):
    """Let b fill both vertices' stores with short receipts, which must not displace the true ones."""
    b, row = identity_open(sites.at("b").share.identity), Reshare.objects.get()
    about = {"kind": "COMPLETED", "subject": row.rid, "gid": row.gid, "k": row.k, "digest": row.digest}
    padding = [receipts.issue(b, **about, body={"number": each}) for each in range(40)]
    for name in "ab":
        sites.become(name)
        receipts.store_all({each: receipts.parse(each) for each in padding})


def test_leaver_erases_when_only_a_vertex_that_it_has_never_met_is_left(sites, monkeypatch):
    monkeypatch.setattr("reshare.ledger.entries.MAX_RECEIPT_BYTES", 7_000)
    sites.generate("abc")
    sites.down = {"c"}
    sites.reshare("ab", confirming="ab")
    pad_receipts(sites)
    sites.reshare("abd", confirming="a")
    assert sites.ledgers("abd") == ["c share"]
    sites.down = {"a", "b"}
    sites.write_letters()
    assert (sites.at("c").state, sites.ledgers("cd"), sites.ledgers("ab")) == ("erased", [], ["c share"])
    sites.down = {"c"}
    sites.write_letters()
    for name in "abc":
        assert sites.ledgers(name) == []
        assert set(Deletion.objects.values_list("state", flat=True)) == {"erased"}
        assert name == "c" or not Holding.objects.exclude(due_at=None).exists(), "no letter is due any more"


def test_joiner_that_has_missed_its_activation_and_its_removal_erases(sites):
    sites.generate("ab")
    rows = sites.deal("abd")
    sites.down = {"d"}
    sites.vote(rows, "a", confirm_as_policy)
    sites.reshare("ab", confirming="ab")
    assert (sites.at("d").state, sites.ledgers("ab")) == ("quarantined", ["d share"])
    sites.down = set()
    sites.write_letters()
    assert (sites.at("d").state, sites.ledgers("abd")) == ("erased", [])


def test_parked_shares_are_a_quorum_until_their_holders_have_destroyed_them(sites):
    sites.generate("abc")
    rows = sites.deal("abd")
    sites.down = {"c"}
    sites.vote(rows, "ab", abort)
    assert sites.ledgers("abcd") == ["a parked", "b parked", "d parked"]
    assert sites.exposure("a").has_old_quorum
    sites.down = {"d"}
    assert "Destroy the unused share" in visible(sites.console("a").get("/console/audit/deletion/"))
    sites.run()  # c joins the abort, which makes it unanimous
    assert (sites.ledgers("abc"), sites.exposure("c").could_sign) == (["d parked"], False)
    sites.down = set()
    sites.write_letters()
    sites.run()  # d asks for proofs before it discards
    sites.write_letters()
    assert (sites.at("d").state, sites.ledgers("abcd")) == ("discarded", [])


def test_letters_reveal_nothing_to_an_outsider_and_no_open_reshare_to_an_older_release(sites, monkeypatch):
    sites.generate("abc")
    sites.back_up("a")
    sites.down = {"c"}
    sites.deal("ab")
    sites.write_letters()
    gid = sites.at("a").share.gid.hex()

    def answers_to(name, **fields):
        sent = []
        received = SimpleNamespace(peer=Peer.objects.get(name=name), answer=sent.append)
        ledger.compare(received, LedgerEvidence(0, {gid: "other"}, **fields))
        return sent

    assert answers_to("d") == [LedgerEvidence(1, {gid: ""})]
    assert answers_to("d", attempts={gid: "other"}) == [LedgerEvidence(1, {gid: ""}, attempts={gid: ""})]
    assert [len(entry.declarations) for entry in answers_to("c")[0].entries] == [1]
    assert [bool(entry.preimage) for entry in answers_to("c", attempts={gid: ""})[0].entries] == [True, False]
    monkeypatch.setattr(ledger, "_A_MINUTE", 0)
    assert answers_to("b") == []


@pytest.mark.parametrize(
    ("is_behind", "has_lost_room", "handled"),
    [(False, False, [True, True, True]), (True, False, [True, False, False]), (True, True, [True, True, True])],
    ids=["workers keep up", "workers are behind", "the peer has lost its room"],
)
def test_comparisons_take_turns_while_workers_are_behind(sites, monkeypatch, is_behind, has_lost_room, handled):
    sites.generate("ab")
    share = sites.at("a").share
    gid = share.gid.hex()
    sites.deal("ab")
    sites.become("a")
    monkeypatch.setattr(ledger_pacing, "BEHIND", 1)
    monkeypatch.setattr(ledger_pacing, "REST_FACTOR", 1e9)
    monkeypatch.setattr(ledger_pacing, "_resting", Mock(return_value=uuid4().hex))
    monkeypatch.setattr(ledger, "answer_question", Mock())
    monkeypatch.setattr(ledger, "send_if_possible", send := Mock())
    ProtocolSession.objects.filter(kind="reshare").update(woken=is_behind, poll_at=None)
    letter = WhichParties(uuid4(), {}, ledger={gid: "other"}, without_room=[gid] * has_lost_room)
    letters = [Mock(peer=Peer.objects.get(name="b")) for _ in range(2)]
    for received in letters:
        ledger.answer(received, letter)
    ledger.ledger_task([(str(share.identity_id), gid)])
    assert [*(received.answer.called for received in letters), send.called] == handled


def test_sweep_rests_while_a_backlog_is_compared(sites, monkeypatch):
    monkeypatch.setattr(ledger, "_MANY", 1)
    monkeypatch.setattr(ledger_pacing, "REST_FACTOR", 1e-9)
    sites.generate("ab")
    sites.back_up("a")

    def swept():
        Holding.objects.update(due_at=Now())
        ledger.sweep()
        return [name for name, _ in sites.vertex.tasks]

    sites.vertex.tasks.clear()
    assert swept() == swept() == ["peers.ledger_backlog"]
    sites.run_tasks()
    assert swept() == ["peers.ledger_backlog"]
    sites.run_tasks()


def test_generation_is_left_to_its_room_while_a_worker_runs_its_new_reshare(sites, monkeypatch):
    sites.generate("ab")
    gid = sites.at("a").share.gid.hex()
    sites.reshare("ab", confirming="ab")
    sites.become("a")
    entries = list(accounts_of(bytes.fromhex(gid))[0].entries(with_open=False))
    cases = {  # the seconds left of the lease, the reshare's age in minutes, and the letter's `attempts`
        "running": (10, 0, {}),
        "worker lost": (-10, 0, {}),
        "old reshare": (10, 11, {}),
        "party outside the room": (10, 0, {gid: "other"}),
    }
    handled = {}
    for name, (lease, age, attempts) in cases.items():
        ProtocolSession.objects.update(finished_at=None, lease_until=Now() + timedelta(seconds=lease))
        Reshare.objects.update(created_at=Now() - timedelta(minutes=age))
        monkeypatch.setattr(ledger, "take_in_worker", take := Mock())
        received = Mock(peer=Peer.objects.get(name="b"))
        ledger.compare(received, LedgerEvidence(0, {gid: "other"}, entries, attempts=attempts))
        Holding.objects.filter(origin=bytes.fromhex(gid)).update(due_at=Now())
        ledger.sweep()
        is_due = Holding.objects.filter(due_at__lte=Now()).exists()
        handled[name] = {"stores": take.called, "answers": received.answer.called, "asks": not is_due}
    assert {name: [step for step, is_done in steps.items() if is_done] for name, steps in handled.items()} == {
        "running": [],
        "worker lost": ["stores", "answers", "asks"],
        "old reshare": ["stores", "answers", "asks"],
        "party outside the room": ["stores", "answers"],
    }


@pytest.mark.django_db
@pytest.mark.parametrize(("quiet", "pause"), [(0, 4), (600, 60), (90 * 86_400, 3_600)])
def test_letters_become_rarer_but_never_end(quiet, pause):
    row = holding(new_key(), "g", "share")
    Holding.objects.update(due_at=row.since - timedelta(hours=1), changed_at=Now() - timedelta(seconds=quiet))
    assert (take_due(10), take_due(10)) == ([(row.key_id, row.gid)], [])
    row.refresh_from_db()
    assert (row.due_at - row.changed_at).total_seconds() - quiet == pytest.approx(pause, abs=3.5)


def test_joiner_learns_in_its_room_of_a_parked_share_from_an_earlier_attempt(sites):
    sites.generate("abc")
    rows = sites.deal("ac")
    sites.down = {"c"}
    sites.vote(rows, "ab", abort)
    sites.reshare("bd", confirming="ab")
    assert sites.ledgers("bd") == ["c parked", "c share"]
