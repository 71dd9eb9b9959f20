"""Tests of who gets a message, about what, and how often."""

import re
from datetime import timedelta
from unittest.mock import Mock

import pytest
from django.db import connection, transaction
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from audit.models import Decision, Deletion
from audit.services.decisions import DECISION_KINDS
from keys import clock
from keys.models import ApiUser, KeyShare, Message, Operator, Stop
from keys.vertex_identity import ensure_node
from node.health import readiness
from node.notices import events
from node.notices.alarms import Alarms
from node.notices.decisions import waiting_decisions
from node.notices.notice import quoted
from peers.letters.plan_kinds import End
from reshare.models import MovedKey, Reshare
from tests.console import cases
from tests.console.cases import IDS, MAKERS, learn_peers
from tests.decided import abort, confirm, decide
from tests.keys.address_book.messages import BITCOIN_PAYROLL, GENERATOR, PAID, SENDER, fill_book, signing, token_call
from tests.keys.address_book.test_records import held
from tests.keys.notifications.messages.outbox import assert_links_open, browser_of, deliver, person, queued
from tests.keys.policed import decide_waiting_call, passes
from tests.life import vertex
from tests.node.test_gauges import ago, new_key, payment
from tests.peers.plans.scene import scene
from tests.reshare.requests import reshare
from vertex import metrics
from wallets.models import Payment

__all__ = ["held", "scene", "vertex"]
pytestmark = [pytest.mark.long, pytest.mark.django_db(transaction=True)]
STOPPED = "Alarm: this vertex is stopped and won't sign."


def test_only_approvers_who_may_decide_get_one_message_and_one_reminder(held, settings):
    settings.VERTEX_TWO_PERSON = True
    ann = person("ann", "approver")
    for name, group in {"owner": "approver", "gone": "approver", "olga": "operator", "vic": "viewer"}.items():
        person(name, group)
    Operator.objects.filter(username="gone").update(is_active=False)
    ApiUser.objects.update(owner=Operator.objects.get(username="owner"))
    with CaptureQueriesContext(connection) as queries:
        assert not passes(held, **signing(token_call()))
    assert [each for each in queries if "keys_recipient" in each["sql"] or "keys_message" in each["sql"]] == []
    what = f"Approve this call (“{held.title}”)."
    assert (queued(), queued()) == ([("ann", f"A decision is pending: {what}")], [])
    Decision.objects.update(created_at=ago(6 * 24 - 1))
    assert queued() == []
    Decision.objects.update(created_at=(since := ago(6 * 24 + 1)))
    reminder = f"A decision expires on {since + timedelta(days=7):%F at %R} UTC: {what}"
    assert (queued(), queued()) == ([("ann", reminder)], [])
    assert_links_open(ann)
    assert Decision.objects.get().state == "proposed"


def test_reminder_follows_the_deadline_of_a_call_a_plan_or_a_kit(held):
    person("ann", "approver")
    assert not passes(held, **signing(token_call()))
    ends = [ago(-hours) for hours in (1, 2, 3)]
    stated = (
        {"open_until": f"{ends[0]:%F %T} UTC"},
        {"plan": {"until": f"{ends[1]:%FT%TZ}"}},
        {"custodian": {"until": f"{ends[2]:%FT%TZ}"}},
    )
    for end, statement in zip(ends, stated, strict=True):
        Decision.objects.update(created_at=ago(20), statement=statement)
        assert queued() == [("ann", f"A decision expires on {end:%F at %R} UTC: Approve this call.")]


def test_amounts_and_addresses_come_with_their_setting_and_an_ended_decision_sends_nothing(held, settings):
    settings.VERTEX_MESSAGE_DETAILS = True
    fill_book()
    assert not passes(held, **signing(token_call()))
    person("ann", "approver")
    [(_, sentence)] = queued()
    assert PAID in sentence
    decide_waiting_call(False)
    person("ben", "approver")
    assert queued() == []


