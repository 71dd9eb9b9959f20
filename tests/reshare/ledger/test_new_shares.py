"""Tests of new shares in the ledger: they count from the end of round 1 until their attempt completes."""

import re
from datetime import timedelta

import pytest
from django.db.models import F
from django.urls import reverse
from django.utils import timezone

from audit.holdings import old_quorums
from audit.models import Holding
from mpc.errors import Abort
from node.notices.alarms import Alarms
from reshare.engine.executor import advance
from reshare.ledger.selectors import ledgers_of_keys, to_data
from reshare.models import MovedKey, Reshare
from reshare.protocol.handler import ReshareHandler
from reshare.services.proof_scopes import Scope
from reshare.services.receive_receipts import bundle_of, receive
from reshare.services.write_proof import proof_of, report_about
from tests.console.pages import in_sight
from tests.decided import abort, decide
from tests.reshare.ledger.observations import samples
from tests.reshare.possession.scene import confirm_despite_silence

pytestmark = pytest.mark.long


def answer(sites, name):
    """Return `could_sign`, `old_quorum`, and the state and number of parties of each generation."""
    sites.become(name)
    data = to_data(ledgers_of_keys([sites.key_ids[name]])[0])
    return data["could_sign"], data["old_quorum"], [(each["state"], each["parties"]) for each in data["generations"]]


def report_says_quorum(sites, name):
    sites.become(name)
    return "may still exist to sign" in str(report_about(proof_of(scope_of(sites, name))))


def scope_of(sites, name):
    return Scope("a key", Reshare.objects.all(), MovedKey.objects.none(), (sites.key_ids[name],), None)


def mails():
    """Return the alarms that are due ten minutes from now."""
    alarms, now = Alarms(), timezone.now()
    list(alarms.notices(now))
    due = (each.topic.partition(":")[0] for each in alarms.notices(now + timedelta(minutes=10)) if each.is_due)
    return {each for each in due if each in ("hung", "old_quorum")}


def pass_deadline(sites, names):
    for name in names:
        sites.become(name)
        Reshare.objects.update(began_at=F("began_at") - timedelta(days=30))
        row = Reshare.objects.get()
        advance(bytes(row.identity.public), bytes(row.gid))


def test_waiting_shares_could_sign_but_raise_no_alarm(sites):
    sites.generate("abc")
    rows = sites.deal("abd")
    for name in "abcd":
        assert answer(sites, name) == (True, False, [("waiting", 3)]), name
        assert report_says_quorum(sites, name)
        assert (Reshare.objects.get().alarms, old_quorums(), mails()) == ([], [], set())
        assert not Holding.objects.exclude(due_at=None).exists(), "peers have nothing to compare yet"
    shown = sites.console("a").get(reverse("admin:audit_deletion_changelist"))
    page = shown.content.decode()
    assert "a thief with any 2 of them could" in page
    assert re.search("Old share of .* What could still sign", in_sight(shown))
    assert ("thief" in in_sight(shown), re.findall("vx-note vx-(?:warn|bad)", page)) == (False, [])
    assert "Only the current shares" not in page
    assert sum(value for labels, value in samples("vertex_holdings").items() if "waiting" in str(labels)) == 3
    sites.vote(rows, "abc")
    assert [answer(sites, name) for name in "abcd"] == [(False, False, [])] * 4


def test_shares_of_a_split_vote_raise_the_alarm_once_it_hangs_and_until_it_is_committed(sites):
    sites.generate("abc")
    sites.down = {"c"}
    rows = sites.deal("bd")
    sites.vote(rows, "a")
    sites.vote(rows, "b", abort)
    assert [answer(sites, name) for name in "abd"] == [(True, False, [("waiting", 2)])] * 3
    pass_deadline(sites, "abd")
    for name in "abd":
        assert answer(sites, name) == (True, True, [("parked", 2)])
        assert (Reshare.objects.get().state, mails()) == ("voting", {"hung", "old_quorum"})


def test_party_that_fails_after_its_deal_counts_the_shares_of_the_others(sites, monkeypatch):
    sites.generate("abc")
    finish = ReshareHandler.finish

    def fail_at_c(handler, session, lease, result):
        if session.reshare.role == "departing":
            sites.down = {"c"}
            raise Abort("c fails before it has stored the digest")
        finish(handler, session, lease, result)

    with monkeypatch.context() as failing:
        failing.setattr(ReshareHandler, "finish", fail_at_c)
        failing.setattr(ReshareHandler, "receive_statement", lambda *_: False)
        rows = sites.deal("abd")
    assert answer(sites, "c") == (True, False, [("waiting", 3)])
    assert (Reshare.objects.get().digest, report_says_quorum(sites, "c")) == (None, True)
    sites.vote(rows, "ab")
    sites.down = set()
    sites.run()
    sites.write_letters()
    assert [answer(sites, name) for name in "abcd"] == [(False, False, [])] * 4


def test_loss_of_a_waiting_share_outlasts_the_completion(sites):
    sites.generate("abc")
    rows = sites.deal("abd")
    sites.down = {"d"}
    assert decide("vertex_lost", sites.holding("a", "d", "parked").id, "admin", acknowledged=True)
    confirm_despite_silence(sites, rows, "abc")
    sites.become("a")
    survives = to_data(ledgers_of_keys([sites.key_ids["a"]])[0])["survives"]
    assert (survives["recorded_lost"], survives["by_shares"]) == (1, 0)


def test_attempt_without_a_description_ends_only_with_the_failure_of_each_new_party(sites, monkeypatch):
    def fail(handler, session, lease, result):
        raise Abort("the party fails before it has stored the digest")

    def stay_silent(handler, session):
        return handle_failure(handler, session) and session.reshare.role != "joining"

    sites.generate("abc")
    handle_failure = ReshareHandler.handle_failure
    with monkeypatch.context() as failing:
        failing.setattr(ReshareHandler, "finish", fail)
        failing.setattr(ReshareHandler, "handle_failure", stay_silent)
        rows = sites.deal("abd")
    sites.down = {"d"}
    sites.reshare("abc", confirming="abc")
    assert (sites.ledgers("a"), Reshare.objects.get(id=rows["a"]).ended_at) == (["d parked"], None)
    sites.become("d")
    row = Reshare.objects.get()
    advance(bytes(row.identity.public), bytes(row.gid))
    bundle = bundle_of(row.rid)
    sites.become("a")
    receive(rid=row.rid, bundle=bundle, actor="admin")
    advance(sites.at("a").identity, bytes(row.gid))
    assert (sites.ledgers("a"), Reshare.objects.get(id=rows["a"]).ended_at is None) == ([], False)
