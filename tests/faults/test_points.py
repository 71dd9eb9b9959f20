"""Tests of the kill points, which are the places in the code at which the fault tests kill a process."""

import importlib
import json
import multiprocessing
import os
import signal
from pathlib import Path
from types import SimpleNamespace

import pytest

from reshare.rule import steps
from reshare.rule.table import TABLE
from reshare.rule.types import Kind
from tests.faults import plan
from tests.faults.armed import FIRED, Orders, wrap
from tests.faults.arming import arm
from tests.faults.points import (
    ANY_PARTY,
    POINTS,
    SITES,
    THROUGH_ONE_VERTEX,
    Role,
    Site,
    SiteCall,
    When,
    cells,
    point_named,
)
from tests.faults.points import Path as Way
from tests.faults.shapes import SAME, SHAPES

STEP_OF = {
    "journal": steps.Journal,
    "database": steps.Database,
    "sealed": steps.Seal,
    "proved": steps.Prove,
    "erased": steps.Erase,
    "verified": steps.Verify,
    "dropped": steps.Drop,
}


@pytest.mark.parametrize("site", SITES.values(), ids=lambda site: site.name)
def test_function_of_every_site_exists(site: Site) -> None:
    module, _, path = site.target.partition(":")
    owner = importlib.import_module(module)
    for part in path.split("."):
        owner = getattr(owner, part)
    assert callable(owner)


def test_every_point_has_a_known_site_and_a_unique_name() -> None:
    assert {point.site for point in POINTS} <= SITES.keys()
    assert len({point.name for point in POINTS}) == len(POINTS)
    assert {role for _, role in cells()} == set(Role)


def test_labels_are_transitions_or_receipts_of_the_commit_rule() -> None:
    transitions = {transition.name for transition in TABLE}
    labels = {label for point in POINTS if point.site in STEP_OF for label in point.label.split("|")}
    assert labels <= transitions
    assert {point.label for point in POINTS if point.site == "receipt"} <= set(Kind)


def test_fixed_scenarios_cover_all_operations_and_shapes() -> None:
    fixed = plan.fixed()
    assert len(fixed) == 25
    assert sum(scenario.shape is not SAME for scenario in fixed) == 2
    assert {scenario.shape for scenario in fixed} == set(SHAPES)
    assert len({(scenario.name, scenario.role, scenario.shape) for scenario in fixed}) == 25
    left_out = {Way.ONE_PEER, Way.PEER_REFUSES, Way.OWN_APPROVAL, Way.NEW_SHARES, Way.MOVE}
    assert {scenario.path for scenario in fixed} == set(Way) - left_out


def test_every_operation_is_tested_at_the_points_it_reaches() -> None:
    rows = {(each.path, each.name.removeprefix("kill "), each.role): each for each in plan.operations()}
    assert len(rows) == len(list(plan.operations())), "each scenario must have its own row"
    assert len({(path, role) for path, _, role in rows}) == 1 + 1 + 3 + 3
    for point, role in cells():
        key = (point.name, role)
        if point.path in (Way.SIGN, Way.SUPERSEDE, Way.CARRY):
            assert (point.path, *key) in rows
        if role == Role.REMAINING and point.path in (Way.RESHARE, Way.CONFIRM) and "following" not in point.label:
            assert (Way.REFRESH, *key) in rows
    assert all(each.run is not None and not each.run.uses_up_key for each in rows.values())
    drawn = [each.path for each in plan.everything(seed=1)]
    assert {Way.REFRESH, Way.SUPERSEDE, Way.CARRY} <= set(drawn[:60]), "a short run must contain each kind"


