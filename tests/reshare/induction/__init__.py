"""A proof by induction that the commit rule is safe for every quorum size. `make prove` checks it with Z3.

`spec.py` restates the rule as a first-order transition system, and `invariants.py` has the theorems and their
assumptions. The method follows Padon, Losa, Sagiv and Shoham, "Paxos Made EPR" (2017): quorums are abstract sets that
intersect, and every query stays in a decidable fragment.

* `test_invariants.py`: the invariants hold at the start, each action preserves them, and they imply the theorems.
* `test_thresholds.py`: the product's thresholds make quorums intersect as the specification assumes.
* `test_refinement.py`: in the explicit search, each move of the real table is an action or changes nothing.
* `test_runs.py`: the specification can finish a reshare, and each of its guards is either necessary or redundant.
"""