@pytest.mark.parametrize(("first", "missing"), [("olga", ["ann", "ben"]), ("ann", ["ben", "olga", "otto"])])
def test_proposal_goes_to_the_operators_who_can_give_the_second_answer(settings, first, missing):
    settings.VERTEX_TWO_PERSON = True
    for name, group in {"ann": "approver", "ben": "approver", "olga": "operator", "otto": "operator"}.items():
        person(name, group)
    Stop.objects.create(stopped_by="admin")
    queued()
    assert not decide("start", "vertex", f"operator:{first}")
    assert queued() == [(name, f"A proposal by {first} is pending: Start the vertex.") for name in missing]


def test_unreadable_decision_holds_back_no_alarm_and_is_not_lost(held, monkeypatch):
    person("ann", "approver")
    assert not passes(held, **signing(token_call()))
    Stop.objects.create(stopped_by="admin")
    with monkeypatch.context() as patch:
        patch.setattr(type(DECISION_KINDS["call"]), "question", Mock(side_effect=KeyError))
        assert queued() == [("ann", STOPPED)]
    assert len(queued()) == 1


def test_alarm_is_sent_once_and_again_only_after_it_has_ended(key):
    vic = person("vic", "viewer")
    person("outsider")
    for _ in range(2):
        KeyShare.objects.update(suspended="restored")
        assert (queued(), queued()) == (
            [("vic", f"Alarm: shares are suspended and won't sign until operators decide (key {quoted(key.title)}).")],
            [],
        )
        KeyShare.objects.update(suspended="")
        assert queued() == []
    erased = {"state": "erased", "erased_at": timezone.now(), "sealed_share": None, "data_key": None}
    KeyShare.objects.update(suspended="restored", **erased)
    assert queued() == [], "an erased share waits for no decision"
    Stop.objects.create(stopped_by="admin")
    assert queued() == [("vic", STOPPED)]
    browser_of(person("glass", "emergency"))
    person("later", "viewer")
    assert ([name for name, sentence in queued() if "emergency account" in sentence], queued()) == (
        ["glass", "vic"],
        [],
    )
    assert_links_open(vic)


def test_short_fault_raises_no_alarm_and_a_restart_repeats_none(monkeypatch):
    person("vic", "viewer")
    payment(new_key(), began_at=ago(2))
    monkeypatch.setattr(readiness, "failing", lambda: ["keystore", "relay (too old: upgrade it)"])
    for expected in ([0, 1, 2, 0], [0, 0, 0, 0]):
        alarms, start, found = Alarms(), timezone.now(), []
        for minutes in range(4):
            monkeypatch.setattr(clock, "now", Mock(return_value=start + timedelta(minutes=minutes)))
            found.append(len(queued(alarms)))
        assert found == expected


@pytest.mark.parametrize(
    ("threshold", "vote", "outcomes"),
    [
        (3, confirm, ["is complete."]),
        pytest.param(3, abort, ["was aborted, because “alpha” rejected it, or ran out of time."]),
        pytest.param(2, confirm, []),
    ],
    ids=["complete", "aborted", "a refresh is no reshare"],
)
def test_reshare_reports_its_deletions_its_end_and_its_alarm(vertex, threshold, vote, outcomes):
    ann = person("ann", "approver")
    rows = reshare(vertex, vertex.keygen("abc", 2), [], threshold)
    Deletion.objects.update(ready_at=ago(1))
    texts = [text for _, text in queued()]
    assert [text.partition(" (")[0] for text in texts] == ["A decision is pending: Confirm deletion"] * 3
    assert all("Waiting for 2 of " in text and text.endswith(" to confirm.") for text in texts), texts
    for row in rows[:2]:
        vote(row)
        vertex.run()
        queued()
    assert [each.sentence.partition("” ")[2] for each in Message.objects.filter(kind=Message.Kind.ENDED)] == outcomes
    Reshare.objects.filter(id=rows[0].id).update(alarms=["hung", "two_faces"], conflicts=[[IDS["b"], "A", "B"]])
    learn_peers()
    about = f"key {quoted(Reshare.objects.get(id=rows[0].id).key_title)}, at “beta”"
    assert queued() == [("ann", f"Alarm: a holder has signed contradictory receipts ({about}).")]
    assert_links_open(ann)


