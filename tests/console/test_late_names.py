"""Test of the overview's names for late holders."""

from uuid import uuid4

from console.toolkit.status.trouble import Trouble
from keys.sessions import lateness
from peers.models import PeerParty
from tests.peers.made import new_keys, new_peer


def test_holder_that_was_late_before_its_vertex_was_known_gets_its_name(vertex, settings):
    settings.VERTEX_NAME, party = uuid4().hex, b"d" * 32
    lateness.record_missing(party)
    PeerParty.objects.create(party=party, peer=new_peer("d", new_keys()))
    lateness.record_missing(party)
    assert [(line["name"], line["count"]) for line in Trouble.read().late_lines] == [("d", 2)]
