"""Tests of the overview's warning about shares that a restored database has lost."""

from datetime import timedelta

import pytest

from console.pages import overview
from keys.models import KeyShare, PairState, PartyIdentity
from keystore import keystore
from reshare.services import reconcile
from tests.audit.console import client_of
from tests.life import Vertex
from tests.reshare.attempts import old_quorum, old_share


def test_overview_names_a_lost_key_unless_the_vertex_has_another_share_of_it(
    vertex: Vertex, operators: None, monkeypatch: pytest.MonkeyPatch
) -> None:
    old_quorum()
    public_key = bytes(old_share("a").public_key).hex()
    for name in "abc":
        assert overview.lost_keys() == []
        share = old_share(name)
        keystore().keys.destroy(share.identity.data_key)
        PairState.objects.filter(share=share).delete()
        KeyShare.objects.filter(id=share.id).delete()
        PartyIdentity.objects.filter(id=share.identity_id).delete()
        reconcile._restore_rows()
    page = client_of("operator").get("/console/").content.decode()
    assert "has lost its share of 1 key " in page
    assert public_key in page
    monkeypatch.setattr(overview, "SHOWN_FOR", timedelta(0))
    assert overview.lost_keys() == []