def test_move_of_several_keys_has_one_message_for_its_decision_and_one_for_its_end(scene):
    ann = person("ann", "approver")
    plan = scene.waiting("move", "initiator", keys=2)
    [(_, sentence)] = queued()
    about = "(“wallet 1”, “wallet 2”, “c” leaves, “d” joins)"
    assert sentence == f"A decision is pending: Approve this reshare {about}."
    scene.report(plan, "d", "rejected", cause=scene.cause("d", "rejected"))
    scene.step(plan)
    failed = f"A reshare has failed {about}, because the operators of d rejected the request."
    assert (queued(), queued()) == ([("ann", failed)], [])
    assert_links_open(ann)


@pytest.mark.parametrize(
    ("code", "words"), [("late", "in time. Others may have finished the move"), ("went_on", "b has gone on without")]
)
def test_leavers_message_does_not_call_a_move_failed_that_others_may_have_finished(scene, code, words):
    person("ann", "approver")
    plan = scene.waiting("move", "leaving", keys=2)
    MovedKey.objects.filter(pk=plan.keys.get(index=0 if code == "went_on" else 1).moved_id).update(refused="changed")
    queued()
    scene.deliver("b", End(plan.id, plan.turn, scene.cause("b", code)))
    [(_, sentence)] = queued()
    assert sentence.startswith("A reshare has ended without a result at this vertex")
    assert words in sentence


def test_new_approver_is_told_of_a_decision_that_already_waits(held, monkeypatch):
    person("vic", "viewer")
    assert not passes(held, **signing(token_call()))
    assert queued() == []
    person("vic", "approver")
    monkeypatch.setattr(clock, "now", Mock(return_value=timezone.now() + timedelta(minutes=5)))
    assert (len(queued()), queued()) == (1, [])


def test_stop_between_two_readings_of_the_alarms_is_sent():
    person("vic", "viewer")
    assert queued(alarms := Alarms()) == []
    Stop.objects.create(stopped_by="admin")
    assert queued(alarms) == [("vic", STOPPED)]


@pytest.mark.parametrize(("failed", "done", "sent"), [(3, 0, True), (2, 0, False), (3, 60, False)])
def test_failing_signatures_raise_an_alarm(monkeypatch, failed, done, sent):
    person("vic", "viewer")
    assert queued(alarms := Alarms()) == []
    for outcome, number in {"failed": failed, "done": done, "refused": 100}.items():
        metrics.signatures.labels("room", outcome).inc(number)
    for minutes, expected in ((1, []), (3, [("vic", "Alarm: signatures are failing.")] * sent)):
        monkeypatch.setattr(clock, "now", Mock(return_value=timezone.now() + timedelta(minutes=minutes)))
        assert queued(alarms) == expected


def test_source_that_fails_raises_an_alarm_and_holds_back_no_other(monkeypatch):
    person("vic", "viewer")
    monkeypatch.setattr("node.notices.decisions._deletions", Mock(side_effect=KeyError))
    monkeypatch.setitem(events._READERS, "operator.emergency_login", Mock(side_effect=KeyError))
    browser_of(person("glass", "emergency"))
    Stop.objects.create(stopped_by="admin")
    about = [sentence.split()[1:4] for name, sentence in queued() if name == "vic"]
    assert about == [["notifications", "about", "decisions"], ["notifications", "about", "event"], STOPPED.split()[1:4]]
    assert queued() == []


