"""The list of fault scenarios: every kill point with every role, all other faults, and those of test_faults.py."""

import random
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial

from cluster.vertex import LISTEN, WEB, WORKER
from tests.faults.one_vertex import OneVertexRun
from tests.faults.operations import CarryRun, ForgottenRun, RefreshRun, SignRun, SupersedeRun
from tests.faults.outages import ForgottenMeanwhile, servers
from tests.faults.plan_faults import plans
from tests.faults.points import THROUGH_ONE_VERTEX, Path, Point, Role, cells, point_named
from tests.faults.restore import restores
from tests.faults.scenario import Scenario
from tests.faults.shapes import GROW, SAME, SHAPES, SHRINK, Shape
from tests.faults.struck import (
    DISTURBANCES,
    AtPoint,
    ClockJump,
    DiskFull,
    Fault,
    Frozen,
    FrozenListen,
    KilledAtRandom,
    LyingRelay,
)
from tests.faults.vertices import faketime

# Kill points where a worker is suspended until its lease has expired.
FREEZE = (
    "after seed stored: reshare",
    "after round stored: sent 1",
    "before round posted: round 2",
    "after sealed: store",
    "after journal: store",
    "before receipt: STORED",
    "after journal: confirm",
    "after journal: accept confirmed",
    "before keys destroyed: superseded",
    "after erased: erase",
    "before receipt: DELETED",
)
# The phases and roles that are tested with faults other than kill points.
PATHS = (
    (Path.RESHARE, Role.REMAINING),
    (Path.RESHARE, Role.JOINING),
    (Path.CONFIRM, Role.DEPARTING),
    (Path.CONFIRM, Role.REMAINING),
)
_SHAPED = (Path.RESHARE, Path.CONFIRM, Path.ABORT)
# A superseding reshare is tested only with kill points at these steps. Its other steps are the same as in any reshare.
_OF_THE_RULE = frozenset(
    {"journal", "database", "sealed", "proved", "erased", "verified", "dropped", "receipt", "keys destroyed"}
)
# Kill points (site, label, role) in a committed attempt that is proposed again.
_CARRIED = frozenset(
    (site, label, role)
    for site, label, roles in (
        ("receipt", "PROMISED", (Role.REMAINING, Role.DEPARTING)),
        ("journal", "accept confirmed", (Role.REMAINING,)),
        ("database", "accept confirmed", (Role.REMAINING,)),
        ("journal", "accept following|accept completed", (Role.DEPARTING,)),
        ("database", "accept following|accept completed", (Role.DEPARTING,)),
        ("keys destroyed", "superseded", (Role.REMAINING, Role.DEPARTING)),
        ("erased", "erase", (Role.REMAINING, Role.DEPARTING)),
        ("verified", "erase", (Role.REMAINING, Role.DEPARTING)),
        ("database", "erase", (Role.REMAINING, Role.DEPARTING)),
        ("receipt", "DELETED", (Role.REMAINING, Role.DEPARTING)),
        ("database", "activate", (Role.REMAINING, Role.JOINING)),
        ("receipt", "COMPLETED", (Role.REMAINING, Role.JOINING)),
        ("dropped", "discard superseded", (Role.REMAINING, Role.DEPARTING)),
        ("database", "discard superseded", (Role.REMAINING, Role.DEPARTING)),
    )
    for role in roles
)
# Steps of a signature through one vertex (site, role) that are tested again on other paths than their own.
_AGAIN = {
    Path.ONE_PEER: {(site, Role.INVITED) for site in ("sid stored", "released", "signature stored")},
    Path.PEER_REFUSES: {("letter passed on", Role.INITIATOR), ("letter opened", Role.INITIATOR)},
    Path.PEER_APPROVES: {("released", Role.INVITED)},
    Path.OWN_APPROVAL: {("released", Role.INITIATOR)},
}
CLOCKS = tuple((process, offset) for process in (WORKER, LISTEN) for offset in ("+1h", "-1h"))


def killed(point: Point, role: Role, shape: Shape) -> Scenario:
    follows = "following" in point.label
    return Scenario(shape, point.path, role, partial(AtPoint, point), f"kill {point.name}", follows)


