"""Tests that the number of SQL statements follows the vertices' work, and not their history."""

import pytest
from django.conf import settings
from django.db.backends.utils import CursorWrapper
from django.db.models import F

from audit.models import Holding
from keys.models import ProtocolSession
from reshare.models import Reshare
from reshare.services.check_waiting import POLL_EVERY
from tests.reshare.simulator.runner import Ending
from tests.reshare.simulator.steps import parse
from vertex.postgres.prepared import Connection

ABORT = """
    reshare to=abd
    reject at=a
    reject at=b
    wait seconds=5
    wait seconds=5
"""


@pytest.fixture
def cost_of(simulator, monkeypatch):
    """A function that plays more steps of the current history, and returns their statements."""
    sent = []

    def counted(method):
        return lambda self, sql, *rest, **options: sent.append(sql) or method(self, sql, *rest, **options)

    monkeypatch.setattr(Connection, "_add", counted(Connection._add))
    monkeypatch.setattr(CursorWrapper, "_execute", counted(CursorWrapper._execute))

    def play(text):
        sent.clear()
        for step in parse(text):
            step.run(simulator.world)
            simulator.world.settle()
        assert simulator.world.truth.violations == {}
        return len(sent)

    return play


def test_earlier_aborts_make_an_abort_no_more_expensive(simulator, cost_of):
    simulator.play_script("create_keys holders=abc", Ending.NONE)
    first, _, third = (cost_of(ABORT) for _ in range(3))
    assert third < 1.05 * first
    for name in "abcd":
        simulator.world.enter(name)
        assert Reshare.objects.filter(state="aborted").exclude(ended_at=None).count() == 3
        assert (Holding.objects.count(), Holding.objects.filter(ended_at=None).count()) == (9, 0)


@pytest.fixture
def pending(simulator, cost_of):
    """Let a reshare be pending for a day, until its polls are postponed. Return the cost of an idle minute before."""
    simulator.play_script("create_keys holders=abc\nwait seconds=60", Ending.NONE)
    simulator.world.machines.used.add("d")
    idle = cost_of("wait seconds=60")
    cost_of("reshare to=abd\nwait seconds=700\nwait seconds=86400\nwait seconds=30")
    return idle


def polls(world):
    """Return how often the workers have claimed sessions."""
    total = 0
    for name in "abcd":
        world.enter(name)
        total += sum(ProtocolSession.objects.values_list("fence", flat=True))
    return total


def test_pending_reshare_is_polled_only_every_half_hour(simulator, cost_of, pending):
    before = polls(simulator.world)
    assert max(cost_of("wait seconds=60") for _ in range(3)) - pending <= 4 * 7
    assert polls(simulator.world) == before
    for name in "abcd":
        simulator.world.enter(name)
        Reshare.objects.update(poll_at=F("poll_at") - POLL_EVERY)
    cost_of("wait seconds=60\nwait seconds=2")
    assert polls(simulator.world) >= before + 4


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ("lose at=d share=new", "expect_page at=d shows=share_missing"),
        ("lose_rooms\napprove at=a what=deletion\napprove at=b what=deletion", "expect confirmed=ab"),
    ],
    ids=["a lost share", "votes in a room that the relay has lost"],
)
def test_postponed_poll_delays_nothing_for_more_than_a_minute(cost_of, pending, change, expected):
    cost_of(f"{change}\nwait seconds=60\nwait seconds=2\n{expected}")


def test_deadline_is_noticed_by_the_next_sweep(simulator, cost_of):
    simulator.play_script("create_keys holders=abc\nreshare to=abd", Ending.NONE)
    cost_of(f"wait seconds={settings.VERTEX_VOTE_BY - 5}\nexpect aborted=-\nwait seconds=7\nexpect aborted=abc")
