"""After STORED, a missing pair state is repairable: it holds a vote until it is waived, but never an erasure."""

from datetime import timedelta

import pytest

from keys.models import PairState
from keystore import keystore
from tests.decided import decide
from tests.reshare.history.pages import deletion_url, situation
from tests.reshare.ledger.checkpoints import pending_reshare
from tests.reshare.possession.scene import age, deletion_at, old_states, row_at, statuses

pytestmark = pytest.mark.check


def lose_pair_state(sites, rows, name):
    share = row_at(sites, rows, name).new_share
    keystore().keys.destroy(PairState.objects.filter(share=share).first().data_key)
    age(sites)


def new_states(sites, rows):
    return [row_at(sites, rows, name).new_share.state for name in "ad"]


@pytest.mark.parametrize("loser", "ad")
def test_missing_pair_state_holds_the_vote_until_it_is_waived(sites, loser):
    sites.scheme = "ecdsa"
    rows = pending_reshare(sites, "ab", "ad")
    lose_pair_state(sites, rows, loser)
    sites.vote(rows, "a")
    assert (statuses(sites, rows, "a")[loser], old_states(sites, rows, "ab")) == (
        "pair_state_missing",
        ["retiring"] * 2,
    )
    page = sites.console("a").get(deletion_url(deletion_at(sites, rows, "a")))
    assert "is intact, but lacks a pair state" in situation(page)
    sites.run()
    age(sites, timedelta(hours=1))
    room = list(sites.vertex.relay.rooms.values())[-1]
    posted = len(room.slots)
    sites.run()
    assert (row_at(sites, rows, "a").alarms, len(room.slots)) == (["pair_state_missing"], posted)
    assert decide("waive", row_at(sites, rows, "a").id, "admin", acknowledged=True)
    sites.run()
    assert new_states(sites, rows) == ["active"] * 2


def test_missing_pair_state_holds_no_erasure(sites):
    sites.scheme = "ecdsa"
    sites.generate("abc")
    sites.down.add("c")
    rows = sites.deal("ad")
    sites.vote(rows, "b")
    sites.down.add("b")
    sites.vote(rows, "a")
    assert old_states(sites, rows, "ab") == ["erased", "retiring"]
    lose_pair_state(sites, rows, "d")
    sites.down.remove("b")
    sites.run()
    assert new_states(sites, rows) == ["active"] * 2
