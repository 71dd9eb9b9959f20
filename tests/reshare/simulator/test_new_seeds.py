"""The long run of `make simulate`, which plays new seeds and shrinks the first history with each violation."""

import os
import secrets
import time
from itertools import count

import pytest

from tests.reshare.simulator.runner import Summary

pytestmark = [pytest.mark.long, pytest.mark.timeout(0)]


def say(*lines):
    print(*lines, sep="\n", flush=True)


def switch(variable):
    return {"0": False, "1": True}.get(os.environ.get(variable))


def test_new_histories_have_no_violation(simulator, lock_faults):
    """Play seeds for `SIMULATE_MINUTES`, and at least one. `SIMULATE_SHRINK` limits each shrinking, in seconds.

    `SIMULATE_DROP_REPORTS=1` drops the unsolicited reports of lost shares in all histories, and 0 in none.
    `SIMULATE_THIEF` does the same for the thief.
    """
    drops_reports, has_thief = switch("SIMULATE_DROP_REPORTS"), switch("SIMULATE_THIEF")
    first = int(os.environ.get("SIMULATE_SEED") or secrets.randbelow(10**9))
    seconds, shrinking = (
        60 * float(os.environ.get("SIMULATE_MINUTES", "5")),
        int(os.environ.get("SIMULATE_SHRINK", "60")),
    )
    summary, begun = Summary(), time.monotonic()
    say(f"\nStarting at seed {first}")
    for seed in count(first):
        outcome = simulator.run_seed(seed, drops_reports=drops_reports, has_thief=has_thief)
        if faults := set(lock_faults.readlines()):
            say(f"\nSeed {seed} breaks the lock order", *sorted(faults))
            summary.seeds.setdefault("lock order", []).append(seed)
        for signature in [signature for signature in outcome.violations if signature not in summary.seeds]:
            say(f"\nSeed {seed}, after {time.monotonic() - begun:.0f} s: {signature}", outcome.violations[signature])
            say(*simulator.shrink(outcome.steps[: outcome.found_at[signature]], signature, shrinking))
        summary.add(seed, outcome)
        if time.monotonic() > begun + seconds:
            break
    say("", *summary.lines(simulator))
    assert not summary.seeds
