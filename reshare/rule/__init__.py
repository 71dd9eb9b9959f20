"""The commit rule, which decides the steps that a party of a reshare may take. It has no I/O.

Start at `table.py`, which lists every transition.

A mistake in the order of a reshare can lose a key, and the dangerous cases are rare combinations of crashes and delays.
So this package imports nothing from the rest of the vertex, and a model checker can search the real rule exhaustively.
The cost is a second list of receipt types, which a test keeps in sync.
"""
