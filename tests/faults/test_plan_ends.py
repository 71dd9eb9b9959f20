"""Tests that the invariants of plans find each violation, and that the scenarios cover each kind of plan."""

from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest

from tests.faults.plan_ends import PlanAt, wrong_answer, wrong_parts
from tests.faults.plan_faults import STEPS, plans
from tests.faults.points import SITES, Path, Role
from tests.faults.struck import AtPoint, Gone

EARLY, JOINED, LATE = (datetime(2025, 1, day, tzinfo=UTC) for day in (1, 2, 3))
GOOD = PlanAt("a", ended=True, keys=[(True, None, 1)], decisions=[("taken", EARLY)], joined_at=JOINED)

# name: how the parts of a and b differ from a good one, the violation
PARTS: dict[str, tuple[dict[str, Any], dict[str, Any], str | None]] = {
    "done": ({}, {}, None),
    "second attempt": ({"keys": [(True, None, 2)]}, {}, None),
    "asked again before the answer": ({"decisions": [("void", None), ("taken", EARLY)]}, {}, None),
    "left out with a reason": ({"keys": [(False, "late", 1)]}, {"keys": [(False, "late", 0)]}, None),
    "pending": ({"ended": False}, {}, "has not ended at a"),
    "no reason": ({"keys": [(False, None, 1)]}, {"keys": [(False, "late", 1)]}, "neither done nor left out"),
    "two ends": ({"keys": [(False, "late", 1)]}, {}, "disagree"),
    "open decision": ({"decisions": [("taken", EARLY), ("proposed", None)]}, {}, "still open at a"),
    "second decision": ({"decisions": [("taken", EARLY), ("taken", LATE)]}, {}, "decided 2 times"),
    "dealt before the decision": ({"decisions": [("taken", LATE)]}, {}, "before its operators approved"),
    "dealt without a decision": ({"decisions": []}, {}, "before its operators approved"),
    "dealt after a rejection": ({"decisions": [("rejected", EARLY)]}, {}, "before its operators approved"),
}
# name: the operation's state and result, the violation
ANSWERS: dict[str, tuple[str, dict[str, Any], str | None]] = {
    "moved": ("done", {"moved": ["aa"], "failed": {}}, None),
    "made": ("done", {"public_key": "aa"}, None),
    "failed": ("failed", {"err_type": "executor_result"}, "may not make the call fail"),
    "key not named": ("done", {"moved": [], "failed": {}}, "must have moved all"),
    "other key": ("done", {"public_key": "bb"}, "another key"),
}


def _assert_only(found: list[str], violation: str | None) -> None:
    assert len(found) == (violation is not None), found
    assert all(str(violation) in each for each in found)


@pytest.mark.parametrize(("at_a", "at_b", "violation"), PARTS.values(), ids=PARTS)
def test_only_wrong_parts_are_reported(at_a: dict[str, Any], at_b: dict[str, Any], violation: str | None) -> None:
    parts = [replace(GOOD, **at_a), replace(GOOD, vertex="b", **at_b)]
    _assert_only(list(wrong_parts(parts, deciding="ab")), violation)


@pytest.mark.parametrize(("state", "result", "violation"), ANSWERS.values(), ids=ANSWERS)
def test_only_wrong_answers_are_reported(state: str, result: dict[str, Any], violation: str | None) -> None:
    _assert_only(list(wrong_answer(state, result, ["aa"])), violation)


def test_initiator_of_a_move_is_killed_before_and_after_the_commit_of_each_step() -> None:
    rows = [(each.path, each.name, each.role) for each in plans()]
    assert len(set(rows)) == len(rows), "each scenario must have its own row"
    for step in STEPS:
        for site in ("commit", "letters"):
            assert (Path.MOVE, f"kill before {site} of step: {step}", Role.INITIATOR) in rows


def test_every_point_in_a_plan_has_a_known_site() -> None:
    faults = [each.fault() for each in plans()]
    kills = [fault.kill if isinstance(fault, Gone) else fault for fault in faults]
    assert {kill.point.site for kill in kills if isinstance(kill, AtPoint)} <= SITES.keys()
