"""Tests that a driver sends only the letters on which another vertex must act."""

import time

import pytest

from peers.letters.plan_kinds import Ask, End
from peers.models import Plan

pytestmark = pytest.mark.check


def letters(scene, kind):
    found = {name: letter for name, letter in scene.sent if isinstance(letter, kind)}
    scene.sent.clear()
    return found


def set_asked_at(plan, at):
    plan.refresh_from_db()
    Plan.objects.update(positions={vertex: heard | {"asked_at": at} for vertex, heard in plan.positions.items()})


def test_other_vertices_stages_wait_for_the_next_question(scene):
    plan = scene.waiting("move", "initiator")
    set_asked_at(plan, time.time() + 3600)
    scene.sent.clear()
    scene.report(plan, "bcd", "approval")
    scene.report(plan, "b", "ready")
    assert letters(scene, Ask) == {}

    set_asked_at(plan, time.time() - 3600)
    scene.step(plan)
    shown = {name: ask.stages[scene.ids["b"]] for name, ask in letters(scene, Ask).items()}
    assert shown == dict.fromkeys("bcd", "ready")


def test_only_a_vertex_with_unfinished_keys_is_told_that_the_plan_has_ended(scene):
    plan = scene.waiting("move", "initiator")
    plan.refresh_from_db()
    plan.positions[scene.ids["b"]]["done"] = [0]
    plan.save()
    scene.sent.clear()
    scene.reject(plan)
    assert letters(scene, End).keys() == {"c", "d"}
