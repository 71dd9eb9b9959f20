"""An ECDSA share that becomes active without a pair state signs again after the steps that its page names."""

import pytest

from console.pages.decisions import decision_url
from tests.console.pages import visible
from tests.decided import decide
from tests.reshare.console import submit_decision
from tests.reshare.ledger.checkpoints import pending_reshare
from tests.reshare.possession.matrix import damaged_pair_state, missing_pair_state, signs, stored_shares
from tests.reshare.possession.scene import age, row_at
from tests.reshare.requests import refresh_request, request_fields

pytestmark = pytest.mark.check


def key_page(sites, name):
    return sites.console(name).get(f"/console/keys/keyshare/{sites.at(name).key_id}/change/")


def can_sign(sites):
    share = sites.at("a").share
    return signs(stored_shares(sites)[bytes(share.gid)], bytes(share.public_key))


@pytest.mark.parametrize(("lose", "loser"), [(missing_pair_state, "a"), (damaged_pair_state, "d")])
def test_lost_pair_state_is_repaired_without_a_restart(sites, lose, loser):
    sites.scheme = "ecdsa"
    rows = pending_reshare(sites, "ab", "ad")
    lose(None, row_at(sites, rows, loser).new_share)
    age(sites)
    sites.vote(rows, "b")
    sites.become("b")
    assert decide("waive", rows["b"], "admin", acknowledged=True)
    sites.run()
    assert ([sites.at(name).state for name in "ad"], can_sign(sites)) == (["active"] * 2, False)

    page, lifting = key_page(sites, loser), decision_url("lift_bans", str(sites.at(loser).key_id))
    assert ("Lift the ban, then refresh the shares" in visible(page), lifting in page.text) == (True, True)
    submit_decision(sites.console(loser), lifting)
    assert "Refresh the shares" in visible(key_page(sites, loser))
    room = sites.vertex.room(2)
    for name in "ad":
        refresh_request(**request_fields(sites.vertex, sites.at(name), room))
    sites.run()
    assert (sites.at(loser).share.generation > 2, can_sign(sites)) == (True, True)
    assert "can't sign together with" not in visible(key_page(sites, loser))
