"""Tests of a renewal's steps at one vertex. `tests/reshare/simulator/test_renewals.py` has its moves."""

from datetime import timedelta

import pytest
from django.db import transaction
from django.db.models import F
from django.test import Client

from audit import services as audit
from audit.models import Event
from audit.services import OperatorAnswer
from keys import identity_switch, vertex_identity
from keys.accounts.operators import OperatorEntry, operator_ensure
from keys.models import Inbox, Node, Renewal
from keys.sessions import inboxes
from keystore import keystore
from peers import own_keys
from peers.cards import own_card
from peers.letters.letterboxes import store_letterboxes
from peers.letters.sending import channel_to
from peers.models import FormerCard, Peer
from peers.renewal import orders
from peers.renewal.progress import progress
from peers.renewal.switching import prepare_and_switch
from tests.audit.console import PASSWORD, client_of
from tests.life import RELAY, Killed
from tests.peers.made import new_peer
from vertex.errors import ApiError

PAGE = "/console/renewal/"


@pytest.fixture
def prepared(vertex, settings):
    """The progress once a vertex with the peer `beta` has prepared a card."""
    settings.VERTEX_TWO_PERSON = False
    own_keys.ensure_card()
    new_peer("beta")
    store_letterboxes()
    orders.renewal_prepare(actor="admin")
    prepare_and_switch()
    return progress()


def person(name, group):
    operator_ensure(entry=OperatorEntry(username=name, password=PASSWORD, groups=[group]), actor="system")
    return name


def switch():
    orders.renewal_switch(actor="admin", was_stolen=False)
    prepare_and_switch()


def test_nothing_uses_a_prepared_card_until_two_operators_approve(prepared, settings):
    settings.VERTEX_TWO_PERSON, old = True, own_card()
    person("ann", "approver")
    assert orders.renewal_switch(actor="operator:ann", was_stolen=True).state == "proposed"
    prepare_and_switch()
    assert (progress().state, own_card(), vertex_identity.public_pem()) == ("prepared", old, old.identity_key)


def test_the_switch_destroys_the_old_key_and_keeps_its_card_for_auditors(prepared):
    old, data_key = own_card(), Node.objects.get().data_key
    switch()
    assert (own_card().text, vertex_identity.public_pem()) == (prepared.card, prepared.public_key)
    assert not keystore().keys.exists(data_key)
    assert list(FormerCard.objects.values_list("card", "replaced_by")) == [(old.text, prepared.digits)]
    assert (progress().state, progress().peers) == ("moving", ["beta"])


def test_a_repeated_request_keeps_the_card(prepared):
    orders.renewal_prepare(actor="admin")
    prepare_and_switch()
    assert (progress().card, Event.objects.filter(action="renewal.prepared").count()) == (prepared.card, 1)


@pytest.mark.parametrize("event", ["secret.changed", "keystore.rotated", "operator.disabled", None])
def test_a_card_from_before_somebody_lost_access_is_never_used(prepared, event):
    asked, data_key = orders.switch_request(actor="admin", was_stolen=False), Renewal.objects.get().data_key
    if event is None:
        Renewal.objects.update(prepared_at=F("prepared_at") - timedelta(days=8))
    else:
        with transaction.atomic():
            audit.record(action=event, actor="system", subject="a", data={})
    with pytest.raises(ApiError, match="prepare another"):
        switch()
    assert progress().state == "none"

    orders.renewal_prepare(actor="admin")
    prepare_and_switch()
    assert (progress().state, progress().card == prepared.card) == ("prepared", False)
    assert not keystore().keys.exists(data_key)
    answer = OperatorAnswer("admin", statement_hash=bytes(asked.statement_hash), acknowledged=True)
    with pytest.raises(ApiError, match="facts have changed"):
        audit.decide(kind=asked.kind, subject=asked.subject, answer=answer, arguments=asked.arguments)


def test_the_vertex_never_switches_to_a_key_that_it_cannot_read(prepared):
    old = own_card()
    keystore().keys.destroy(Renewal.objects.get().data_key)
    switch()
    assert (own_card(), progress().state) == (old, "prepared")
    assert progress().card != prepared.card


@pytest.mark.parametrize("step", ["keys.identity_switch._store_last_switch", "keys.vertex_identity.sign_audit_head"])
def test_a_worker_that_starts_completes_an_interrupted_switch(prepared, monkeypatch, step):
    def die():
        raise Killed

    data_key = Node.objects.get().data_key
    with monkeypatch.context() as patch:
        patch.setattr(step, die)
        with pytest.raises(Killed):
            switch()
    identity_switch.complete_switch()
    assert (own_card().text, keystore().keys.exists(data_key)) == (prepared.card, False)
    assert Event.objects.filter(action="node.renewed").count() == 1


def test_another_worker_stops_using_the_old_keys_with_its_next_letter(prepared, monkeypatch):
    old = own_keys.own_keys()
    switch()
    own_keys._keys_in.cache_clear()
    with monkeypatch.context() as patch:
        patch.setattr(vertex_identity, "private_key", lambda: old.identity)
        own_keys.own_keys()
    peer = Peer.objects.get()
    assert vertex_identity.pem_of(channel_to(peer).own.identity) == prepared.public_key
    assert channel_to(peer).inbound == peer.letterbox


def test_letters_move_to_an_inbox_that_a_copy_of_the_database_lacks(prepared):
    inboxes.forget_inboxes()
    known = inboxes.inboxes_at(RELAY)
    switch()
    assert inboxes.are_inboxes_exposed()
    inboxes.separate_inboxes()
    first, *others = inboxes.inboxes_at(RELAY)
    Inbox.objects.update(secret=None)
    inboxes.forget_inboxes()
    assert (first in known, others, inboxes.are_inboxes_exposed()) == (False, known, False)


def test_the_page_leads_through_the_switch_and_the_overview_names_who_is_missing(prepared):
    browser = client_of(person("ann", "approver"))
    assert prepared.card in browser.get(PAGE).text
    assert "Choose whether" in browser.post(PAGE, {"step": "switch"}, follow=True).text
    decision = browser.post(PAGE, {"step": "switch", "was_stolen": "yes"}, follow=True).text
    assert "sign with beta until they accept" in decision
    switch()
    for page in (PAGE, "/console/"):
        assert "Waiting for beta to accept the new card" in browser.get(page).text


def test_a_viewer_takes_no_step(prepared):
    browser = client_of(person("val", "viewer"))
    assert browser.get(PAGE).status_code == 200
    assert browser.post(PAGE, {"step": "prepare"}).status_code == 403
    assert Client().get(PAGE).status_code == 302
