"""Tests that the result of a refresh says what the account of its reshare says."""

import pytest

from reshare.erasure_progress import erasures_of
from tests.decided import confirm_as_policy

pytestmark = pytest.mark.long


def result(sites):
    [fields] = erasures_of([str(sites.at("a").key_id)]).values()
    return fields["reshare_state"], fields["old_shares_erased"], fields["awaited"]


def test_refresh_awaits_a_holder_that_has_not_erased(sites):
    sites.generate()
    sites.write_letters()
    rows = sites.deal("abc")
    sites.down = {"c"}
    sites.vote(rows, "ab", confirm_as_policy)
    assert result(sites) == ("complete", False, ["c"])
    sites.down = set()
    sites.run()
    assert result(sites) == ("clean", True, [])


def test_refresh_after_a_theft_does_not_count_restored_copies(sites):
    sites.generate()
    for name in "bc":
        sites.restore_share(name, sites.back_up(name))
    sites.write_letters()
    sites.reshare("abc", confirming="abc")
    assert result(sites) == ("clean", False, ["b", "c"])
