"""Tests of the cards that a vertex keeps for auditors after operators have replaced or removed them."""

from importlib import import_module
from types import SimpleNamespace

import pytest
from django.apps import apps
from django.db import connection
from django.urls import reverse

from peers.cards import read_card
from peers.models import FormerCard, Peer
from peers.services.accepting import peer_accept
from peers.services.removing import peer_remove
from tests.audit.console import client_of, operators
from tests.peers.made import new_keys, new_own_card

__all__ = ["operators"]
OLD, NEW, GONE = (read_card(new_keys().card(name)) for name in "bbc")
FORMER = [("b", OLD.text, OLD.digits, NEW.digits), ("c", GONE.text, GONE.digits, None)]


@pytest.fixture(autouse=True)
def _history(db, settings):
    settings.VERTEX_TWO_PERSON = False
    new_own_card()
    peer_accept(name="c", card=GONE.text, actor="admin")
    peer_accept(name="b", card=OLD.text, actor="admin")
    peer_accept(name="b", card=NEW.text, replace=True, actor="admin")
    peer_remove(name="c", actor="admin")


def listed(caller):
    cards = caller.call("GET /peers").json()["former_cards"]
    return [(each["name"], each["card"], each["digits"], each["replaced_by"]) for each in cards]


def test_former_cards_are_listed_until_they_are_accepted_again(alice):
    assert listed(alice) == FORMER
    peer_accept(name="b", card=OLD.text, replace=True, actor="admin")
    assert listed(alice) == [("b", NEW.text, NEW.digits, OLD.digits), FORMER[1]]


def test_migration_finds_the_former_cards_of_earlier_releases_in_the_event_log(alice):
    FormerCard.objects.all().delete()
    migration = import_module("peers.migrations.0010_former_cards")
    migration.copy_from_event_log(apps, SimpleNamespace(connection=connection))
    assert listed(alice) == FORMER


def test_console_shows_former_cards_with_the_peers_and_on_their_pages(operators):
    viewer = client_of("viewer")
    pages = reverse("admin:peers_peer_changelist"), reverse("admin:peers_peer_change", args=[Peer.objects.get().pk])
    shown = [[f'data-copy="{card.text}"' in viewer.get(page).text for card in (OLD, GONE)] for page in pages]
    assert shown == [[True, True], [True, False]]
