"""`make bench`: the cost of the cryptography without a network, and the response times of a running cluster.

* ``cpu`` and ``schnorr`` measure protocols without a network.
* ``rest`` measures a running cluster.
* ``service`` and ``reshare`` compare its CPU time with that in memory. ``statements`` counts its SQL.
* ``delay`` counts the network trips of vertices that are far from the relay.
* ``peers`` compares signatures through one vertex with those in a room. It signs ``payments``.
* ``burst`` measures an overloaded vertex.
* ``plans``, ``large_move``, ``throttled`` and ``starved`` measure ``bulk_moves``.
* ``backups`` compares refreshes with and without automatic backups.
* ``processes`` reads CPU time and memory.
* ``deadline`` measures the clean-up of a move that nobody confirms.
* ``compare`` is a program of its own, which compares two ``sides``: a signature, or the costs of a ``history``.
* ``queries`` reads and fills the databases of vertices.
* ``figures`` prints the results.
"""

import os

# Let numpy use one thread, as in the processes of a vertex. It reads this variable only when it is loaded.
os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
