"""Tests of the events that a step records for the votes that caused it."""

from audit.models import Event
from reshare.models import Reshare
from tests.decided import abort


def test_votes_of_two_attempts_are_recorded_without_a_lock_after_the_log(sites, lock_faults):
    sites.generate()
    sites.vote(sites.deal("abc"), "bc", abort)
    rows = sites.deal("abc")
    sites.vote(rows, "b")
    sites.become("a")
    Reshare.objects.update(logged_steps=["pending 0", "pending 1", "pending 2"])
    last = Event.objects.latest("seq").seq

    sites.vote(rows, "a")

    sites.become("a")
    votes = Event.objects.filter(seq__gt=last, action__in=["holder.rejected", "holder.confirmed"])
    assert len({event.data["rid"] for event in votes}) == 2
    assert lock_faults.readlines() == []
