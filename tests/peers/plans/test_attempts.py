"""Tests of an attempt whose `Start` arrives through two relays at the same time."""

from dataclasses import replace
from unittest.mock import Mock
from uuid import uuid4

import pytest

from keys.models import ProtocolSession
from keys.sessions import services
from peers.letters.plan_kinds import AttemptRoom, Start
from peers.plans import attempts
from peers.plans.attempts import _open_session
from tests.peers.kits import made

pytestmark = pytest.mark.check


@pytest.mark.parametrize("kind", ["kit", "refresh"])
def test_simultaneous_starts_open_one_session_and_refuse_no_room(scene, settings, monkeypatch, kind):
    settings.VERTEX_RELAY_ALLOWED = {"two.test": "key"}
    plan = made.approved(scene) if kind == "kit" else scene.waiting(kind, "staying")

    def open_after_the_other_thread(state, key, share, room, parties):
        _open_session(state, key, share, replace(room, relay_address="http://two.test"), parties)
        _open_session(state, key, share, room, parties)

    monkeypatch.setattr(attempts, "_open_session", open_after_the_other_thread)
    for name in "start.join", "start.process_join_answer", "start.connection", "services.send_refusal":
        monkeypatch.setattr(f"keys.sessions.{name}", Mock())
    scene.deliver("b", Start(plan.id, 0, [AttemptRoom(0, uuid4(), {})]))
    assert list(ProtocolSession.objects.values_list("relay", flat=True)) == ["http://two.test"]
    assert (services.send_refusal.called, plan.keys.get().error) == (False, "")
