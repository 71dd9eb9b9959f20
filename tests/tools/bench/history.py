"""The costs that must not depend on a vertex's history, as parts of `compare`.

In each reshare, the fourth vertex replaces the third in a 2-of-3 key. Keys are Ed25519 unless a part says otherwise.
Costs are sums over a side's vertices, less its idle load.
"""

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import cache
from statistics import mean, median

from cluster.caller import Party
from tests.tools.bench import queries
from tests.tools.bench.figures import Figure, say, standard_error
from tests.tools.bench.rest import until
from tests.tools.bench.sides import PARTIES, Side, Usage

ABORTS, EARLIER_ABORTS = 20, 4  # an earlier commit may not survive more
WAITING, DUE = 50, 6  # keys
RESHARES = 16
WINDOW = 60.0  # seconds in which a load is measured
FOLLOW_UP = 16.0  # seconds after a reshare's end in which its follow-up tasks and letters count too
CHECKED_WITHIN = 70.0  # seconds between two checks of the waiting reshares, at most
RESTED_AFTER = 60.0  # seconds until holders answer at once again, because quick aborts reach their limit on answers
DUE_IN, DUE_EVERY = 20.0, 10.0  # seconds until the first deadline, and between two


def idle(earlier: Side, now: Side) -> Iterator[Figure]:
    """Yield the statements and the CPU time of one idle vertex in a minute."""
    before, after = (_idle_loads(earlier, now)[side].over(60 / PARTIES) for side in (earlier, now))
    yield _ratio("idle statements", before.statements, after.statements, 0.25)
    yield _ratio("idle cpu seconds", before.cpu, after.cpu)


def aborts(earlier: Side, now: Side) -> Iterator[Figure]:
    """Yield the cost of the last of many aborts of one key, and of the next reshare, relative to a new key's."""
    loads = _idle_loads(earlier, now)
    for name, side, count in ("now", now, ABORTS), ("earlier", earlier, EARLIER_ABORTS):
        say(f"{name}: {count} aborts")
        fresh, aged, costs = _new_key(side), _new_key(side), list[Usage]()
        time.sleep(FOLLOW_UP)
        with _counted(side, loads[side], costs):
            side.deal(fresh)
            side.complete(fresh)
        for number in range(1, count + 1):
            if number == count:
                time.sleep(RESTED_AFTER)
            with _counted(side, loads[side], costs, follow_up=FOLLOW_UP if number in (1, count) else 0):
                side.deal(aged)
                side.abort(aged)
        with _counted(side, loads[side], costs):
            side.deal(aged)
            side.complete(aged)
        reshare, first, *_, last, next_reshare = costs
        for what, plain, with_history in (f"abort {count}", first, last), ("next reshare", reshare, next_reshare):
            more = {"without history": plain.statements, "with": with_history.statements}
            more |= {"cpu ratio": with_history.cpu / plain.cpu}
            yield Figure(f"{name}: statements of {what}", with_history.statements / plain.statements, "", 1.5, more)


def waiting(earlier: Side, now: Side) -> Iterator[Figure]:
    """Yield the extra load of many keys that have been pending for a day, and of the same keys a day after an abort."""
    sides, loads = (earlier, now), _idle_loads(earlier, now)
    say(f"{WAITING} pending keys")
    keys = {side: [_new_key(side) for _ in range(WAITING)] for side in sides}
    for side in sides:
        for holders in keys[side]:
            side.deal(holders)
    yield from _extra_load("pending", sides, loads, 0.25)
    say(f"{WAITING} aborted keys")
    for side in sides:
        for holders in keys[side]:
            side.abort(holders)
    yield from _extra_load("aborted", sides, loads, 0.0)


def notice(earlier: Side, now: Side) -> Iterator[Figure]:
    """Yield the longest time until a pending reshare's expired lease is taken over, and its deadline is noticed."""
    sides = earlier, now
    for side in sides:
        for _ in range(DUE):
            side.deal(_new_key(side))
    _age_by_a_day(sides)
    takeovers = [[_take_over(side) for side in sides] for _ in range(DUE)]
    before, after = map(max, zip(*takeovers, strict=True))
    yield _ratio("seconds to notice a dead worker", before, after)
    for side in sides:
        queries.bring_deadlines_forward(side.databases[0], first=DUE_IN, every=DUE_EVERY)
    delays = {side: dict[str, float]() for side in sides}
    while any(len(found) < DUE for found in delays.values()):
        time.sleep(0.2)
        for side in sides:
            delays[side] = queries.noticed_deadlines(side.databases[0]) | delays[side]
    before, after = (max(delays[side].values()) for side in sides)
    yield _ratio("seconds to notice a deadline", before, after, 1.0)


