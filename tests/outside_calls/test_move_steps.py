"""A move ends correctly after a fault in each of the steps that a refresh doesn't have."""

import pytest

from tests.outside_calls.faults import PARTS, faults_of, one_of_each_step, part_of, step_of

pytestmark = [pytest.mark.long, pytest.mark.django_db, pytest.mark.usefixtures("heartbeats"), pytest.mark.timeout(1800)]


@pytest.mark.parametrize("part", range(PARTS))
def test_move_ends_correctly_after_a_fault_in_each_step_that_a_refresh_lacks(installed, try_faults, part):
    shared = set(map(step_of, faults_of(installed, "refresh")))

    def choose(faults):
        return [fault for fault in one_of_each_step(faults) if step_of(fault) not in shared and part_of(fault) == part]

    try_faults("move", choose)
