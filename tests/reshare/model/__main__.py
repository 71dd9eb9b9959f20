"""`python -m tests.reshare.model [WORD…]` or `make model`: checks all states of the commit rule's model.

A size is a number of parties and attempts. All sizes are checked, also those that take too long for a test run. With
arguments, only the sizes whose names contain all these words are checked.
"""

import sys
import time

from tests.reshare.induction.refinement import Refinement
from tests.reshare.model.search import search
from tests.reshare.model.sizes import LARGE, MEDIUM, SMALL


def main(wanted: list[str]) -> int:
    failed = 0
    for name, run in (SMALL | MEDIUM | LARGE).items():
        if wanted and not all(word in name for word in wanted):
            continue
        started = time.process_time()
        found = search(run.size, check_i4=run.check_i4)
        deviation = Refinement(found.world).deviation()
        seconds = time.process_time() - started
        missing = found.violated is None and run.expected_moves - found.possible_moves
        failed += bool(found.violated or missing or deviation)
        verdict = found.violated or (f"never possible: {', '.join(sorted(missing))}" if missing else "holds")
        print(f"{name}: {found.states} states, {seconds:.0f} s CPU, {verdict}", flush=True)
        if found.violated is not None:
            print("  " + " > ".join(found.trace))
        if deviation is not None:
            print(f"  outside the specification in tests/reshare/induction: {deviation}")
    return 1 if failed else 0


sys.exit(main(sys.argv[1:]))