def test_signature_through_one_vertex_is_tested_on_each_path_and_under_each_outage() -> None:
    rows = [(each.path, each.name, each.role) for each in plan.through_one_vertex()]
    assert len(set(rows)) == len(rows), "each scenario must have its own row"
    assert {path for path, _, _ in rows} == set(THROUGH_ONE_VERTEX)
    assert (Way.ONE_PEER, "kill after released: invited", Role.INVITED) in rows
    assert (Way.PEER_REFUSES, "kill before letter passed on", Role.INITIATOR) in rows
    outages = {(each.path, each.name) for each in plan.alone(seed=1)}
    assert {
        (path, name) for path in (Way.PEERS, Way.PEER_APPROVES) for name in ("relay killed", "redis flushed")
    } <= outages


def test_plan_covers_every_point_and_role() -> None:
    planned = {(scenario.name, scenario.role, scenario.shape.name) for scenario in plan.everything(seed=1)}
    for point, role in cells():
        assert (f"kill {point.name}", role, SAME.name) in planned
    assert len(planned) >= 300


def test_every_row_comes_once_before_any_comes_twice() -> None:
    drawn = [(each.path, each.name, each.role) for each in plan.everything(seed=1)]
    rows = set(drawn)
    assert set(drawn[: len(rows)]) == rows
    assert drawn[: len(rows)] != [(each.path, each.name, each.role) for each in plan.everything(seed=2)][: len(rows)]


def test_missing_function_of_a_site_stops_the_process() -> None:
    gone = Site("gone", "keys.shares.storage:no_such_function", lambda: SiteCall("", ""))
    with pytest.raises(AttributeError, match="no_such_function"):
        wrap(gone, lambda *_: None)


def _hit_site(folder: Path, site: str, when: When, seen: SiteCall) -> None:
    Orders(folder).hit(site, when, seen)
    os._exit(0)


@pytest.mark.parametrize(
    ("seen", "when", "code"),
    [
        (SiteCall("confirm", "aa"), When.AFTER, -signal.SIGKILL),
        (SiteCall("confirm", ANY_PARTY), When.AFTER, -signal.SIGKILL),
        (SiteCall("confirm", "bb"), When.AFTER, 0),
        (SiteCall("abort", "aa"), When.AFTER, 0),
        (SiteCall("confirm", "aa"), When.BEFORE, 0),
    ],
    ids=["the ordered point", "no single party", "another party", "another label", "too early"],
)
def test_process_dies_only_at_the_ordered_point(tmp_path: Path, seen: SiteCall, when: When, code: int) -> None:
    order = arm(tmp_path, point_named("after journal: confirm"), party="aa")
    process = multiprocessing.get_context("fork").Process(target=_hit_site, args=(tmp_path, "journal", when, seen))
    process.start()
    process.join()
    assert process.exitcode == code
    assert (order.fired_at is not None) == (code != 0)


def test_order_is_carried_out_only_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    killed: list[int] = []
    monkeypatch.setattr(os, "kill", lambda pid, sig: killed.append(sig))
    point = point_named("after journal: confirm")
    order = arm(tmp_path, point, action="stop")
    for _ in range(3):
        Orders(tmp_path).hit("journal", When.AFTER, SiteCall("confirm", "aa"))
    assert killed == [signal.SIGSTOP]
    assert json.loads((tmp_path / FIRED / order.name).read_text())["site"] == "journal"


def test_withdrawn_order_is_not_carried_out(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "kill", lambda *_: pytest.fail("the order was carried out"))
    order = arm(tmp_path, point_named("after journal: confirm"))
    order.withdraw()
    Orders(tmp_path).hit("journal", When.AFTER, SiteCall("confirm", "aa"))
    assert order.fired_at is None


def test_wrapped_function_returns_the_same_result(monkeypatch: pytest.MonkeyPatch) -> None:
    module = SimpleNamespace(double=lambda number: 2 * number)
    monkeypatch.setattr(importlib, "import_module", lambda _: module)
    passed: list[tuple[str, When, SiteCall]] = []
    site = Site("doubled", "anything:double", lambda number: SiteCall(str(number), ""))
    wrap(site, lambda *what: passed.append(what))
    assert module.double(3) == 6
    assert passed == [("doubled", when, SiteCall("3", "")) for when in (When.BEFORE, When.AFTER)]
