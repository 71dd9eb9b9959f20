"""The list of fault scenarios for new keys, moves and refreshes through one vertex.

All kinds of plans share their steps. So the initiator of a move is killed before and after the commit of each step,
and the other kinds and roles at the steps in which they differ.
"""

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial

from tests.faults.outages import servers
from tests.faults.planned import PlannedRun
from tests.faults.points import Path, Point, Role, When
from tests.faults.proxy import Disturbance
from tests.faults.scenario import Scenario
from tests.faults.shapes import SAME
from tests.faults.struck import AtPoint, Fault, Gone, LyingRelay, Rejection
from tests.faults.vertices import STORE_BY
from tests.faults.waiting_calls import WaitingCallsRun

STEPS = ("checks", "opens", "agrees", "starts", "completes", "ends")
_UNCOMMITTED, _UNSENT, _SENT = "before commit of step: ", "before letters of step: ", "after letters of step: "
_UNJOINED, _PROTOCOL, _UNENDED = _SENT + "starts", "after round posted: round 1", _UNCOMMITTED + "ends"

_KILLED = {
    (Path.MOVE, Role.INITIATOR): (
        "before commit of call",
        "after move asked",
        *(moment + step for step in STEPS for moment in (_UNCOMMITTED, _UNSENT)),
        _UNJOINED,
        _PROTOCOL,
    ),
    (Path.NEW_QUORUM, Role.INITIATOR): ("after reshare asked", _UNJOINED, _PROTOCOL, _UNENDED),
    (Path.NEW_KEY, Role.INITIATOR): ("after key asked", _UNSENT + "opens", _UNJOINED, _PROTOCOL, _UNENDED),
    (Path.NEW_SHARES, Role.INITIATOR): ("after refresh asked", _UNSENT + "opens", _UNJOINED, _PROTOCOL, _UNENDED),
    (Path.NEW_QUORUM, Role.REMAINING): (_UNCOMMITTED + "checks", _UNSENT + "agrees", _UNJOINED, _PROTOCOL, _UNENDED),
    (Path.NEW_QUORUM, Role.JOINING): (
        _UNCOMMITTED + "opens",
        _UNCOMMITTED + "agrees",
        _UNSENT + "agrees",
        _UNCOMMITTED + "starts",
        _PROTOCOL,
        _UNSENT + "ends",
    ),
    (Path.NEW_KEY, Role.INVITED): (_UNSENT + "agrees", _UNJOINED),
    (Path.NEW_SHARES, Role.INVITED): (_UNSENT + "opens",),
}
# The points at which an initiator that leaves is gone for good. Before them, no other vertex has its plan.
_GONE = (_SENT + "checks", _SENT + "opens", _UNSENT + "starts", _UNJOINED, _PROTOCOL, "after receipt: CONFIRMED")
# The points in the pause, between the first erasure and the first new signature.
_ERASED, _ACTIVE, _NEWS = "after erased: erase", "database: activate", "before news of generation"
_IN_PAUSE = {
    Role.INITIATOR: (_NEWS, _ERASED, f"before {_ACTIVE}", f"after {_ACTIVE}"),
    Role.REMAINING: (_ERASED, f"before {_ACTIVE}"),
    Role.DEPARTING: (_ERASED,),
    Role.JOINING: (f"before {_ACTIVE}", _NEWS),
}
_LOST_LETTERS = partial(LyingRelay, "loses letters", Disturbance(lose_request=0.5, lose_answer=0.5, letters=True), 8.0)


def _point(name: str, path: Path, role: Role) -> Point:
    when, _, rest = name.partition(" ")
    site, _, label = rest.partition(": ")
    return Point(site, label, When(when), path, (role,))


def _faults() -> Iterator[tuple[Path, Role, Callable[[], Fault]]]:
    for (path, role), names in _KILLED.items():
        yield from ((path, role, partial(AtPoint, _point(name, path, role))) for name in names)
    for name in _GONE:
        yield Path.CONTINUED, Role.INITIATOR, partial(Gone, _point(name, Path.CONTINUED, Role.INITIATOR))
    # The joiner misses the deadline of the first attempt, so that a second one is needed.
    yield Path.NEW_QUORUM, Role.JOINING, partial(Gone, _point(_PROTOCOL, Path.NEW_QUORUM, Role.JOINING), STORE_BY)
    yield Path.NEW_QUORUM, Role.DEPARTING, Rejection
    yield Path.NEW_QUORUM, Role.DEPARTING, Gone
    yield Path.MOVE, Role.DEPARTING, partial(Gone, _point(_UNCOMMITTED + "agrees", Path.MOVE, Role.DEPARTING))
    yield Path.MOVE, Role.INITIATOR, _LOST_LETTERS
    yield Path.NEW_KEY, Role.INVITED, _LOST_LETTERS
    for outage in servers():
        if outage.name in ("relay killed", "redis flushed"):
            yield Path.NEW_QUORUM, Role.INITIATOR, partial(replace, outage)


def plans() -> list[Scenario]:
    """Return the scenarios in which a key is made, moved or refreshed through one vertex."""
    found = [
        Scenario(SAME, path, role, make, make().name, run=PlannedRun, alone=True) for path, role, make in _faults()
    ]
    for role, names in _IN_PAUSE.items():
        for make in (partial(AtPoint, _point(name, Path.NEW_QUORUM, role)) for name in names):
            name = f"{make().name} with waiting calls"
            found.append(Scenario(SAME, Path.NEW_QUORUM, role, make, name, run=WaitingCallsRun, alone=True))
    return found
