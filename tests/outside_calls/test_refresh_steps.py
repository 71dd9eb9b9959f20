"""A refresh ends correctly after a fault in each of its steps.

Trying every fault would take hours, because each vertex repeats most steps many times.
"""

import pytest

from tests.outside_calls.faults import PARTS, one_of_each_step, part_of

pytestmark = [pytest.mark.long, pytest.mark.django_db, pytest.mark.usefixtures("heartbeats"), pytest.mark.timeout(1800)]


@pytest.mark.parametrize("part", range(PARTS))
def test_refresh_ends_correctly_after_a_fault_in_each_step(try_faults, part):
    try_faults("refresh", lambda faults: [fault for fault in one_of_each_step(faults) if part_of(fault) == part])
