"""Tests of the facts about memory and snapshots, at an erased share's own vertex and at its peers."""

import json
import re
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from uuid import uuid4

import msgspec
import pytest
from django.db.models.functions import Now
from django.utils import timezone
from msgspec.structs import replace
from vertex_client.answers import KeyLedger, OldHolder
from vertex_client.decoding import read

from audit.models import Deletion
from keys.erasures.facts import Claim, ErasureFacts, Fact
from keys.erasures.selectors import claims_about
from keys.models import Erasure, ErasureClaim
from mpc.identity import decode_keygen_id
from peers import erasures
from peers.letters.kinds import WhichParties
from peers.models import Peer, QueuedClaim
from peers.parties.exchange import answer_question
from reshare.ledger import selectors
from reshare.ledger.entries import GenerationEvidence
from reshare.models import Reshare
from reshare.proofs.rendering import as_lines
from reshare.selectors import reshare_detail
from reshare.services.decommission import decommission
from reshare.services.write_proof import report_about
from tests.decided import abort
from tests.reshare.history.pages import deletion_url, element, reshare_url, timeline
from tests.reshare.ledger.claims import announce
from tests.reshare.ledger.observations import proof_at

THEN, SHOWN = datetime(2040, 1, 2, 3, 4, 5, tzinfo=UTC), "2040-01-02 03:04:05"


@pytest.fixture
def sites(sites, settings):
    """Vertices that send their claims at once, and declare nothing about copies of their keystores."""
    settings.VERTEX_REPLACE_WORKERS_EVERY, settings.VERTEX_KEYSTORE_UNCOPIED = 0, False
    return sites


def ledger_at(sites, name):
    [ledger] = selectors.ledgers_of([sites.at(name).share])
    return read(KeyLedger)(msgspec.to_builtins(selectors.to_data(ledger) | selectors.erasures_of(ledger)))


def listed(sites, name):
    return sorted(
        (sites.owners[decode_keygen_id(each.keygen_id)], each.is_claim, each.memory.state, each.snapshots.state)
        for each in ledger_at(sites, name).erasures
    )


def reported(proof):
    table = "\n".join(as_lines(report_about(proof))).partition("memory and snapshots\n")[2]
    return {cells[0]: cells[2:] for cells in (re.split(" {2,}", row.strip()) for row in table.splitlines()[2:])}


@pytest.mark.long
def test_decommissioned_leaver_tells_a_joiner_that_was_down(sites):
    sites.generate()
    sites.reshare("abd", confirming="abc")
    assert decommission(key_id=sites.at("c").key_id, actor="admin", abandon=True)
    Erasure.objects.update(has_snapshot_protection=True)
    page = sites.visitor("c").get(reshare_url(Reshare.objects.get()))
    assert element(page, 'id="pending"', "p").startswith("The share may still be in memory. Old disk snapshots")
    assert ('data-refresh="30"' in page.text, page.text.count("no statement received")) == (True, 2)
    gid, sites.down = sites.at("c").share.gid, {"d"}
    before = report_about(proof_at(sites, "d")), GenerationEvidence(sites.key_ids["d"], gid).digest
    assert (announce(sites, "c"), announce(sites, "c")) == (3, 1)
    Erasure.objects.update(memory_cleared_at=THEN, is_only_reported=True)
    announce(sites, "c")
    Erasure.objects.update(root_key_rotated_at=THEN)
    assert listed(sites, "a") == [("a", False, "pending", "not_covered"), ("c", True, "reported", "pending")]
    sites.down = set()
    assert (announce(sites, "c"), announce(sites, "c")) == (3, 0)
    assert timeline(sites.visitor("c").get(reshare_url(Reshare.objects.get())))[-2:] == [
        "c cleared its old share from memory, only reported",
        "c made its old share unreadable in earlier disk snapshots",
    ]
    assert listed(sites, "d") == [("c", True, "reported", "done")]
    holders = map(read(OldHolder), msgspec.to_builtins(reshare_detail(Reshare.objects.get())["old_holders"]))
    assert [holder.erasure.snapshots.time for holder in holders if holder.erasure] == [THEN]
    for url in (reshare_url(Reshare.objects.get()), deletion_url(Deletion.objects.first())):
        assert f"disk snapshots: {SHOWN}. This is the holder" in sites.visitor("d").get(url).text
    assert GenerationEvidence(sites.key_ids["d"], gid).digest == before[1]
    assert report_about(proof_at(sites, "d")).verdict == before[0].verdict

    proof = proof_at(sites, "a")
    assert reported(proof) == {
        "a": ["[not yet]", "[not guaranteed]", "[the writer's own record]"],
        "b": ["unknown", "unknown", "no statement received"],
        "c": [f"[{SHOWN}, only reported]", f"[{SHOWN}]", "the holder's claim, signed by its vertex"],
    }
    changed = proof.replace('"reported"', '"done"')
    assert (reported(changed)["c"][-1], report_about(changed).is_final) == ("no statement received", True)

    for name in "ab":
        sites.become(name)
        Erasure.objects.update(memory_cleared_at=THEN)
        announce(sites, name)
    assert "data-refresh" not in sites.visitor("d").get(reshare_url(Reshare.objects.get())).text