def kill_points() -> list[Scenario]:
    """Return the scenarios with kill points in a reshare and in a key generation, with each role.

    Those in a reshare are repeated with each change of the quorum.
    """
    return [
        killed(point, role, shape)
        for point, role in cells()
        for shape in SHAPES
        if point.path in _SHAPED or (point.path == Path.KEYGEN and shape is SAME)
    ]


def operations() -> Iterator[Scenario]:
    """Yield scenarios with kill points in a signature, in a refresh, in a superseding reshare, and in a committed
    attempt that is proposed again.
    """
    for point, role in cells():
        scenario = replace(killed(point, role, SAME), strikes=point.path)
        follows, of_rule = scenario.follows, point.site in _OF_THE_RULE
        if point.path == Path.SIGN:
            yield replace(scenario, run=SignRun)
        if point.path in (Path.RESHARE, Path.CONFIRM) and role == Role.REMAINING and not follows:
            yield replace(scenario, path=Path.REFRESH, run=RefreshRun)
        if point.path in (Path.RESHARE, Path.CONFIRM) and of_rule and point.label != "deal":
            yield replace(scenario, path=Path.SUPERSEDE, run=SupersedeRun)
        if point.path == Path.SUPERSEDE:
            strikes = Path.CONFIRM if "discard" in point.label else Path.RESHARE
            yield replace(scenario, strikes=strikes, run=SupersedeRun)
        if point.path == Path.CARRY or (point.site, point.label, role) in _CARRIED:
            yield replace(scenario, path=Path.CARRY, run=CarryRun)


def through_one_vertex() -> Iterator[Scenario]:
    """Yield scenarios in which a process is killed during signatures through one vertex: at a point, or at random."""
    for point, role in cells():
        if point.path in THROUGH_ONE_VERTEX:
            scenario = replace(killed(point, role, SAME), run=OneVertexRun)
            yield scenario
            for path, steps in _AGAIN.items():
                yield from (replace(scenario, path=path, role=at) for site, at in steps if _is_step(point, site, at))
    for role in (Role.INITIATOR, Role.INVITED):
        for process in (WEB, WORKER, LISTEN):
            fault = partial(KilledAtRandom, process)
            yield Scenario(SAME, Path.PEERS, role, fault, fault().name, run=OneVertexRun)


def _is_step(point: Point, site: str, role: Role) -> bool:
    return point.site == site and point.label in ("", role)


def _frozen(name: str, role: Role, shape: Shape) -> Scenario:
    point = point_named(name)
    return Scenario(shape, point.path, role, partial(Frozen, point), f"stop {point.name}")


def others(shape: Shape) -> Iterator[Scenario]:
    """Yield scenarios with other faults at one vertex: random kills, a faulty relay, a full disk, frozen processes."""

    def at(path: Path, role: Role, fault: Callable[[], Fault], name: str) -> Scenario:
        return Scenario(shape, path, role, fault, name)

    for path, role in PATHS:
        for process in (WEB, WORKER, LISTEN):
            yield at(path, role, partial(KilledAtRandom, process), f"kill {process} at random")
        for name, disturbance in DISTURBANCES.items():
            yield at(path, role, partial(LyingRelay, name, disturbance), f"relay {name}")
        yield at(path, role, FrozenListen, FrozenListen.name)
        yield at(path, role, DiskFull, DiskFull().name)
    for name in FREEZE:
        point = point_named(name)
        for role in point.roles[:2]:
            yield _frozen(name, role, shape)


def server_faults() -> list[Scenario]:
    """Return the scenarios with faults of PostgreSQL, Redis and the relay. No other scenario may run at the same time,
    because these faults affect every vertex.
    """
    name = ForgottenMeanwhile.name
    forgotten = Scenario(SAME, Path.CONFIRM, Role.JOINING, ForgottenMeanwhile, name, run=ForgottenRun, alone=True)
    return [
        forgotten,
        *(
            Scenario(
                SAME, path, Role.REMAINING, lambda number=number: servers()[number], servers()[number].name, alone=True
            )
            for path in (Path.RESHARE, Path.CONFIRM)
            for number in range(len(servers()))
        ),
        *(
            Scenario(SAME, path, Role.INITIATOR, partial(replace, fault), fault.name, run=OneVertexRun, alone=True)
            for path in (Path.PEERS, Path.PEER_APPROVES)
            for fault in servers()
        ),
    ]


