"""The fixed fault scenarios, which run on one cluster with several keys."""

from pathlib import Path

import pytest

from cluster.embedded import Servers
from tests.faults import plan
from tests.faults.harness import Harness
from tests.faults.table import summary, table

SEED = 20251125
# These kill a worker at each step of a quorum change that can't be undone, and let the relay and the database fail.
MAIN = {
    "kill before receipt: STORED",
    "kill after journal: confirm",
    "kill after erased: erase",
    "kill before database: activate",
    "kill after released: initiator",
    "relay loses",
    "postgres crashed",
}


@pytest.mark.long
@pytest.mark.parametrize("is_main", [True, False], ids=["main", "the others"])
def test_no_invariant_is_violated_under_the_fixed_faults(fault_servers: Servers, tmp_path: Path, is_main: bool) -> None:
    assert {scenario.name for scenario in plan.fixed()} >= MAIN
    scenarios = [scenario for scenario in plan.fixed() if (scenario.name in MAIN) == is_main]
    with Harness(tmp_path, seed=SEED, say=print, servers=fault_servers) as harness:
        harness.play([scenario for scenario in scenarios if not scenario.alone], lanes=3)
        harness.play([scenario for scenario in scenarios if scenario.alone], lanes=1)
        broken = harness.chains()
    print(table(harness.results), summary(harness.results), sep="\n")
    assert broken == []
    assert [(result.scenario.name, result.findings) for result in harness.results if not result.ok] == []
    assert harness.errors == []
    assert len(harness.results) == len(scenarios)
