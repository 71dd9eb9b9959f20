"""Tests of whole refreshes under policies: their counts, their grant, and what the API says about the old shares."""

from unittest.mock import patch

import pytest

from keys.models import KeyShare, Operation, Policy, RuleCount
from reshare import erasure_progress
from tests.decided import abort, confirm
from tests.keys.policed import bind, passes, rule
from tests.reshare.requests import new_parties, refresh, refresh_request, request_fields, reshare, run_all
from vertex.errors import ApiError

pytestmark = pytest.mark.check


def test_peers_refresh_counts_once_when_it_deals_and_not_for_the_owner(vertex):
    parties = vertex.keygen("ab", 2, "ed25519")
    bind(parties[0].share, rule("rate", calls=1, seconds=366 * 86400))
    Policy.objects.update(confirms_refresh=True)
    room = vertex.room(2)
    rows = [refresh_request(**request_fields(vertex, party, room), requested_by="peer:b") for party in parties]
    assert not RuleCount.objects.exists()
    a, _ = new_parties(parties, run_all(vertex, rows))
    assert (a.state, RuleCount.objects.get().amount) == ("active", 1)
    with pytest.raises(ApiError, match="limit of 1 call"):
        refresh_request(**request_fields(vertex, a), requested_by="peer:b")
    assert passes(a.share)


def test_grant_confirms_a_refresh_and_no_other_reshare(vertex):
    parties = vertex.keygen("ab", 2, "ed25519")
    KeyShare.objects.update(policy=Policy.objects.create(name="p", confirms_refresh=True))
    rows = refresh(vertex, parties)
    moved = reshare(vertex, new_parties(parties, rows), [vertex.party("c", "ed25519")], 2)
    assert ({row.state for row in rows}, {row.state for row in moved}) == ({"clean"}, {"voting"})


@pytest.mark.parametrize("is_aborted", [False, True])
def test_api_says_whose_old_share_is_awaited(vertex, new_user, is_aborted):
    user, stranger = new_user("a"), new_user("z")
    a, b = parties = vertex.keygen("ab", 2, "ed25519")
    KeyShare.objects.update(policy=Policy.objects.create(name="p"))
    rows = refresh(vertex, parties)
    call = Operation.objects.get(id=rows[0].session.operation_id)
    assert (call.result["key_id"], call.result["old_shares_erased"]) == (str(rows[0].new_share_id), False)
    Operation.objects.filter(id=call.id).update(action="ed25519.refresh", caller=f"user:{a.user.id}")

    def shown():
        vertex.run()
        with patch.object(erasure_progress, "verified_names", return_value={a.keygen_id: "a"}):
            one = user.call(f"GET /operations/{call.id}").json()
            assert one in user.call("GET /operations").json()["results"]
        waiting = [each["key_id"] for each in user.call("GET /decisions").json()["waiting_deletions"]]
        return *(one["result"][name] for name in ("reshare_state", "old_shares_erased", "awaited")), waiting

    assert shown() == ("voting", False, ["a", b.keygen_id], [str(a.key_id)])
    assert stranger.call("GET /decisions").json()["waiting_deletions"] == []
    for row in rows:
        (abort if is_aborted else confirm)(row)
    assert shown() == ("aborted" if is_aborted else "clean", not is_aborted, [], [])