@pytest.mark.long
def test_only_a_newer_claim_by_the_shares_own_vertex_is_stored(sites):
    sites.generate()
    c, now = sites.at("c"), timezone.now()
    gid = c.share.gid
    first = Claim(gid.hex(), c.identity.hex(), ErasureFacts(Fact("pending")), now)
    second = replace(first, facts=ErasureFacts(Fact("done", THEN)), at=now + timedelta(seconds=1))
    key, other = sites.cards["c"].identity, sites.cards["b"].identity
    sites.become("a")

    def deferred(sender, *claims):
        answers = []
        received = SimpleNamespace(peer=Peer.objects.get(name=sender), sent=now.timestamp(), answer=answers.append)
        erasures.receive(received, WhichParties(uuid4(), {}, erasures=list(claims)))
        return len(answers[0].deferred)

    refused = {
        "unsigned": ("c", second),
        "another vertex's signature": ("c", second.signed(other)),
        "another vertex's share": ("b", second.signed(other)),
        "changed": ("c", replace(first.signed(key), facts=second.facts)),
        "unknown generation": ("c", replace(second, gid="0" * 64).signed(key)),
        "unknown party": ("c", replace(second, party="0" * 64).signed(key)),
        "from the future": ("c", replace(second, at=now + timedelta(days=1)).signed(key)),
    }
    for name, case in refused.items():
        assert (deferred(*case), ErasureClaim.objects.count()) == (1, 0), name
    for claims, kept in (([first], first), ([second, first], second), ([first], second)):
        assert deferred("c", *(claim.signed(key) for claim in claims)) == 0
        assert [claim.facts for claim in claims_about([gid])] == [kept.facts]


@pytest.mark.long
def test_change_during_a_slow_letter_reaches_every_peer(sites, monkeypatch):
    sites.generate()
    sites.delete_share("a")
    send = erasures.send_if_possible

    def send_while_another_worker_queues_a_change(*letter):
        monkeypatch.setattr(erasures, "send_if_possible", send)
        Erasure.objects.update(memory_cleared_at=THEN, is_only_reported=False)
        erasures._queue_changes({peer.name: peer for peer in Peer.objects.all()})
        send(*letter)

    monkeypatch.setattr(erasures, "send_if_possible", send_while_another_worker_queues_a_change)
    announce(sites, "a")
    announce(sites, "a")
    assert [listed(sites, name) for name in "bc"] == [[("a", True, "done", "not_covered")]] * 2


def test_discarded_and_deleted_shares_are_listed_and_share_a_letter(sites, monkeypatch):
    sites.generate("ab")
    sites.vote(sites.deal("ab"), "ab", abort)
    sites.delete_share("a")
    assert listed(sites, "a") == [("a", False, "pending", "not_covered")] * 2
    assert announce(sites, "a") == 1, "peers outside the key get nothing"
    assert listed(sites, "b").count(("a", True, "pending", "not_covered")) == 2
    assert not ledger_at(sites, "a").erasures_truncated
    monkeypatch.setattr(selectors, "MAX_GENERATIONS", 1)
    assert (len(listed(sites, "a")), ledger_at(sites, "a").erasures_truncated) == (1, True)


@pytest.mark.long
def test_retries_end_for_an_older_release_and_for_a_peer_that_stays_silent(sites, monkeypatch):
    sites.generate()
    sites.delete_share("a")
    assert [row[0] for row in reported(proof_at(sites, "a")).values()] == ["[not yet]"]
    sites.down = {"c"}
    monkeypatch.setattr(erasures, "receive", answer_question)  # as in 0.4.0
    assert (announce(sites, "a"), announce(sites, "a")) == (2, 1)
    QueuedClaim.objects.update(created_at=Now() - erasures.GIVE_UP_AFTER)
    assert (announce(sites, "a"), QueuedClaim.objects.count()) == (0, 0)


@pytest.mark.long
def test_claim_of_an_absent_leaver_is_retried_until_the_joiner_has_its_receipts(sites):
    sites.generate()
    sites.down = {"c"}
    sites.reshare("abd", confirming="ab")
    sites.down = {"d"}
    sites.write_letters()
    sites.down = set()
    assert (announce(sites, "c"), listed(sites, "d"), sites.ledgers("d")) == (3, [], ["c share"])
    sites.write_letters()
    assert (announce(sites, "c"), listed(sites, "d")) == (1, [("c", True, "pending", "not_covered")])


@pytest.mark.parametrize(
    ("state", "time"),
    [
        ("done", None),
        ("pending", THEN.isoformat()),
        ("done", SHOWN),
        ("done", "0001-01-01T00:00:00+05:00"),
        ("x", None),
    ],
)
def test_malformed_fact_is_rejected(state, time):
    with pytest.raises(msgspec.ValidationError):
        msgspec.json.decode(json.dumps({"state": state, "time": time}), type=Fact)
