"""Tests that the clocks of vertex and relay need not agree."""

import time

import httpx
import pytest

from relay import client
from tests.relay.conftest import room_of
from tests.relay.test_rooms import expires_after


def raw_join(server, room, party, until, **headers):
    body = {"party": party.id, "inbox": party.inbox, "kind": "keygen", "until": until, "min_size": 2, "max_size": 2}
    return httpx.post(
        f"{server.url}/relay/rooms/{room}/join", json=body, headers={"Authorization": server.api_key, **headers}
    )


@pytest.mark.parametrize("ahead", [-3600, 3600])
def test_room_waits_as_long_as_a_vertex_with_a_wrong_clock(memory, alice, monkeypatch, ahead):
    now = time.time
    monkeypatch.setattr(client.time, "time", lambda: now() + ahead)
    assert expires_after(memory, room_of(alice, size=2, until=int(time.time()) + 900), 900)


def test_missing_or_malformed_duration_is_refused(server, relay, alice):
    room = relay.create_room(2)
    assert "Vertex-Seconds" in raw_join(server, room, alice, int(time.time()) + 60).json()["err_msg"]
    for seconds in ("0", "-1", "1.5", "soon", "9" * 14):
        answer = raw_join(server, room, alice, int(time.time()) + 60, **{"Vertex-Seconds": seconds})
        assert "Vertex-Seconds" in answer.json()["err_msg"]
