"""Tests of the record that an old holder is lost, at a vertex that has a new share but no old one."""

import pytest

from mpc.identity import encode_keygen_id
from reshare.ledger.decisions import HOLDER
from reshare.possession.old_quorum import old_quorum_now
from tests.decided import abort, decide
from tests.reshare.ledger.checkpoints import pending_reshare
from tests.reshare.possession.scene import row_at

pytestmark = pytest.mark.check


def holder(sites, name):
    return HOLDER + encode_keygen_id(next(party for party, owner in sites.owners.items() if owner == name))


def record(sites, kind, name, *, at):
    for each in at:
        sites.become(each)
        assert decide(kind, holder(sites, name), "admin", acknowledged=True)
    sites.run()


def strand(sites, scheme="ed25519"):
    """Reshare 2 of a, b to 2 of a, d. Then b dies, which both record."""
    sites.scheme = scheme
    rows = pending_reshare(sites, "ab", "ad")
    sites.down.add("b")
    record(sites, "vertex_lost", "b", at="ad")
    return rows


def test_lost_leaver_becomes_a_lost_old_share_at_the_joiner(sites):
    rows = strand(sites)
    sites.vote(rows, "a")
    assert sites.ledgers("ad") == ["b share"]
    for name in "ad":
        left = sites.holding(name, "b", "share")
        assert (left.is_old, left.lost_at is None, row_at(sites, rows, name).lost_at is None) == (True, False, False)


def test_joiner_forgets_the_old_quorum_with_its_discarded_share(sites):
    rows = pending_reshare(sites, "abc", "ad")
    record(sites, "vertex_lost", "c", at="d")
    sites.vote(rows, "abc", abort)
    assert row_at(sites, rows, "d").new_share.state == "discarded"
    assert [row.kind for row in sites.exposure("d").holdings if row.kind != "parked"] == []


def test_holder_that_has_erased_records_only_unerased_shares(sites):
    rows = pending_reshare(sites, "abc", "ad")
    sites.down.add("c")
    sites.vote(rows, "b")
    sites.down.add("b")
    sites.vote(rows, "a")
    row = row_at(sites, rows, "a")
    assert (row.old_share.state, row.new_share.state) == ("erased", "quarantined")
    record(sites, "vertex_lost", "c", at="ad")
    assert [old_quorum_now(row_at(sites, rows, name)).is_short for name in "ad"] == [True, True]
    sites.become("d")
    assert decide("vertex_lost", holder(sites, "a"), "admin", acknowledged=True)
    assert [sites.owners[bytes(row.party)] for row in sites.exposure("d").holdings if row.kind == "share"] == ["c"]
