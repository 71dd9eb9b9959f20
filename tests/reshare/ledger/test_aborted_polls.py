"""An aborted attempt stays open until its generation is replaced, so it must poll rarely once nothing is left to do."""

from datetime import timedelta

import pytest

from keys import clock
from keys.models import ProtocolSession
from keys.sessions import services, worker
from keystore import keystore
from reshare.models import Reshare
from tests.decided import abort
from tests.reshare.possession.scene import row_at

pytestmark = pytest.mark.check


def abort_at(sites, names):
    """Let d replace c in a 2-of-3 key, and these old holders vote to abort."""
    sites.generate("abc")
    sites.vote(sites.deal("abd"), names, how=abort)


def minutes_until_next_poll(sites, name):
    """Poll the room of a vertex's attempt as if that were a day old."""
    sites.become(name)
    assert Reshare.objects.get().state == "aborted"
    sessions = ProtocolSession.objects.filter(kind="reshare")
    sessions.update(created_at=clock.now() - timedelta(days=1))
    services.wake(sessions.get(), polled=True)
    assert worker.run_next_session("protocol")
    return round((sessions.get().poll_at - clock.now()) / timedelta(minutes=1))


@pytest.mark.parametrize(("voters", "minutes"), [("abc", 10), ("ab", 1)], ids=["all have voted", "a vote is missing"])
def test_aborted_attempt_polls_rarely_after_the_last_vote(sites, voters, minutes):
    abort_at(sites, voters)
    assert {name: minutes_until_next_poll(sites, name) for name in "abcd"} == dict.fromkeys("abcd", minutes)


def test_receipts_return_soon_to_a_room_that_the_relay_has_lost(sites):
    abort_at(sites, "abc")
    sites.vertex.relay.rooms.clear()
    assert [minutes_until_next_poll(sites, "a") for _ in range(2)] == [1, 10]
    [room] = sites.vertex.relay.rooms.values()
    assert room.slots


def test_vertex_polls_often_while_it_must_keep_its_parked_share(sites):
    sites.generate("abc")
    rows = sites.deal("abd")
    sites.down.add("d")
    sites.vote(rows, "abc", how=abort)
    for name in "bc":
        data_key = row_at(sites, rows, name).old_share.data_key
        keystore().keys.destroy(data_key)
    sites.run()
    sites.down.clear()
    sites.run()
    assert row_at(sites, rows, "d").new_share.state == "parked"
    assert minutes_until_next_poll(sites, "d") == 1