def reshare(earlier: Side, now: Side) -> Iterator[Figure]:
    """Yield the cost of an ECDSA reshare from `existing-party` to `clean`.

    A second figure adds what comes before and after that: `create`, the operators' approvals, and follow-up tasks.
    """
    sides, loads = (earlier, now), _idle_loads(earlier, now)
    keys = [[_new_key(side, "ecdsa") for side in sides] for _ in range(RESHARES + 1)]
    time.sleep(FOLLOW_UP)
    direct, whole = ({side: list[Usage]() for side in sides} for _ in range(2))
    for number, pair in enumerate(keys):
        with _counted(earlier, loads[earlier], whole[earlier], follow_up=0), _counted(now, loads[now], whole[now]):
            for side, holders in list(zip(sides, pair, strict=True))[:: 1 if number % 2 else -1]:
                prepared = side.prepare(holders, "ecdsa")
                with _counted(side, loads[side], direct[side], follow_up=0):
                    side.deal(holders, "ecdsa", prepared)
                    side.complete(holders)
    for name, costs in ("reshare", direct), ("reshare with follow-up", whole):
        before, after = (costs[side][1:] for side in sides)  # the first one warms the processes up
        cpu_before, cpu_after = ([each.cpu for each in used] for used in (before, after))
        figure = _ratio(f"{name}, cpu seconds", mean(cpu_before), mean(cpu_after), 1.0)
        yield replace(figure, more=figure.more | {"standard error": standard_error(cpu_after, cpu_before)})
        yield _ratio(f"{name}, statements", *(median(each.statements for each in used) for used in (before, after)))


PARTS: dict[str, Callable[[Side, Side], Iterator[Figure]]] = {
    part.__name__: part for part in (idle, aborts, waiting, notice, reshare)
}


def _ratio(name: str, earlier: float, now: float, bar: float | None = None) -> Figure:
    return Figure(f"{name}, ratio", now / earlier, "", bar, {"earlier": float(earlier), "now": float(now)})


def _new_key(side: Side, scheme: str = "ed25519") -> list[Party]:
    return side.bench(scheme).keygen()[1]


def _loads(sides: Sequence[Side]) -> dict[Side, Usage]:
    before = {side: side.usage() for side in sides}
    time.sleep(WINDOW)
    return {side: side.usage() - before[side] for side in sides}


@cache
def _idle_loads(*sides: Side) -> dict[Side, Usage]:
    say("measuring the idle load")
    time.sleep(FOLLOW_UP)
    return _loads(sides)


@contextmanager
def _counted(side: Side, load: Usage, costs: list[Usage], *, follow_up: float = FOLLOW_UP) -> Iterator[None]:
    """Add the cost of the block and of the next `follow_up` seconds to `costs`."""
    before = side.usage()
    yield
    time.sleep(follow_up)
    used = side.usage() - before
    costs.append(used - load.over(used.seconds))


def _extra_load(state: str, sides: Sequence[Side], idle: dict[Side, Usage], bar: float) -> Iterator[Figure]:
    _age_by_a_day(sides)
    # Spreading has brought polls forward. The first check postpones them again, and plans the rare polls that remain.
    time.sleep(CHECKED_WITHIN)
    for database in (database for side in sides for database in side.databases):
        queries.spread_rare_polls(database)
    time.sleep(CHECKED_WITHIN)
    loads = _loads(sides)
    before, after = (loads[side].over(60) - idle[side].over(60) for side in sides)
    yield _ratio(f"extra statements per minute with {WAITING} {state} keys", before.statements, after.statements, bar)
    yield _ratio(f"extra cpu seconds per minute with {WAITING} {state} keys", before.cpu, after.cpu)


def _age_by_a_day(sides: Sequence[Side]) -> None:
    """Let a day pass for the open reshares. Each then plans its periodic work, which is spread over its period."""
    databases = [database for side in sides for database in side.databases]
    time.sleep(FOLLOW_UP)
    for _ in range(2):  # the first polls start the letters
        for database in databases:
            queries.age_reshares(database)
        while any(map(queries.has_due_work, databases)):
            time.sleep(1)
    time.sleep(FOLLOW_UP)
    for database in databases:
        queries.spread_due_times(database)


def _take_over(side: Side) -> float:
    """Return the seconds until a worker claims a session whose lease has just expired."""
    database, begun = side.databases[0], time.monotonic()
    session_id, fence = queries.expire_a_lease(database)
    until(lambda: queries.fence_of(database, session_id) > fence)
    return time.monotonic() - begun
