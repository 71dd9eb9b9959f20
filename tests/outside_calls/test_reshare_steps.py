"""A reshare ends rightly after a fault in each of its steps.

All faults would take ten hours, because each vertex repeats most steps many times.
"""

import pytest

from tests.outside_calls.faults import faults_of, one_of_each_step, step_of

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("heartbeats"), pytest.mark.timeout(3 * 3600)]


def test_refresh_ends_rightly_after_a_fault_in_each_step(try_faults):
    try_faults("refresh", one_of_each_step)


def test_move_ends_rightly_after_a_fault_in_each_step_that_a_refresh_lacks(installed, try_faults):
    shared = set(map(step_of, faults_of(installed, "refresh")))
    try_faults("move", lambda faults: [each for each in one_of_each_step(faults) if step_of(each) not in shared])