def clocks() -> list[Scenario]:
    """Return the scenarios in which a process has a wrong clock. No other scenario may run at the same time, because
    the process works for every key of its vertex.
    """
    if (program := faketime()) is None:
        return []
    return [
        Scenario(
            shape,
            path,
            role,
            partial(ClockJump, process, offset, program),
            f"clock of {process} {offset}",
            alone=True,
        )
        for shape in SHAPES
        for path, role in PATHS
        for process, offset in CLOCKS
    ]


def alone(seed: int) -> list[Scenario]:
    """Return the scenarios that can't run in parallel with others.

    Outages of shared servers come first. Restores, wrong clocks and plans follow in an order that `seed` determines.
    """
    drawn = [*restores(), *clocks(), *plans()]
    random.Random(seed).shuffle(drawn)
    return [*server_faults(), *drawn]


def everything(seed: int) -> list[Scenario]:
    """Return the scenarios that can run in parallel, in a random order that `seed` determines.

    Every combination of operation, fault and role comes once before any is repeated with another change of the quorum.
    """
    scenarios = [*kill_points(), *operations(), *through_one_vertex(), *others(SAME), *others(GROW), *others(SHRINK)]
    random.Random(seed).shuffle(scenarios)
    rounds: list[list[Scenario]] = [[] for _ in SHAPES]
    times: Counter[tuple[Path, str, Role]] = Counter()
    for each in scenarios:
        row = (each.path, each.name, each.role)
        rounds[times[row]].append(each)
        times[row] += 1
    return [each for drawn in rounds for each in drawn]


_R, _J, _D = Role.REMAINING, Role.JOINING, Role.DEPARTING
_FIXED: tuple[tuple[str, Role, Shape], ...] = (
    ("after seed stored: reshare", _J, SAME),
    ("after attempt written: reshare", _D, SAME),
    ("before sealed: store", _J, SAME),
    ("before receipt: STORED", _R, SAME),
    ("after journal: confirm", _R, SAME),
    ("before keys destroyed: superseded", _R, SAME),
    ("after erased: erase", _R, GROW),
    ("before database: activate", _J, SHRINK),
    ("before receipt: COMPLETED", _J, SAME),
    ("after journal: abort|abort following", _R, SAME),
    ("before keygen STORED", _R, SAME),
)

_FIXED_OPERATIONS = frozenset(
    {
        (Path.SIGN, "after released: sign", _R),
        (Path.REFRESH, "after database: confirm", _R),
        (Path.SUPERSEDE, "before dropped: discard superseded", _R),
        (Path.CARRY, "after journal: answer", _D),
        (Path.PEERS, "after released: initiator", Role.INITIATOR),
        (Path.PEER_APPROVES, "before letter posted: decided", Role.INVITED),
        (Path.NEW_KEY, "after letters of step: starts", Role.INITIATOR),
        (Path.NEW_QUORUM, "before commit of step: ends", Role.INITIATOR),
        (Path.CONTINUED, "gone before letters of step: starts", Role.INITIATOR),
    }
)


def fixed() -> list[Scenario]:
    """Return the scenarios of test_faults.py: twenty kill points and five other faults."""
    chosen = [killed(point_named(name), role, shape) for name, role, shape in _FIXED]
    chosen += [
        each
        for each in (*operations(), *through_one_vertex(), *plans())
        if (each.path, each.name.removeprefix("kill "), each.role) in _FIXED_OPERATIONS
    ]
    chosen.append(_frozen("after journal: accept confirmed", _D, SAME))
    chosen.append(Scenario(SAME, Path.CONFIRM, _R, partial(LyingRelay, "loses", DISTURBANCES["loses"]), "relay loses"))
    chosen.append(Scenario(SAME, Path.RESHARE, _R, DiskFull, DiskFull().name))
    flushed = {scenario.name: scenario for scenario in server_faults() if scenario.path == Path.RESHARE}
    chosen += [flushed["redis flushed"], flushed["postgres crashed"]]
    return chosen