def test_names_keep_their_addresses_only_with_the_setting(settings):
    addresses = (SENDER, SENDER[2:], "0x7E5F…5Bdf", BITCOIN_PAYROLL, "J8Q4btVUtnUrg1ZLmzJT2RSobAeXjzT6txX3XgHJvFBN")
    names = {f"to {each}": "to …" for each in addresses} | {"Ed25519 key 5866ab66": "Ed25519 key …"}
    names |= {each: each for each in ("0043", "Treasury 2", "ECDSA key of 2026-01-31 14:05")}
    assert list(map(quoted, names)) == [f"“{each}”" for each in names.values()]
    settings.VERTEX_MESSAGE_DETAILS = True
    assert list(map(quoted, names)) == [f"“{each}”" for each in names]


def test_each_kind_of_decision_names_its_key_but_no_account_or_amount(operators, vertex):
    texts, key = {}, new_key(public_key=GENERATOR)
    learn_peers()
    ensure_node()
    for kind, ask in MAKERS.items():
        with transaction.atomic():
            ask(KeyShare.objects.get(id=key.id))
            Payment.objects.update(sender=SENDER)  # the key's address
            texts[kind] = " ".join(each.text() for each in waiting_decisions(timezone.now()))
            transaction.set_rollback(True)
    assert [text for text in texts.values() if not text or re.search(r"0x|[0-9a-f]{8}|nonce|ETH", text)] == []
    assert texts["cancel_payment"].endswith(f"Cancel the payment (“{key.title}”).")
    about_no_key = "api_key operator_groups peer peers policy_of_user refresh_schedule remove_passkeys remove_rule"
    unnamed = {kind for kind, text in texts.items() if key.title not in text}
    about_vertex = "accept_unrecoverable automatic_backups keystore_uncopied renewal start"
    assert unnamed == {*f"{about_no_key} {about_vertex} resume_peer resume_receipts token_decimals".split()}


def test_alarm_about_old_shares_names_the_key_and_the_companies(monkeypatch):
    key = cases.new_key()
    learn_peers()
    for name in "bg":
        cases.holding(key, name, "share")
    [notice] = Alarms().notices(timezone.now())
    assert notice.text().endswith("could still sign (key “Hot wallet”, at “beta”, “gamma”).")
    monkeypatch.setattr("node.notices.alarms.companies", Mock(side_effect=KeyError))
    assert notice.text().endswith("could still sign.")


@pytest.mark.parametrize(("deciders", "told"), [([], ["ann", "ben"]), (["ann"], ["ben"]), (["ann", "ben"], [])])
def test_no_mail_is_sent_about_what_its_recipient_or_others_have_decided(smtp, settings, deciders, told):
    settings.VERTEX_TWO_PERSON = True
    for name in ("ann", "ben"):
        person(name, "approver")
    learn_peers()
    MAKERS["resume_peer"](None)
    assert len(queued()) == 2
    for name in deciders:
        decide("resume_peer", "peer:beta", f"operator:{name}")
    deliver()
    assert sorted(Message.objects.values_list("recipient__name", flat=True)) == told
    assert not Message.objects.filter(sent_at=None).exists()


@pytest.mark.parametrize(("proposal", "sent"), [("proposed", 1), ("void", 0)])
def test_mail_about_an_aborted_deletion_is_sent_only_while_its_proposal_is_open(smtp, proposal, sent):
    person("ann", "approver")
    MAKERS["deletion"](cases.new_key())
    assert len(queued()) == 1
    Deletion.objects.update(state="aborted", aborted_at=timezone.now())
    Decision.objects.update(state=proposal)
    deliver()
    assert Message.objects.exclude(sent_at=None).count() == sent


def test_mail_has_this_vertexs_name_for_a_key_and_not_the_initiators(scene):
    key = scene.key(name="only a test")
    KeyShare.objects.update(name="Treasury")
    scene.asked(scene.content("move", "abc", "abd", [key]))
    [notice] = waiting_decisions(timezone.now())
    assert "(“Treasury”, “c” leaves" in notice.text()
